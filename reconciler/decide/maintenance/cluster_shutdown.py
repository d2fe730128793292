"""Shuts the whole cluster down: CHECK -> STOP -> DRAIN -> POWER.

Groups stop while all servers still run, so nothing fails over and both sides of each mirrored disk
end in sync. Each group gets a move-back record, which starts it after the next cold start.

Invariant: no server powers off before every group is released.
"""

from collections.abc import Iterator

from reconciler.decide.actions import Write
from reconciler.decide.maintenance.progress import Progress
from reconciler.decide.maintenance.requests import AT_ONCE, request, requested_groups
from reconciler.decide.mirrors.hybrid import followed
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records import OperationKind, Wanted
from reconciler.decide.records.maintenance import (
    ProcedureState,
    ProcedureStep,
    WayBack,
    pause_words,
)
from reconciler.decide.servers.drain import groups_on, own_groups_on
from reconciler.decide.servers.membership import Standing, standing
from reconciler.decide.servers.pause import pause_on
from reconciler.decide.snapshot import Snapshot
from specs.instances import group_in_words


def plan_shutdown(progress: Progress) -> list[Write]:
    """Return the writes for the next step of a cluster shutdown."""
    procedure = progress.procedure
    back = sum(map(progress.has_rebooted, procedure.boots))
    # A server that was away during the shutdown may make the majority of the cold start.
    is_back = back * 2 > len(procedure.boots) or 0 < back == len(progress.boots_of(procedure.boots))
    if is_back:  # also if it had halted and the power was cut by hand
        return progress.end(ProcedureState.DONE)
    if procedure.state is ProcedureState.CANCELLING:
        freed = [write for server in procedure.boots for write in progress.undrain(server)]
        return freed[:AT_ONCE] or progress.end(ProcedureState.CANCELLED)
    if procedure.state is ProcedureState.HALTED:
        return []
    steps = {ProcedureStep.STOP: _stop, ProcedureStep.DRAIN: _drain, ProcedureStep.POWER: _power}
    return progress.before_any_step() or steps.get(procedure.step, _check)(progress)


def doubts_before_shutdown(snapshot: Snapshot) -> Iterator[str]:
    """Yield the reasons why some group could not be stopped gracefully."""
    for server in sorted(snapshot.specs.servers):
        if (pause := pause_on(snapshot, server)) is not None:
            yield pause_words(pause)
        owned = [group for group in own_groups_on(snapshot, server) if runs(snapshot, group)]
        if owned and (where := standing(snapshot, server)) is not Standing.ONLINE:
            yield f"{server} owns group {owned[0]} and is {where.value}"


def next_to_stop(snapshot: Snapshot, running: set[str]) -> list[str]:
    """Return the running groups that can stop now, without waiting for another group.

    The stop order is given by `stopAfter` first, and then by the reverse of the start order
    `after`.
    """
    specs = {name: snapshot.specs.groups[name].spec for name in running}
    free = {g for g in running if not any(e.group in running for e in specs[g].stop_after)}
    needed = {entry.group for spec in specs.values() for entry in spec.after}
    return sorted((free - needed) or free or running)


def running_groups(snapshot: Snapshot) -> set[str]:
    return {g for g in snapshot.specs.groups if runs(snapshot, g) and not followed(snapshot, g)}


def _check(progress: Progress) -> list[Write]:
    if doubt := next(doubts_before_shutdown(progress.snapshot), ""):
        return progress.wait(doubt)
    return progress.go(ProcedureStep.STOP, boots=progress.boots_of(progress.procedure.servers))


def _stop(progress: Progress) -> list[Write]:
    snapshot = progress.snapshot
    if doubt := next(doubts_before_shutdown(snapshot), ""):
        return progress.wait(doubt)
    running = running_groups(snapshot)
    if not running:
        boots = progress.boots_of(progress.procedure.servers)
        return progress.go(ProcedureStep.DRAIN, boots=boots)
    due, requested = next_to_stop(snapshot, running), requested_groups(snapshot)
    wanted = (g for g in due if snapshot.ownerships[g].record.wanted is Wanted.ONLINE)
    new = [group for group in wanted if group not in requested][:AT_ONCE]
    writes = [write for group in new for write in _stop_until_cold_start(progress, group)]
    return progress.guarded(writes) or progress.wait(f"group {due[0]} has not stopped yet")


def _stop_until_cold_start(progress: Progress, group: str) -> list[Write]:
    snapshot, keys, who = progress.snapshot, progress.keys, progress.procedure.who
    owned, earlier = snapshot.ownerships[group].record, snapshot.returns.get(group)
    asked = {"who": who, "why": "shutdown of the cluster", "preempt": True}
    stop = request(snapshot, keys, OperationKind.STOP, group, **asked)
    home, operation = owned.owner or "", keys.parse(stop.key)[-1]
    way = WayBack(group=group, server=home, epoch=owned.epoch, stopped_by=operation, who=who)
    return [stop, Write(keys.way_back(group), way, earlier.mod_revision if earlier else 0)]


def _drain(progress: Progress) -> list[Write]:
    """Mark every server as shutting down, so that none is fenced, and none gets a group."""
    servers = sorted(progress.procedure.boots)
    if any(map(progress.has_rebooted, servers)):
        return progress.go(ProcedureStep.STOP)
    drains = [w for s in servers for w in progress.drain(s, ending=True, this_boot=True)]
    if drains:
        return progress.guarded(drains[:AT_ONCE])
    for server in servers:
        if left := groups_on(progress.snapshot, server):
            return progress.wait(f"{group_in_words(left[0])} has not stopped yet")
    return progress.go(ProcedureStep.POWER)


def _power(progress: Progress) -> list[Write]:
    procedure = progress.procedure
    if procedure.result is not None:
        return progress.halt(procedure.result.problem)
    if late := sorted(set(procedure.boots) - set(procedure.begun)):
        return progress.wait(f"the agent of {late[0]} has not confirmed the shutdown yet")
    if any(map(progress.has_rebooted, procedure.boots)):
        return []  # the cold start has begun, maybe days later
    return progress.wait("the servers are still running")
