"""Begins, watches, resumes and cancels the cluster's one procedure."""

import asyncio
import secrets
from collections.abc import Callable, Iterator
from contextlib import aclosing
from dataclasses import dataclass
from typing import Any

import click

from clusterctl.actions.maintenance.records import (
    change,
    effective,
    require_new_agents,
    snapshot_of,
    tell_outage,
)
from clusterctl.actions.operations import require, who
from clusterctl.cli.maintenance_options import require_name
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import Ref
from clusterctl.render.table import clean
from clusterctl.views.cluster_state import (
    ClusterState,
    follow,
    read_cluster_state,
    read_run,
)
from clusterctl.views.maintenance import next_for, procedure_words, step_words
from clusterctl.views.stored import StoredRecords
from reconciler.decide.maintenance import doubts
from reconciler.decide.maintenance.cluster_shutdown import (
    doubts_before_shutdown,
    next_to_stop,
    running_groups,
)
from reconciler.decide.maintenance.rolling import doubts_before, next_server
from reconciler.decide.ownership.departures import followers_on
from reconciler.decide.ownership.relations import online_on
from reconciler.decide.records import Phase
from reconciler.decide.records.maintenance import (
    CLUSTER,
    CommandResult,
    Procedure,
    ProcedureKind,
    ProcedureState,
    ProcedureStep,
    UpdateCommand,
)
from reconciler.decide.snapshot import Snapshot
from reconciler.ports.store import Put

SILENT_S = 120.0
"""The coordinator halts a step that takes too long. This much later, nobody coordinates."""

_CHECKS = (ProcedureStep.CHECK, ProcedureStep.QUORUM, ProcedureStep.VERIFY)


@dataclass(frozen=True, slots=True)
class Order:
    """What a command asks for. `settings` are fields of `Procedure`; no `servers` means all.
    `said` must repeat the name of what is shut down."""

    kind: ProcedureKind
    settings: dict[str, Any]
    servers: tuple[str, ...] = ()
    command: tuple[str, ...] = ()
    said: str | None = None
    dry_run: bool = False
    wait: bool = True


def say(cli: CliContext, text: str, state: str = "") -> None:
    click.echo(cli.style.plain(cli.style.mark(state, clean(text)) if state else clean(text)))


def begin(cli: CliContext, order: Order) -> ExitCode:
    """Check the order, say what it will do, store it, and watch it."""
    procedure = asyncio.run(_planned(cli, order))
    if order.dry_run:
        return ExitCode.DONE
    if order.kind is not ProcedureKind.UPDATE:
        require_name(order.servers[0] if order.servers else cli.settings().cluster, order.said)

    def unless_busy(old: Procedure | None) -> Procedure:
        _require_free(old)
        return procedure

    async def work() -> None:
        async with connected(cli) as connection:
            keys, text = connection.keys, UpdateCommand(id=procedure.id, command=order.command)
            more = [Put(keys.update_command, text.to_bytes())] if order.command else []
            await change(connection, keys.procedure(CLUSTER), Procedure, unless_busy, more)
            await _watch(cli, connection, procedure, wait=order.wait)

    asyncio.run(work())
    return ExitCode.DONE


async def _planned(cli: CliContext, order: Order) -> Procedure:
    async with connected(cli) as connection:
        for server in order.servers:
            await require(connection, Ref("Server", server))
        cluster = await read_cluster_state(connection)
        records = cluster.records
        require_new_agents(records, f"`{order.kind}`")
        _require_free(records.procedures.get(CLUSTER))
        snapshot = await snapshot_of(connection, effective(cli, cluster.stored), records)
    procedure = Procedure(
        id=secrets.token_hex(4),
        kind=order.kind,
        servers=order.servers or tuple(sorted(snapshot.specs.servers)),
        who=who(),
        generation=_generation(records),
        homes={g: home for g in snapshot.specs.groups if (home := online_on(snapshot, g))},
        **order.settings,
    )
    is_shutdown = order.kind is ProcedureKind.CLUSTER_SHUTDOWN
    for line in list((_plan_of_shutdown if is_shutdown else _plan_of_turns)(snapshot, procedure)):
        say(cli, f"plan: {line}")
    return procedure


