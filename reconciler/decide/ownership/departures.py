"""Orders related groups that leave one server together, in a drain or in simultaneous moves.

They stop in the order of `stopAfter` and start in the order of `after`. Each order is free of
cycles, and no stop waits for the start of a group that has left with it, so they cannot deadlock.
"""

from reconciler.decide.memo import memoized
from reconciler.decide.ownership.placement import Placing, candidates, choose
from reconciler.decide.ownership.readiness import lacking
from reconciler.decide.ownership.relations import Places, left_behind, online_on, places_of
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records import CauseCode, OperationKind, OperationPhase, Ownership, Wanted
from reconciler.decide.servers.drain import cordon_of, in_procedure, is_leaving
from reconciler.decide.servers.pause import pause_of_group
from reconciler.decide.snapshot import Snapshot
from specs.group import AfterSpec, StopAfterSpec

_stored_places = memoized(places_of)


def in_transit(snapshot: Snapshot, group: str) -> bool:
    """Return whether the group was asked to leave its server and has no new owner yet."""
    stored = snapshot.ownerships.get(group)
    return stored is not None and stored.record.releasing and stored.record.wanted is Wanted.ONLINE


def drain_expired(snapshot: Snapshot, server: str) -> bool:
    """Return whether the server's drain has expired, and no update or reboot still needs it."""
    stored = snapshot.cordons.get(server)
    is_due = stored is not None and 0 < stored.record.until_wall <= snapshot.wall
    return is_due and not in_procedure(snapshot, server)


def followers_on(snapshot: Snapshot, group: str, server: str) -> list[str]:
    """Return the groups colocated with this one that are on the server, or have just left it."""
    followers = snapshot.specs.relations.followers.get(group, ())
    return [other for other in followers if _owner(snapshot, other) == server]


def splits(snapshot: Snapshot, group: str, target: str) -> str | None:
    """Explain which colocated group could not move to `target` with this group; None if all can."""
    here = followers_on(snapshot, group, _owner(snapshot, group))
    for other in here:
        if lack := lacking(snapshot, other).get(target):
            return f"{target} is not ready to run the colocated group {other}: {lack}"
    return left_behind(snapshot, group, target, _stored_places(snapshot), here) if here else None


def drain_targets(snapshot: Snapshot, group: str, server: str) -> list[str]:
    """Return the other servers that could take the group together with its colocated groups."""
    verdict = snapshot.verdicts.get(group)
    placing = Placing(previous=server, failures=verdict.record.failures if verdict else ())
    fit = (one.server for one in candidates(snapshot, group, placing) if one.eligible)
    return [other for other in fit if other != server and not splits(snapshot, group, other)]


@memoized
def departs(snapshot: Snapshot, group: str, server: str) -> bool:
    """Return whether the group is going to leave this server, or is in transit from it."""
    if group not in snapshot.specs.groups or _owner(snapshot, group) != server:
        return False
    record = snapshot.ownerships[group].record
    if record.releasing or is_leaving(snapshot, server):
        return True
    if pause_of_group(snapshot, group) is not None:
        return False
    leader = snapshot.specs.relations.leader.get(group, "")
    if _owner(snapshot, leader) == server and (
        runs(snapshot, leader) or in_transit(snapshot, leader)
    ):
        return departs(snapshot, leader, server)
    if runs(snapshot, leader) or cordon_of(snapshot, server) is not None:
        return bool(drain_targets(snapshot, group, server))
    return _moves(snapshot).get(group) not in (None, record.operation)


@memoized
def _moves(snapshot: Snapshot) -> dict[str, str]:
    """Map each group that has an accepted move to the id of that operation.

    An open move-back counts as accepted, because it was checked when it was requested.
    """
    operations = (stored.record for _, stored in sorted(snapshot.operations.items()))
    return {
        one.target.removeprefix("group/"): one.id
        for one in operations
        if one.kind is OperationKind.MOVE
        and (one.phase is OperationPhase.RUNNING or (one.is_open and one.move_back))
    }


def stops_before(snapshot: Snapshot, group: str, places: Places) -> list[StopAfterSpec]:
    """Return the `stopAfter` entries for which the group must wait before it leaves its server.

    They name groups that still run on the same server and are also leaving it.
    """
    server, bundle_of = places.on.get(group, ""), snapshot.specs.relations.bundle_of
    return [
        entry
        for entry in snapshot.specs.groups[group].spec.stop_after
        if places.on.get(entry.group) == server
        and (bundle_of(entry.group) == bundle_of(group) or departs(snapshot, entry.group, server))
    ]


