"""Processes servers one at a time, for `update run`, `server reboot` and `server shutdown`.

CHECK -> DRAIN -> COMMAND -> QUORUM -> POWER -> VERIFY -> CHECK (the next server, or the end)

Only an update has a COMMAND step. An update without a reboot goes from COMMAND straight to VERIFY.
The current coordinator takes each step, so the procedure continues even if the operator's terminal
or server goes away.

Invariants: the next server is not touched before the last one is back and healthy. A server that
was changed and is not seen healthy stays drained. An update changes no server before the groups
that have left it have passed their monitors.
"""

from collections.abc import Iterator
from itertools import chain

from reconciler.decide.actions import Write
from reconciler.decide.maintenance import doubts
from reconciler.decide.maintenance.probation import failed_monitors, pending_monitors
from reconciler.decide.maintenance.progress import Progress
from reconciler.decide.maintenance.retreat import plan_retreat
from reconciler.decide.maintenance.way_back import ways_back
from reconciler.decide.mirrors.hybrid import followed
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records.maintenance import (
    Procedure,
    ProcedureKind,
    ProcedureState,
    ProcedureStep,
    pause_words,
)
from reconciler.decide.servers.drain import groups_on, is_leaving
from reconciler.decide.servers.membership import Standing, standing
from reconciler.decide.servers.pause import pause_of, pause_on
from reconciler.decide.snapshot import Snapshot
from reconciler.decide.wall_time import is_recent
from specs.instances import group_in_words

MEMBERS_FRESH_S = 1.5
BEGIN_S = 30.0
"""The timeout for a server to begin its step; after it, the safety checks are outdated."""

UNTOUCHED = (ProcedureStep.CHECK, ProcedureStep.DRAIN)


def plan_rolling(progress: Progress) -> list[Write]:
    """Return the writes for the next step of a rolling update, a reboot or a server shutdown."""
    procedure, snapshot = progress.procedure, progress.snapshot
    if procedure.state is ProcedureState.CANCELLING:
        freed = progress.undrain(procedure.server) if procedure.step in UNTOUCHED else []
        return [*freed, *progress.end(ProcedureState.CANCELLED)]
    if procedure.state is ProcedureState.HALTED:
        return plan_retreat(progress)
    if first := progress.before_any_step():
        return first
    if (pause := pause_of(snapshot)) is not None:
        return progress.halt(pause_words(pause))
    if procedure.step is not ProcedureStep.CHECK and procedure.server not in snapshot.cordons:
        return _halt_and_undrain(progress, f"an operator has undrained {procedure.server}")
    steps = {
        ProcedureStep.DRAIN: _drain,
        ProcedureStep.COMMAND: _command,
        ProcedureStep.QUORUM: _quorum,
        ProcedureStep.POWER: _power,
        ProcedureStep.VERIFY: _verify,
    }
    return steps.get(procedure.step, _check)(progress)


def next_server(snapshot: Snapshot, procedure: Procedure) -> str | None:
    """Return the server to process next, chosen so that the fewest groups move twice.

    A group has to move twice if none of the already processed servers can take it.
    """
    remaining = [server for server in procedure.remaining if server in snapshot.specs.servers]

    def second_moves(server: str) -> int:
        groups = doubts.leading_groups(snapshot, server)
        return sum(doubts.destinations(snapshot, g, server) <= set(remaining) for g in groups)

    return min(
        remaining, key=lambda s: (second_moves(s), len(groups_on(snapshot, s))), default=None
    )


def doubts_before(snapshot: Snapshot, procedure: Procedure, server: str | None) -> Iterator[str]:
    """Yield the reasons why the server must not be taken out of service now.

    If `server` is None, yield the reasons why the procedure cannot finish. Only an update requires
    the whole cluster to be healthy, because rebooting a single server may be the way to repair it.
    """
    if procedure.kind is ProcedureKind.UPDATE:
        yield from doubts.about_servers(snapshot, sorted(snapshot.specs.servers))
        yield from doubts.about_groups(snapshot, snapshot.specs.groups)
        yield from doubts.about_copies(snapshot)
    if server is None:
        return
    if (pause := pause_on(snapshot, server)) is not None:
        yield pause_words(pause)
    if (where := standing(snapshot, server)) is not Standing.ONLINE:
        yield f"{server} is {where.value}"
    yield from doubts.about_quorum(snapshot, server)
    if not procedure.stop_groups:
        yield from doubts.about_moves(snapshot, server)