def _generation(records: StoredRecords) -> int:
    return records.store_life.generation if records.store_life else 0


def _require_free(old: Procedure | None) -> None:
    if old is not None and old.is_open:
        ways = f"{next_for(old)}, or {old.cancel_command}"
        raise Failure(f"conflict: {clean(procedure_words(old))}", ExitCode.CONFLICT, ways)


def _require_none(found: Iterator[str]) -> None:
    if doubt := next(found, ""):
        raise Failure(f"refused: {clean(doubt)}", ExitCode.REFUSED, "clusterctl status")


def _plan_of_turns(snapshot: Snapshot, procedure: Procedure) -> Iterator[str]:
    """Yield what happens to each server. Raises `Failure` (5) if one could not be taken out now."""
    work = ["runs the command"] if procedure.kind is ProcedureKind.UPDATE else []
    work += ["reboots"] if procedure.reboot else []
    while (server := next_server(snapshot, procedure)) is not None:
        _require_none(doubts_before(snapshot, procedure, server))
        steps = [
            f"gives {group} away"
            if doubts.destinations(snapshot, leader, server)
            else f"stops {group}"
            for leader in doubts.leading_groups(snapshot, server)
            for group in (leader, *followers_on(snapshot, leader, server))
        ]
        yield f"{server} {', '.join([*steps, *(work or ['powers off'])])}"
        procedure = procedure.model_copy(update={"done": (*procedure.done, server)})
    if procedure.move_back:
        yield "the groups move back"


def _plan_of_shutdown(snapshot: Snapshot, procedure: Procedure) -> Iterator[str]:
    _require_none(doubts_before_shutdown(snapshot))
    running = running_groups(snapshot)
    while running:
        due = next_to_stop(snapshot, running)
        running -= set(due)
        yield f"stop {', '.join(due)}"
    here = [server for server in procedure.servers if server in snapshot.sessions]
    yield f"{'reboot' if procedure.reboot else 'power off'} {', '.join(here)}"
    if away := sorted(set(procedure.servers) - set(here)):
        yield f"leave {', '.join(away)} as it is: no agent answers there"


def resume(cli: CliContext, kind: ProcedureKind, *, wait: bool, skip: bool = False) -> ExitCode:
    """Go on with a procedure that has halted, and watch it."""
    return _amend(cli, (kind,), lambda old, records: resumed(old, records, skip=skip), wait=wait)


def resumed(old: Procedure, records: StoredRecords, *, skip: bool = False) -> Procedure:
    """Return the procedure at the step with which it goes on. A command that has failed runs again,
    or is skipped; one that still runs is waited for."""
    if old.state is not ProcedureState.HALTED:
        return old
    changes: dict[str, Any] = {"state": ProcedureState.RUNNING, "step_wall": 0.0, "reason": ""}
    session = records.sessions.get(old.server)
    boots = {old.server: session.boot_id} if session else old.boots
    has_failed = old.result is not None and bool(old.result.problem)
    if old.step is ProcedureStep.COMMAND:
        changes["boots"] = boots
        is_over = has_failed or (old.result is None and boots != old.boots)
        if skip and (is_over or not old.begun):
            changes["result"] = CommandResult()
        elif is_over:
            changes |= {"result": None, "begun": (), "attempt": old.attempt + 1}
    elif old.step is ProcedureStep.QUORUM:
        changes["boots"] = boots
    elif old.step is ProcedureStep.POWER and not old.server:
        changes |= {"step": ProcedureStep.STOP, "result": None, "begun": ()}
    elif old.step is ProcedureStep.POWER and session is not None and boots == old.boots:
        changes |= {"step": ProcedureStep.QUORUM, "result": None, "begun": ()}
    return old.model_copy(update={**changes, "generation": _generation(records)})


def cancel(cli: CliContext, *kinds: ProcedureKind) -> ExitCode:
    cancelling = {"state": ProcedureState.CANCELLING}
    return _amend(cli, kinds, lambda old, _: old.model_copy(update=cancelling), wait=True)