def needed_elsewhere(snapshot: Snapshot, group: str, server: str) -> list[AfterSpec]:
    """Return the `after` dependencies that would keep the group from starting on another server.

    The dependencies of groups that must move with it or before it are included.
    """
    specs, party = snapshot.specs.groups, [group]
    for name in party:
        first = (e.group for e in specs[name].spec.stop_after if departs(snapshot, e.group, server))
        party += sorted({*first, *followers_on(snapshot, name, server)} - set(party))
    entries = {entry.group: entry for name in reversed(party) for entry in specs[name].spec.after}
    return [
        entry
        for name, entry in entries.items()
        if online_on(snapshot, name) is None and not _went_ahead(snapshot, name, server)
    ]


def _went_ahead(snapshot: Snapshot, group: str, server: str) -> bool:
    """Return whether the group has just left this server in a planned move."""
    if in_transit(snapshot, group):
        return _owner(snapshot, group) == server
    if not runs(snapshot, group):
        return False
    record = snapshot.ownerships[group].record
    # A follower has no request of its own.
    is_planned = record.operation or group in snapshot.specs.relations.leader
    return record.previous_owner == server and bool(
        is_planned or record.cause_code is CauseCode.DRAINED
    )


def stops_early(snapshot: Snapshot, group: str, server: str, places: Places) -> bool:
    """Return whether `stopAfter` makes a colocated group stop before the group it follows moves."""
    relations = snapshot.specs.relations
    leader = relations.leader.get(group, "")
    if places.on.get(leader) == server and (
        leader in places.leaving or is_leaving(snapshot, server)
    ):
        if leader in relations.waited_for:
            return True
    elif leader in places.on or not (
        in_transit(snapshot, leader) and _owner(snapshot, leader) == server
    ):
        return False
    elif snapshot.ownerships[group].mod_revision > snapshot.ownerships[leader].mod_revision:
        return False  # It has started here again while its leader waits, and would do so forever.
    others = stop_partners(snapshot).get(group, ())
    return any(departs(snapshot, other, server) for other in others)


@memoized
def stop_partners(snapshot: Snapshot) -> dict[str, list[str]]:
    """Map each group to the groups that `stopAfter` orders before or after it."""
    found: dict[str, list[str]] = {}
    for name, group in snapshot.specs.groups.items():
        for entry in group.spec.stop_after:
            found.setdefault(name, []).append(entry.group)
            found.setdefault(entry.group, []).append(name)
    return found


def about_to_stop(snapshot: Snapshot, record: Ownership | None) -> list[str]:
    """Return the groups in this group's `after` list that are about to move off its old server.

    They are online now but will stop soon, so they do not satisfy the `after` dependency.
    """
    if record is None or record.migrates_to or not in_transit(snapshot, record.group):
        return []  # A machine that has migrated must not be kept waiting.
    server, specs = record.owner or "", snapshot.specs

    def stops_next(name: str) -> bool:
        waited = (entry.group for entry in specs.groups[name].spec.stop_after)
        is_ordered = any(departs(snapshot, other, server) for other in waited)
        leader = specs.relations.bundle_of(name)
        return is_ordered and not needed_elsewhere(snapshot, leader, server)

    needed = (entry.group for entry in specs.groups[record.group].spec.after)
    leaving = (name for name in needed if departs(snapshot, name, server))
    return [name for name in leaving if in_transit(snapshot, name) or stops_next(name)]


def heads_for(snapshot: Snapshot, group: str) -> str | None:
    """Return the server that would be chosen now for a group that is moving, or None."""
    stored = snapshot.operations.get(snapshot.ownerships[group].record.operation)
    requested = stored.record.to if stored and stored.record.is_open else None
    placing = Placing(previous=_owner(snapshot, group), by_operator=requested is not None)
    chosen = choose(candidates(snapshot, group, placing), requested)
    return chosen.server if chosen else None


def ahead_of_leader(snapshot: Snapshot, group: str) -> str | None:
    """Return the server to which the group that `group` is colocated with is moving, or None.

    Placing `group` there directly saves it a second move.
    """
    leader = snapshot.specs.relations.leader.get(group, "")
    return heads_for(snapshot, leader) if in_transit(snapshot, leader) else None


def _owner(snapshot: Snapshot, group: str) -> str:
    stored = snapshot.ownerships.get(group)
    return (stored.record.owner or "") if stored else ""