def _check(progress: Progress) -> list[Write]:
    procedure, snapshot = progress.procedure, progress.snapshot
    server = next_server(snapshot, procedure)
    unproven = pending_monitors(snapshot, _on_probation(progress))
    if doubt := next(chain(doubts_before(snapshot, procedure, server), unproven), ""):
        return progress.wait(doubt)
    if server is None:
        homes = procedure.homes if procedure.move_back else {}
        back = ways_back(snapshot, progress.keys, homes, procedure.who)
        return back or progress.end(ProcedureState.DONE)
    step = progress.go(ProcedureStep.DRAIN, server=server, boots=progress.boots_of([server]))
    return [*progress.drain(server), *step]


def _drain(progress: Progress) -> list[Write]:
    """Wait for the server's groups to move away, then stop those that no other server can take."""
    procedure, snapshot = progress.procedure, progress.snapshot
    server = procedure.server
    if problem := next(_drain_problems(progress), ""):
        return _halt_and_undrain(progress, problem)
    if failure := next(_failures(progress), ""):
        return _halt_and_undrain(progress, failure, retreat=True)
    here, ending = groups_on(snapshot, server), is_leaving(snapshot, server)
    moved = set(snapshot.cordons[server].record.groups) - set(here)
    if procedure.kind is not ProcedureKind.UPDATE:
        moved &= set(procedure.homes)  # A reboot may be meant to repair a group that is not online.
    leaving = (group for group in here if ending or not _stays(snapshot, group))
    waits = chain(
        (f"{group_in_words(group)} is still on {server}" for group in leaving),
        doubts.about_groups(snapshot, (g for g in moved if not ending or runs(snapshot, g))),
        pending_monitors(snapshot, _on_probation(progress)),
    )
    if reason := next(waits, ""):
        if progress.waited_s >= procedure.step_timeout_s:
            return _halt_and_undrain(progress, reason, retreat=True)
        return progress.note(passed_wall=0.0) if procedure.passed_wall else progress.wait(reason)
    if moved and procedure.kind is ProcedureKind.UPDATE:
        if not procedure.passed_wall:
            return progress.note(passed_wall=snapshot.wall, reason="monitoring the moved groups")
        if is_recent(procedure.passed_wall, procedure.settle_s, snapshot.wall):
            return []
    if not ending:
        return progress.guarded(progress.drain(server, ending=True))
    if doubt := next(doubts.about_quorum(snapshot, server), ""):
        return progress.wait(doubt)  # a package manager may restart the store's member, too
    if procedure.kind is ProcedureKind.UPDATE:
        return progress.go(ProcedureStep.COMMAND, attempt=procedure.attempt + 1)
    return progress.go(ProcedureStep.QUORUM)


def _drain_problems(progress: Progress) -> Iterator[str]:
    procedure, snapshot = progress.procedure, progress.snapshot
    server = procedure.server
    if progress.has_rebooted(server):
        yield f"{server} has rebooted in the meantime"
    if (pause := pause_on(snapshot, server)) is not None:
        yield pause_words(pause)
    for group in groups_on(snapshot, server):
        if _stays(snapshot, group) and not (procedure.stop_groups or followed(snapshot, group)):
            yield f"no other server can run group {group}"


def _failures(progress: Progress) -> Iterator[str]:
    """Yield a message for each group failure since the drain began."""
    procedure, snapshot = progress.procedure, progress.snapshot
    for group in snapshot.cordons[procedure.server].record.groups:
        verdict = snapshot.verdicts.get(group)
        for failure in verdict.record.failures if verdict else ():
            if failure.at_wall >= procedure.step_wall:
                yield f"group {group} failed on {failure.server}: {failure.reason}"
    yield from failed_monitors(snapshot, _on_probation(progress))


def _on_probation(progress: Progress) -> set[str]:
    """Return the groups whose monitors must pass before an update continues.

    These are the groups that the update has just moved, and the groups on already updated servers.
    """
    procedure, snapshot = progress.procedure, progress.snapshot
    if procedure.kind is not ProcedureKind.UPDATE:
        return set()
    cordon = snapshot.cordons.get(procedure.server)
    moved = set(cordon.record.groups if cordon else ()) - set(groups_on(snapshot, procedure.server))
    return moved.union(*(groups_on(snapshot, server) for server in procedure.done))


def _stays(snapshot: Snapshot, group: str) -> bool:
    verdict = snapshot.verdicts.get(group)
    return verdict is not None and verdict.record.stranded


