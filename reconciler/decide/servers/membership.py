"""Determines which servers are present or suspected, and which one is the coordinator.

Invariants: a server that was slow itself declares no other server silent; no server is declared
silent while any reachable server still hears it; a server that is being fenced decides nothing.
"""

from collections import defaultdict
from collections.abc import Collection
from enum import StrEnum

from reconciler.decide.hearing import PeersView, PeerView
from reconciler.decide.keys import Keys
from reconciler.decide.memo import memoized
from reconciler.decide.records import (
    OLDEST_SCHEMA,
    SCHEMA,
    FenceIntent,
    FenceRecord,
    Ownership,
    Session,
)
from reconciler.decide.records.agent_metadata import PROBED_PRIMARY
from reconciler.decide.servers.released import awaits_surveys, last_boots, surveyors
from reconciler.decide.snapshot import Snapshot, Stored

# For other servers, the fence slot expires this much later than for its executor.
SLOT_EXPIRY_FACTOR = 1.25
CLAIM_WITHIN_S = 10.0


class Standing(StrEnum):
    """The liveness of another server, as this server sees it."""

    ONLINE = "online"
    SUSPECT = "suspect"
    SILENT = "silent"
    STORE_ISOLATED = "without a session"
    FENCED = "fenced"
    OFFLINE = "offline"


class Role(StrEnum):
    """The role of this server in making decisions for the cluster; see `role`."""

    COORDINATOR = "coordinator"
    VACANT = "vacant"
    DEPUTY = "deputy"
    NONE = "none"


def unreadable(snapshot: Snapshot, *keys: str) -> str | None:
    """Return a message if one of these keys holds a record that this version cannot read.

    Such a record must be treated as unknown, not as unchanged or absent.
    """
    for key in keys:
        if key in snapshot.unreadable:
            return f"this version cannot read the record {key}"
    return None


def proven_off(snapshot: Snapshot, server: str, boot_id: str) -> bool:
    """Return whether a successful fence proves that this boot of the server has ended."""
    fence = snapshot.fences.get(server)
    return fence is not None and fence.record.proof_for(boot_id) is not None


def any_boot(number: int) -> str:
    """Return a placeholder boot id for all boots of a server before store generation `number`.

    A fence that covers this id proves that all those boots have ended.
    """
    return f"before-generation-{number}"


def boots_of(snapshot: Snapshot, server: str) -> tuple[str, ...]:
    """Return the sorted ids of the server's boots that a fence must prove ended.

    These are the boots that own groups or run a primary started by hand, the boot of the current
    session, and a placeholder for the boots before a restore of the store. Once those have ended, a
    server that may run a group outside the cluster is still not off in the boot it last reported.
    """
    boots = managed_boots(snapshot, server)
    if server in snapshot.sessions or not may_run_unowned(snapshot, server):
        return boots
    if not all(proven_off(snapshot, server, boot) for boot in boots):
        return boots  # a failover must not wait for a fence of more than it needs
    identity, life = snapshot.identities.get(server), snapshot.store_life
    last = last_boots(identity.record if identity else None, snapshot.readiness.get(server))
    unknown = (any_boot(life.record.generation if life else 0),)
    return tuple(sorted({*boots, *(last or unknown)}))


@memoized
def _all_surveyors(snapshot: Snapshot) -> set[str]:
    """Return the servers that may run any group outside the cluster."""
    return {
        server
        for group, stored in owned_by(snapshot).get(None, {}).items()
        if awaits_surveys(stored.record) and group in snapshot.specs.groups
        for server in surveyors(snapshot, group)
    }


def may_run_unowned(snapshot: Snapshot, server: str) -> bool:
    """Return whether the server may run a released group, or a primary promoted by hand."""
    attributes, specs = snapshot.attributes.get(server), snapshot.specs
    if server in _all_surveyors(snapshot) or (attributes and attributes.record.is_unchecked):
        return True
    promotable = (group for group, cloned in specs.cloned.items() if cloned.one_primary)
    is_first = any(one.record.awaits_first_primary for one in snapshot.attributes.values())
    return (is_first or bool(snapshot.pauses)) and any(
        server in specs.servers_of(g) for g in promotable
    )


