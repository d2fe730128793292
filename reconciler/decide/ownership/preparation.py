"""Predicts which groups will move to this server next, so that it can prepare for them.

A prediction neither assigns nor starts a group. A wrong one costs only a few milliseconds.
"""

from reconciler.decide.memo import memoized
from reconciler.decide.ownership.placement import Placing, candidates, choose
from reconciler.decide.records import Operation, OperationKind, Ownership, Wanted
from reconciler.decide.servers.membership import named_in_slot, owned_by
from reconciler.decide.snapshot import Snapshot, Stored

MAX_CANDIDATES = 600
"""The maximum number of candidates that one prediction evaluates.

Groups are granted in name order, so groups with later names can be prepared later.
"""


def groups_to_prepare(snapshot: Snapshot) -> dict[str, str]:
    """Map each group that this server will probably get next to the stage of its handover.

    The stages are `doubted`, `fencing`, `releasing` and `released`. A preparation that fails at one
    stage may work at the next.
    """
    found, weighed = {}, 0
    # The target reads a request for a move when the coordinator does, so before the owner is told.
    moves = open_moves(snapshot)
    for group in sorted(given_up(snapshot).union(moves, _of_doubted_owners(snapshot))):
        if (stored := snapshot.ownerships.get(group)) is None:
            continue
        move = moves[group].record if group in moves else None
        stage = _stage(snapshot, group, stored.record, move)
        if stage is None:
            continue
        if likely_taker(snapshot, group, stored.record, move) == snapshot.me:
            found[group] = stage
        weighed += len(snapshot.specs.servers_of(group))
        if weighed >= MAX_CANDIDATES:
            break
    return found


@memoized
def open_moves(snapshot: Snapshot) -> dict[str, Stored[Operation]]:
    """Map each group to its oldest pending or running move operation."""
    return {
        stored.record.target.removeprefix("group/"): stored
        for _, stored in sorted(snapshot.operations.items(), reverse=True)
        if stored.record.kind is OperationKind.MOVE and stored.record.is_open
    }


@memoized
def given_up(snapshot: Snapshot) -> set[str]:
    """Return the groups that have been released, or whose owner was asked to release them."""
    return {group for group in snapshot.ownerships if is_given_up(snapshot, group)}


def is_given_up(snapshot: Snapshot, group: str) -> bool:
    stored, release = snapshot.ownerships.get(group), snapshot.releases.get(group)
    if stored is None or stored.record.owner is None:
        return False
    is_released = release is not None and release.record.epoch == stored.record.epoch
    return stored.record.releasing or is_released


def _of_doubted_owners(snapshot: Snapshot) -> list[str]:
    slot = snapshot.fence_slot
    doubted = [name for name, peer in snapshot.peers.peers.items() if peer.suspect or peer.silent]
    doubted += [slot.record.victim] if slot else []
    return [group for server in doubted for group in owned_by(snapshot).get(server, ())]


def _stage(snapshot: Snapshot, group: str, record: Ownership, move: Operation | None) -> str | None:
    if record.owner in (None, snapshot.me) or record.wanted is Wanted.OFFLINE:
        return None
    release = snapshot.releases.get(group)
    if release is not None and release.record.epoch == record.epoch:
        return "released"
    if record.releasing:
        return "releasing"
    if named_in_slot(snapshot, record.owner or ""):
        return "fencing"
    peer = snapshot.peers.peers.get(record.owner or "")
    if peer is not None and (peer.suspect or peer.silent):
        return "doubted"
    return "releasing" if move is not None and move.id != record.operation else None


def likely_taker(
    snapshot: Snapshot, group: str, record: Ownership, operation: Operation | None = None
) -> str | None:
    """Predict the server that `plan` will choose once the current owner is proven stopped."""
    if group not in snapshot.specs.groups:
        return None
    # Unless the group is leaving, its record names the operation that brought it there.
    if record.releasing and (stored := snapshot.operations.get(record.operation or "")):
        operation = stored.record
    verdict = snapshot.verdicts.get(group)
    placing = Placing(
        failures=verdict.record.failures if verdict else (),
        previous=record.owner,
        by_operator=operation is not None,
        failover=True,
    )
    found = candidates(snapshot, group, placing)
    destination = operation.to if operation else None
    elsewhere = tuple(candidate for candidate in found if candidate.server != record.owner)
    chosen = choose(found, destination) if destination else choose(elsewhere)
    return chosen.server if chosen else None