def _halt_and_undrain(progress: Progress, reason: str, *, retreat: bool = False) -> list[Write]:
    """Return the writes that halt the procedure and undrain its current server.

    That server may be the only one that can run its groups. With `retreat`, an update also moves
    back the groups that it had moved off the server.
    """
    procedure, snapshot = progress.procedure, progress.snapshot
    server, back = procedure.server, {}
    if retreat and procedure.kind is ProcedureKind.UPDATE:
        cordon = snapshot.cordons[server].record
        own = cordon.groups if cordon.procedure == procedure.id else ()
        back = {group: server for group in own if not followed(snapshot, group)}
    if back:
        reason = f"{reason}; {server} was not updated, and its groups move back to it"
    anew: dict[str, object] = {
        "server": "",
        "boots": {},
        "result": None,
        "step_wall": snapshot.wall,
    }
    halted = progress.halt(reason, step=ProcedureStep.CHECK, retreat=back, **anew)
    return [*progress.undrain(server), *halted]


def _command(progress: Progress) -> list[Write]:
    procedure = progress.procedure
    server, result = procedure.server, procedure.result
    if result is not None and result.problem:
        return progress.halt(f"on {server}, {result.problem}")
    if result is not None:
        return progress.go(ProcedureStep.QUORUM if procedure.reboot else ProcedureStep.VERIFY)
    if progress.has_rebooted(server):
        return progress.halt(f"{server} rebooted before the command ended")
    if server in procedure.begun:
        return progress.wait(
            f"the command is still running on {server}", procedure.command_timeout_s
        )
    # After `update resume` it may be another boot than the one that was drained.
    return progress.drain(server, ending=True) or _wait_for_begin(progress)


def _wait_for_begin(progress: Progress) -> list[Write]:
    if progress.waited_s < BEGIN_S:
        return []
    procedure = progress.procedure
    return progress.halt(f"the agent of {procedure.server} has not begun step {procedure.step}")


def _quorum(progress: Progress) -> list[Write]:
    """Check again that the cluster keeps its quorum without the server.

    The earlier check may be outdated, because the update command can take a long time.
    """
    snapshot, server = progress.snapshot, progress.procedure.server
    if doubt := next(doubts.about_quorum(snapshot, server), ""):
        return progress.wait(doubt)
    if not progress.procedure.stop_groups:
        # This server may have become the only one for a group, such as with its last copy.
        own = (g for g in progress.procedure.homes if g in snapshot.specs.groups)
        down = [g for g in own if server in snapshot.specs.servers_of(g) and not runs(snapshot, g)]
        if doubt := next(doubts.about_groups(snapshot, down), ""):
            return progress.wait(doubt, BEGIN_S)
    if not _members_are_fresh(snapshot):
        return []
    return [*progress.drain(server, ending=True), *progress.go(ProcedureStep.POWER)]


def _members_are_fresh(snapshot: Snapshot) -> bool:
    """Return whether the etcd members were polled recently; they are polled every few seconds."""
    times = (m.answered_at for m in snapshot.store_members if m.answered_at is not None)
    return any(snapshot.now - at <= MEMBERS_FRESH_S for at in times)


def _power(progress: Progress) -> list[Write]:
    procedure, snapshot = progress.procedure, progress.snapshot
    server = procedure.server
    if progress.has_rebooted(server):
        return progress.go(ProcedureStep.VERIFY)
    if procedure.result is not None:
        return progress.halt(f"on {server}, {procedure.result.problem}")
    if server not in procedure.begun:
        return _wait_for_begin(progress)
    if procedure.reboot:
        return progress.wait(f"{server} has not rejoined the cluster yet")
    if standing(snapshot, server) not in (Standing.SILENT, Standing.OFFLINE, Standing.FENCED):
        return progress.wait(f"{server} still sends heartbeats")
    until_boot = progress.drain(server, ending=True, this_boot=True)
    return [*until_boot, *progress.end(ProcedureState.DONE, done=(server,))]


def _verify(progress: Progress) -> list[Write]:
    procedure, snapshot = progress.procedure, progress.snapshot
    server = procedure.server
    if progress.waited_s < procedure.settle_s:
        return []
    found = chain(
        doubts.about_servers(snapshot, [server]), doubts.about_readiness(snapshot, server)
    )
    if doubt := next(found, ""):
        return progress.wait(doubt, procedure.settle_s + procedure.step_timeout_s)
    if not _members_are_fresh(snapshot):
        return []
    step = progress.go(ProcedureStep.CHECK, server="", boots={}, done=(*procedure.done, server))
    return [*progress.undrain(server), *step]
