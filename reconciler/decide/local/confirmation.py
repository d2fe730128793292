"""Lists the groups whose ownership must be checked in the store while this server is isolated.

Invariant: ownership is confirmed only if a quorum read, made after the heartbeat daemon asked for
it, finds all related records unchanged. A server that is being fenced lists no groups.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from reconciler.decide.keys import Keys
from reconciler.decide.records import Ownership
from reconciler.decide.servers.membership import named_in_slot, proven_off, unreadable
from reconciler.decide.servers.store_life import doubt, first_epoch
from reconciler.decide.snapshot import Snapshot, Specs
from specs.cluster import Timing
from specs.group import GroupSpec
from specs.server import ServerSpec

MAX_GROUPS = 100
SHORTEST_S = 0.3
PILL = "poison-pill"


def confirm_within(timing: Timing) -> float:
    """Return how many seconds groups may keep running after this server becomes isolated.

    Within that time the store must confirm that this server still owns them. The other servers need
    about as long for a failover.
    """
    return max(SHORTEST_S, 2 * timing.challenge_timeout)


def may_freeze(specs: Specs, server: str, group: str) -> bool:
    """Return whether an isolated server must freeze the group when it may have lost it.

    Freezing guards against a quick takeover by another server. It is not needed if a takeover
    requires a release by this server, an operator or a timeout, because these take longer. It is
    not needed for a poison pill either, which relies on this server's own watchdog and cannot
    report a false success.
    """
    known, here = specs.groups.get(group), specs.servers.get(server)
    if known is None or here is None:
        return True
    has_device = _has_device(here.spec.fencing.levels if here.spec.fencing else ())
    return known.spec.when_alone == "freeze" and "fenced" in known.spec.proofs and has_device


def may_be_taken_alive(specs: Specs, server: str, group: str) -> bool:
    """Return whether another server could take the group over while it still runs on `server`.

    That can happen if the group requires no proof that its owner has stopped, or if a fence device
    falsely reports *off*. Such a group is not kept running on an isolated server by an `agent
    hold`, even in maintenance mode: maintenance mode can end early without that server noticing.
    """
    known, here = specs.groups.get(group), specs.servers.get(server)
    if known is None or here is None:
        return True
    return is_exposed(known.spec, here.spec)


def is_exposed(group: GroupSpec, owner: ServerSpec) -> bool:
    """Return whether another server could take the group over while it still runs on `owner`.

    That can happen if the group requires no proof that its owner has stopped, or if it relies on a
    fence device, whose report may be false.
    """
    has_device = _has_device(owner.fencing.levels if owner.fencing else ())
    return "none" in group.proofs or ("fenced" in group.proofs and has_device)


def _has_device(levels: Iterable[Mapping[str, object]]) -> bool:
    return any(level.get("type") != PILL for level in levels)


@dataclass(frozen=True, slots=True)
class Claim:
    """Groups that this server owns, provided that the store keys in `depends` are unchanged."""

    groups: tuple[str, ...]
    depends: tuple[tuple[str, int], ...]


def claims(snapshot: Snapshot, keys: Keys) -> tuple[Claim, ...]:
    """Return the groups that this server owns, with the records that confirm the ownership.

    They are batched into as few `Claim`s as the store's transaction limits allow.
    """
    me, own = snapshot.me, snapshot.own_session
    session, slot = snapshot.sessions.get(me), snapshot.fence_slot
    fence, life = snapshot.fences.get(me), snapshot.store_life
    if own is None or session is None or session.record.incarnation != own.incarnation:
        return ()
    if doubt(snapshot) is not None or unreadable(snapshot, keys.fence(me), keys.fence_slot):
        return ()
    if named_in_slot(snapshot, me) or proven_off(snapshot, me, snapshot.boot_id):
        return ()
    shared = (
        (keys.session(me), session.mod_revision),
        (keys.fence_slot, slot.mod_revision if slot else 0),
        (keys.fence(me), fence.mod_revision if fence else 0),
        (keys.store_life, life.mod_revision if life else 0),
    )
    mine = [g for g, s in sorted(snapshot.ownerships.items()) if _is_mine(snapshot, s.record)]
    parts = [tuple(mine[i : i + MAX_GROUPS]) for i in range(0, len(mine), MAX_GROUPS)]
    return tuple(
        Claim(
            part, shared + tuple((keys.group(g), snapshot.ownerships[g].mod_revision) for g in part)
        )
        for part in parts
    )


def _is_mine(snapshot: Snapshot, record: Ownership) -> bool:
    here = record.owner == snapshot.me and record.boot_id == snapshot.boot_id
    return here and record.epoch >= first_epoch(snapshot)