def managed_boots(snapshot: Snapshot, server: str) -> tuple[str, ...]:
    """Return those of `boots_of` that matter for what the cluster itself runs."""
    boots = {
        stored.record.boot_id
        for stored in owned_by(snapshot).get(server, {}).values()
        if stored.record.boot_id
    }
    if (attributes := snapshot.attributes.get(server)) is not None:
        kept = attributes.record.kept
        boots.update(kept[name] for name in kept if name.startswith(PROBED_PRIMARY))
    session, life = snapshot.sessions.get(server), snapshot.store_life
    if session is not None:
        boots.add(session.record.boot_id)
    if life is not None and server in life.record.doubted:
        boots.add(any_boot(life.record.generation))
    return tuple(sorted(boots))


def fence_is_current(snapshot: Snapshot, server: str) -> bool:
    """Return whether the server's last fence succeeded and covers all its relevant boots.

    A boot is relevant if a record in the store still refers to it. Fence records are never deleted,
    so a record may describe a boot that ended long ago.
    """
    fence = snapshot.fences.get(server)
    if fence is None or not fence.record.proves_off:
        return False
    return all(proven_off(snapshot, server, boot) for boot in boots_of(snapshot, server))


def session_of(snapshot: Snapshot, server: str) -> Stored[Session] | None:
    """Return the server's store session; None if it has none, or was fenced since creating it."""
    session = snapshot.sessions.get(server)
    if session is None or proven_off(snapshot, server, session.record.boot_id):
        return None
    return session


def session_may_predate(snapshot: Snapshot, server: str, revision: int) -> bool:
    """Return whether the server's cached session, or its absence, may be older than `revision`.

    If so, a record of that revision may name a later boot or session than the cached one, and a
    difference between the two does not show that the named one has ended.
    """
    if snapshot.run_revision is None or snapshot.run_revision >= revision:
        return False
    session = snapshot.sessions.get(server)
    return session is None or session.mod_revision < revision


def same_sessions(snapshot: Snapshot, keys: Keys, *servers: str) -> tuple[tuple[str, int], ...]:
    """Return the (key, revision) pairs that a write compares if it relies on cached sessions.

    An unreadable session is left out: it proves nothing, and its comparison would always fail.
    """
    sessions = ((keys.session(server), snapshot.sessions.get(server)) for server in servers)
    return tuple(
        (key, session.mod_revision if session else 0)
        for key, session in sessions
        if key not in snapshot.unreadable
    )


def is_heard_in_boot(snapshot: Snapshot, server: str, boot_id: str) -> bool:
    """Return whether heartbeats show that this boot runs, whatever the cached session says."""
    peer = reachable_peers(snapshot).get(server)
    return peer is not None and peer.boot_id == boot_id


def common_schema(snapshot: Snapshot) -> int:
    """Return the schema version for new records: the newest that all running agents can read."""
    read = [stored.record.reads_schema for stored in snapshot.sessions.values()]
    return max(OLDEST_SCHEMA, min([SCHEMA, *read]))


def can_judge(snapshot: Snapshot) -> bool:
    """Return whether this server may conclude that another server's heartbeats have stopped.

    It must not do so after it has stalled itself, because it may have missed their heartbeats.
    """
    peers = snapshot.peers
    late_s = peers.late_ms / 1000
    return (
        peers.pulse_alive
        and not peers.paused
        and late_s <= snapshot.specs.timing.heartbeat_interval
    )


@memoized
def reachable_peers(snapshot: Snapshot) -> dict[str, PeerView]:
    """Return the servers from which this server currently receives heartbeats."""
    return {
        name: peer
        for name, peer in sorted(snapshot.peers.peers.items())
        if not peer.suspect and not peer.silent
    }


