"""Checks the identity of the store, and handles a store that was restored from a backup.

A restored store names outdated owners. Invariants: no server acts on it before an operator has run
`store restored`; after that nothing is granted until each server is proven to run nothing from
before (by a session of the new generation, or a fence); epochs of the new generation are above all
others.
"""

from reconciler.decide.actions import Reason, Write
from reconciler.decide.keys import Keys
from reconciler.decide.memo import memoized
from reconciler.decide.records import Cause, CauseCode, Ownership, Phase, Proof, StoreLife, Wanted
from reconciler.decide.servers.first_start import FROM_BACKUP
from reconciler.decide.servers.membership import any_boot, proven_off, session_of, unreadable
from reconciler.decide.servers.released import outside_on
from reconciler.decide.snapshot import Snapshot, resource_digest

COUNTER_BITS = 48
LAST_GENERATION = (1 << 16) - 1
RESTORED = "the store was restored from a backup"
FORKED = "the pair has forked"
NEXT = "clusterctl store restored"
JOIN = "clusterctl cluster join - --discard-store"


def generation(snapshot: Snapshot) -> int:
    return snapshot.store_life.record.generation if snapshot.store_life else 0


def first_epoch(snapshot: Snapshot) -> int:
    """Return the highest epoch that may have been used before the store was last restored.

    Groups are assigned and started only at higher epochs.
    """
    return generation(snapshot) << COUNTER_BITS


def doubt(snapshot: Snapshot) -> str | None:
    """Explain why this server must not trust the store, as after a restore; None if it may."""
    if fork := snapshot.pair_standing.fork:
        return f"{FORKED}: {fork}"
    if snapshot.unreadable:
        keys = Keys(snapshot.specs.cluster.metadata.name)
        if (problem := unreadable(snapshot, keys.store_life)) is not None:
            return problem
    life = snapshot.store_life.record if snapshot.store_life else None
    known, here = snapshot.known_store, snapshot.store_id
    if not here:
        return None  # a store without identity: only those of tests
    if life is not None and life.store_id != here:
        return f"{RESTORED}, and no operator has confirmed the restore yet: {NEXT}"
    if life is not None and (newer := _has_newer_store(snapshot, life.generation)):
        # The members that were abandoned as lost have formed a quorum again.
        return f"{newer} uses a store that has replaced this one: {JOIN}"
    if known is None or (life is not None and life.generation > known.generation):
        return None
    if known.store_id != here:
        return f"this is not the store that this server used before: {NEXT}"
    if life is not None and life.generation < known.generation:
        text = f"the store has generation {life.generation}"
        return f"{text}, but this server has already seen generation {known.generation}"
    if snapshot.revision < known.revision:
        # Naming the current revision would change the report with each write, including its own.
        return (
            f"the store went back from revision {known.revision}; if it was restored by hand, "
            "stop etcd on every server, then: clusterctl backup restore FILE"
        )
    return None


def _has_newer_store(snapshot: Snapshot, number: int) -> str | None:
    """Return a server whose heartbeats show that its store was restored more than `number` times.

    The server's last heartbeat counts even if the server is silent now.
    """
    peers = snapshot.peers.peers
    return min((name for name, peer in peers.items() if peer.generation > number), default=None)


def is_replaced(snapshot: Snapshot) -> bool:
    """Return whether another server's heartbeat shows that it uses a newer, restored store.

    An operator has then run `store restored`, and all groups are placed again without this server.
    """
    known = snapshot.known_store.generation if snapshot.known_store else 0
    return _has_newer_store(snapshot, max(known, generation(snapshot))) is not None


def left_from_before(snapshot: Snapshot) -> list[str]:
    """Return the groups that may still run here and were started before the store was restored."""
    floor = first_epoch(snapshot)
    return [
        name
        for name, local in sorted(snapshot.local_groups.items())
        if local.epoch < floor and local.phase is not Phase.OFFLINE
    ]


def has_old_records(snapshot: Snapshot) -> bool:
    """Return whether the ownership records are still, at least in part, those of a backup."""
    floor = first_epoch(snapshot)
    is_old = floor > 0 and any(one.record.epoch < floor for one in snapshot.ownerships.values())
    return is_old or waiting(snapshot) is not None


def in_doubt(snapshot: Snapshot, server: str) -> bool:
    """Return whether the server may still run groups from before the store was restored."""
    return snapshot.store_life is not None and server in snapshot.store_life.record.doubted


def waiting(snapshot: Snapshot) -> tuple[str, str] | None:
    """Return (reason, next command) while no group may start because the store was restored."""
    life = snapshot.store_life
    if life is None or not life.record.doubted:
        return None
    names = ", ".join(life.record.doubted)
    text = f"{RESTORED}; {names} may still run groups that were started before the restore"
    return text, f"clusterctl fence confirm {life.record.doubted[0]}"