def _amend(
    cli: CliContext,
    kinds: tuple[ProcedureKind, ...],
    amended: Callable[[Procedure, StoredRecords], Procedure],
    *,
    wait: bool,
) -> ExitCode:
    async def work() -> None:
        async with connected(cli) as connection:
            records = await read_run(connection)

            def changed(old: Procedure | None) -> Procedure:
                if old is None or not old.is_open or old.kind not in kinds:
                    text = f"no {' or '.join(kinds)} is under way"
                    raise Failure(text, ExitCode.REFUSED, "clusterctl status")
                return amended(old, records)

            new = await change(connection, connection.keys.procedure(CLUSTER), Procedure, changed)
            await _watch(cli, connection, new, wait=wait)

    asyncio.run(work())
    return ExitCode.DONE


async def _watch(cli: CliContext, connection: Connection, asked: Procedure, *, wait: bool) -> None:
    """Print each step until the end. Raises `Failure` unless it ends as it was asked for."""
    goes_on = f"the {asked.kind} goes on without this command"
    if not wait:
        say(cli, goes_on, "running")
        return
    try:
        last = await _last_state(cli, connection, asked)
    except asyncio.CancelledError:
        raise Failure(f"interrupted; {goes_on}", ExitCode.INTERRUPTED, next_for(asked)) from None
    except TimeoutError:
        text = f"nothing is heard of the {asked.kind} any more; it may go on"
        raise Failure(text, ExitCode.TIMEOUT, "clusterctl status") from None
    was_cancelled = asked.state is ProcedureState.CANCELLING
    if _servers_go_down(last):
        verb = "reboot" if last.reboot else "power off"
        say(cli, f"the servers {verb} now; the groups start again when they are back", "done")
    elif last.state is ProcedureState.DONE or (was_cancelled and not last.is_open):
        say(cli, procedure_words(last), "done")
    else:
        show_output(cli, last)
        raise Failure(clean(procedure_words(last)), ExitCode.FAILED, next_for(last))


async def _last_state(cli: CliContext, connection: Connection, asked: Procedure) -> Procedure:
    said: set[str] = set()
    last, loop = asked, asyncio.get_running_loop()
    async with (
        aclosing(follow(connection, on_silence=tell_outage)) as states,
        asyncio.timeout(SILENT_S) as limit,
    ):
        async for cluster in states:
            now = cluster.records.procedures.get(CLUSTER)
            if now is None or now.id != asked.id:
                raise Failure(
                    f"the {asked.kind} was replaced", ExitCode.CONFLICT, "clusterctl status"
                )
            if last is asked or now != last:  # who watches again finds it unchanged
                is_command = now.step is ProcedureStep.COMMAND
                step_s = now.command_timeout_s if is_command else now.step_timeout_s + now.settle_s
                limit.reschedule(loop.time() + step_s + SILENT_S)
            last = now
            if now.state is ProcedureState.HALTED or not now.is_open or _servers_go_down(now):
                break
            for line in _news(cluster, now):
                if line not in said:
                    said.add(line)
                    say(cli, line)
    return last


def _news(cluster: ClusterState, procedure: Procedure) -> Iterator[str]:
    if procedure.state is not ProcedureState.RUNNING:
        return
    for name, home in sorted(procedure.homes.items()):
        view = cluster.group(name)
        if view.owner not in (None, home) and view.phase is Phase.ONLINE:
            yield f"  group/{name} is online on {view.owner}"
    if procedure.step is not ProcedureStep.CHECK:
        yield step_words(procedure)
    if procedure.reason and procedure.step in _CHECKS:
        yield f"  waits: {procedure.reason}"


def _servers_go_down(procedure: Procedure) -> bool:
    """Return whether all servers have accepted the shutdown of the cluster: the store ends next."""
    is_last = procedure.step is ProcedureStep.POWER and procedure.state is ProcedureState.RUNNING
    return is_last and not procedure.server and set(procedure.begun) >= set(procedure.boots)


def show_output(cli: CliContext, procedure: Procedure) -> None:
    """Print the last lines of a command that has failed."""
    for line in procedure.result.output.splitlines()[-20:] if procedure.result else ():
        say(cli, f"  | {line}")