@memoized
def agreed_silent(snapshot: Snapshot, server: str) -> bool:
    """Return whether this server and all reachable peers agree that `server` is silent.

    Each of them must have missed the configured number of its heartbeats on every path.
    """
    peer = snapshot.peers.peers.get(server)
    if peer is None or not peer.silent or not can_judge(snapshot):
        return False
    return all(
        server in other.sees_silent
        for name, other in reachable_peers(snapshot).items()
        if name != server
    )


@memoized
def standing(snapshot: Snapshot, server: str) -> Standing:
    session = session_of(snapshot, server)
    if server == snapshot.me:
        return Standing.ONLINE if session is not None else Standing.STORE_ISOLATED
    peer = snapshot.peers.peers.get(server)
    silent = peer is not None and peer.silent and agreed_silent(snapshot, server)
    suspect = peer is not None and (peer.suspect or peer.silent) and can_judge(snapshot)
    if session is None:
        fence = snapshot.fences.get(server)
        heard = peer is not None and not peer.suspect and not peer.silent
        if (
            fence is not None
            and fence_is_current(snapshot, server)
            and not (heard and _new_boot(peer, fence.record))
        ):
            return Standing.FENCED
        return Standing.STORE_ISOLATED if heard else Standing.OFFLINE
    if silent:
        return Standing.SILENT
    return Standing.SUSPECT if suspect else Standing.ONLINE


def _new_boot(peer: PeerView | None, fence: FenceRecord) -> bool:
    return peer is not None and peer.boot_id is not None and peer.boot_id not in fence.covers


def session_proven(snapshot: Snapshot) -> bool:
    """Return whether this agent's etcd lease is still valid, and belongs to the stored session."""
    own = snapshot.own_session
    if own is None or snapshot.now >= own.valid_until:
        return False
    stored = snapshot.sessions.get(snapshot.me)
    return stored is not None and stored.record.incarnation == own.incarnation


def slot_open(snapshot: Snapshot) -> bool:
    """Return whether a fence is, or may still be, in progress."""
    slot = snapshot.fence_slot
    if slot is None or slot.record.closed or _executor_is_over(snapshot, slot):
        return False
    return snapshot.now < slot_end(slot)


def slot_end(slot: Stored[FenceIntent]) -> float:
    """Return when the fence in `slot` times out, so that other servers may start a new one.

    A fence that its executor has not claimed yet times out sooner, because the executor sends no
    command before the claim.
    """
    intent = slot.record
    claimed = intent.counts_from is not None
    valid_for_s = intent.valid_for_s if claimed else min(intent.valid_for_s, CLAIM_WITHIN_S)
    return slot.seen_at + valid_for_s * SLOT_EXPIRY_FACTOR


def _executor_is_over(snapshot: Snapshot, slot: Stored[FenceIntent]) -> bool:
    """Return whether the server that carries out the fence has rebooted or lost its session."""
    intent, session = slot.record, snapshot.sessions.get(slot.record.executor)
    if session_may_predate(snapshot, intent.executor, slot.mod_revision):
        return False
    boot = intent.executor_boot
    if session is not None and boot and session.record.boot_id != boot:
        return True
    if intent.counts_from is not None and not intent.ends_with_session:
        return False  # an agent of the released version sends until its time is over
    key = Keys(snapshot.specs.cluster.metadata.name).session(intent.executor)
    if unreadable(snapshot, key) is not None or not intent.executor_incarnation:
        return False
    return session is None or session.record.incarnation != intent.executor_incarnation


def named_in_slot(snapshot: Snapshot, server: str) -> bool:
    slot = snapshot.fence_slot
    return slot is not None and slot_open(snapshot) and slot.record.victim == server