def plan_store(snapshot: Snapshot, keys: Keys) -> Write | None:
    """Return the coordinator's write to the record that identifies the store.

    The record is created once. Servers that surely run nothing from before the restore are removed
    from its list, but only after the releases that they remember, and all groups with a
    primary, have a record.
    """
    life = snapshot.store_life
    if life is None:
        if not snapshot.store_id:
            return None
        known = snapshot.known_store
        new = StoreLife(store_id=snapshot.store_id, generation=known.generation if known else 0)
        return Write(keys.store_life, new, 0)
    if not life.record.doubted:
        return None
    if (missing := _missing_release(snapshot, keys, life.mod_revision)) is not None:
        return missing
    if (missing := _missing_database(snapshot, keys, life.mod_revision)) is not None:
        return missing
    depends: list[tuple[str, int]] = []
    cleared = []
    for server in life.record.doubted:
        session, fence = session_of(snapshot, server), snapshot.fences.get(server)
        if session is not None and session.record.generation == life.record.generation:
            depends.append((keys.session(server), session.mod_revision))
            cleared.append(server)
        elif fence is not None and proven_off(snapshot, server, any_boot(life.record.generation)):
            depends.append((keys.fence(server), fence.mod_revision))
            cleared.append(server)
    if not cleared:
        return None
    left = tuple(name for name in life.record.doubted if name not in cleared)
    record = life.record.model_copy(update={"doubted": left})
    reason = Reason.of("servers_cleared", servers=cleared, left=list(left))
    return Write(keys.store_life, record, life.mod_revision, reason, tuple(depends))


def _missing_release(snapshot: Snapshot, keys: Keys, life_revision: int) -> Write | None:
    """Return the write that records a released group of which the backup has no record.

    The group may be missing from the specs too; it must not start when it is applied again.
    """
    for name, left in sorted(_remembered(snapshot).items()):
        if name not in snapshot.ownerships and unreadable(snapshot, keys.group(name)) is None:
            new = Ownership(
                group=name,
                epoch=0,  # like a record of the backup, which `forget_owner` completes
                wanted=Wanted.OFFLINE,
                left_on=min(left.values()),
                proven=dict.fromkeys(left, ""),
                proof=Proof.RELEASED,
                **Cause(RESTORED).fields(),
            )
            return Write(keys.group(name), new, 0, None, ((keys.store_life, life_revision),))
    return None


def _missing_database(snapshot: Snapshot, keys: Keys, life_revision: int) -> Write | None:
    """Return the write that gives a group with a primary a record for `forget_owner` to mark."""
    for name, cloned in sorted(snapshot.specs.cloned.items()):
        is_missing = cloned.one_primary and name not in snapshot.ownerships
        if is_missing and unreadable(snapshot, keys.group(name)) is None:
            is_manual = snapshot.specs.groups[name].spec.startup == "manual"
            wanted = Wanted.OFFLINE if is_manual else Wanted.ONLINE
            new = Ownership(group=name, epoch=0, wanted=wanted, **Cause(RESTORED).fields())
            return Write(keys.group(name), new, 0, None, ((keys.store_life, life_revision),))
    return None


def _unknown_primary(snapshot: Snapshot, group: str) -> dict[str, str] | None:
    """Return the `Ownership.proven` that leaves the choice of the next primary to an admin.

    Resource agents keep in attributes which replicas are stale, and a backup has no attributes.
    The other resources count as started, as in a group without a primary, which gets None.
    """
    cloned = snapshot.specs.cloned.get(group)
    if cloned is None or not cloned.one_primary:
        return None
    resources = snapshot.specs.resources_of(group)
    digests = {name: resource_digest(resource) for name, resource in resources.items()}
    return digests | {cloned.promotable: FROM_BACKUP}


def forget_owner(snapshot: Snapshot, keys: Keys, name: str) -> Write | None:
    """Return the write that clears a group's owner recorded before the store was restored.

    Call this only once no server can still be running the group from before the restore.
    """
    stored, floor = snapshot.ownerships.get(name), first_epoch(snapshot)
    if stored is None or stored.record.epoch >= floor or snapshot.store_life is None:
        return None
    is_kept = stored.record.cause_code in (CauseCode.CLUSTER_STOPPED, CauseCode.OTHER_MANAGER)
    since = _released_since(snapshot, stored.record)
    left_on = min(since.values(), default=outside_on(stored.record))
    # A later rename is told by the resources, also by those that the backup does not have.
    proven = stored.record.proven
    proven = dict.fromkeys(since, "") | (proven or {}) if since else proven
    new = Ownership(
        group=name,
        epoch=floor,
        wanted=Wanted.OFFLINE if left_on else stored.record.wanted,
        left_on=left_on,
        proven=proven if left_on else _unknown_primary(snapshot, name),
        stopped_resources=stored.record.stopped_resources,
        withheld=stored.record.withheld,
        on_store_loss=stored.record.on_store_loss,
        proof=Proof.RELEASED,
        **(stored.record.because if is_kept else Cause(RESTORED)).fields(),
        previous_owner=stored.record.owner or stored.record.previous_owner,
        since_wall=snapshot.wall,
    )
    depends = ((keys.store_life, snapshot.store_life.mod_revision),)
    reason = Reason.of("owner_forgotten", group=name, server=stored.record.owner)
    return Write(keys.group(name), new, stored.mod_revision, reason, depends)


def _released_since(snapshot: Snapshot, record: Ownership) -> dict[str, str]:
    """Map the group's resources that the agents remember as released to their server."""
    names = {*snapshot.specs.resources_of(record.group), *(record.proven or ())}
    return {
        name: server
        for group, left in _remembered(snapshot).items()
        for name, server in left.items()
        if group == record.group or name in names
    }


@memoized
def _remembered(snapshot: Snapshot) -> dict[str, dict[str, str]]:
    """Return the releases that the agents remember: the server, by group and resource."""
    found: dict[str, dict[str, str]] = {}
    for _, session in sorted(snapshot.sessions.items()):
        for path, server in (session.record.released or {}).items():
            group, _, name = path.partition("/")
            found.setdefault(group, {}).setdefault(name, server)
    return found
