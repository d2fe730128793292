"""Lists the groups that an isolated server may still claim, for its heartbeat daemon.

Invariant: a claim holds only if a quorum read, made after the request, finds all of its records
unchanged. A server that is being fenced claims nothing.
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
    """Return how long groups may run unconfirmed after contact with the other servers is lost.

    That is about as long as the others need to fail them over.
    """
    return max(SHORTEST_S, 2 * timing.challenge_timeout)


def may_freeze(specs: Specs, server: str, group: str) -> bool:
    """Return whether the group is frozen while this server is isolated and unconfirmed.

    Freezing is useless if only this server, an operator or a timeout can reassign the group,
    because none of them is that quick. A poison pill does not count either: it relies on this
    server's own watchdog, which cannot report falsely.
    """
    known, here = specs.groups.get(group), specs.servers.get(server)
    if known is None or here is None:
        return True
    has_device = _has_device(here.spec.fencing.levels if here.spec.fencing else ())
    return known.spec.when_alone == "freeze" and "fenced" in known.spec.proofs and has_device


def may_be_taken_alive(specs: Specs, server: str, group: str) -> bool:
    """Return whether another server could take the group over while it still runs here.

    That happens without a proof, or on a false report of a fence device. A hold does not keep such
    a group on a server that is cut off, even during a pause: the pause can end early without this
    server learning of it.
    """
    known, here = specs.groups.get(group), specs.servers.get(server)
    if known is None or here is None:
        return True
    return is_exposed(known.spec, here.spec)


def is_exposed(group: GroupSpec, owner: ServerSpec) -> bool:
    """Return `may_be_taken_alive` for a group and a server that exist."""
    has_device = _has_device(owner.fencing.levels if owner.fencing else ())
    return "none" in group.proofs or ("fenced" in group.proofs and has_device)


def _has_device(levels: Iterable[Mapping[str, object]]) -> bool:
    return any(level.get("type") != PILL for level in levels)


@dataclass(frozen=True, slots=True)
class Claim:
    """Groups that this server owns while no (key, mod_revision) in `depends` has changed."""

    groups: tuple[str, ...]
    depends: tuple[tuple[str, int], ...]


def claims(snapshot: Snapshot, keys: Keys) -> tuple[Claim, ...]:
    """Return claims for all groups owned here, in as few requests as the store's limits allow."""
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