def role(snapshot: Snapshot) -> Role:
    """Return this server's role in making decisions for the cluster.

    COORDINATOR makes the decisions. VACANT means that there is no coordinator, and this server may
    take the role with its next decision. DEPUTY means that this server suspects the coordinator: it
    may challenge the coordinator, and replace it if there is no answer.
    """
    own = snapshot.own_session
    if own is None or not session_proven(snapshot) or named_in_slot(snapshot, snapshot.me):
        return Role.NONE
    if not snapshot.has_read_status:
        return Role.NONE  # a grant would drop what only the last owner's status records
    holder = snapshot.coordinator
    is_holder = holder is not None and holder.record.server == snapshot.me
    if snapshot.me in snapshot.specs.witnesses and not is_holder:
        return Role.NONE  # a coordinator that is made a witness goes on, or nobody would decide
    if holder is None:
        return Role.VACANT
    if holder.record.server == snapshot.me:
        same = holder.record.incarnation == own.incarnation
        return Role.COORDINATOR if same else Role.VACANT
    coordinator = holder.record.server
    if standing(snapshot, coordinator) is Standing.FENCED or named_in_slot(snapshot, coordinator):
        return Role.VACANT  # it decides nothing any more, and a slow device may take minutes
    peer = snapshot.peers.peers.get(coordinator)
    doubtful = peer is not None and (peer.suspect or peer.silent or is_deaf(snapshot, coordinator))
    if doubtful and can_judge(snapshot) and _first_online(snapshot, coordinator) == snapshot.me:
        return Role.DEPUTY
    return Role.NONE


def _first_online(snapshot: Snapshot, other_than: str) -> str | None:
    for name in snapshot.specs.workers:
        if name != other_than and standing(snapshot, name) is Standing.ONLINE:
            return name
    return None


def is_deaf(snapshot: Snapshot, server: str) -> bool:
    """Return whether the server sends heartbeats, but reports receiving none from a majority."""
    peer = snapshot.peers.peers.get(server)
    return peer is not None and hears_too_few(peer, snapshot.specs.servers)


def is_heard_by_majority(view: PeersView, me: str, servers: Collection[str]) -> bool:
    """Return whether current heartbeats show that a majority, including `me`, hears `me`."""
    if view.paused or not view.pulse_alive:
        return False
    # A new daemon suspects nobody at first.
    peers = (peer for peer in view.peers.values() if peer.heard_at is not None)
    hearing = sum(not (peer.suspect or peer.silent or me in peer.sees_silent) for peer in peers)
    return (1 + hearing) * 2 > len(servers)


def hears_too_few(peer: PeerView, servers: Collection[str]) -> bool:
    if not peer.sees_silent:
        return False
    unheard = sum(name in servers for name in peer.sees_silent - {peer.server})
    heard = len(servers) - unheard + (peer.server not in servers)
    return heard * 2 <= len(servers)


@memoized
def owned_by(snapshot: Snapshot) -> dict[str | None, dict[str, Stored[Ownership]]]:
    """Map each server that owns groups to its ownership records, keyed by group."""
    found: dict[str | None, dict[str, Stored[Ownership]]] = defaultdict(dict)
    for group, stored in snapshot.ownerships.items():
        found[stored.record.owner][group] = stored
    return dict(found)


@memoized
def own_groups(snapshot: Snapshot) -> set[str]:
    """Return the groups that this server owns."""
    return {name for name, one in snapshot.ownerships.items() if one.record.owner == snapshot.me}


def hears_majority(snapshot: Snapshot, within_s: float = 0.0) -> bool:
    """Return whether this server and those whose heartbeats it receives form a majority.

    Any heartbeat within the last `within_s` seconds counts, so that one late heartbeat does not
    change the result.
    """
    heard = {
        name
        for name, peer in snapshot.peers.peers.items()
        if not (peer.suspect or peer.silent)
        or (peer.heard_at is not None and snapshot.now - peer.heard_at <= within_s)
    }
    here = 1 + len(heard & set(snapshot.specs.servers))
    return here * 2 > len(snapshot.specs.servers) or snapshot.pair_standing.keeps
