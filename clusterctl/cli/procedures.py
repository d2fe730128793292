"""Runs a procedure (a rolling update, a reboot or a shutdown), and prints its steps.

A cluster runs only one procedure at a time.
"""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import aclosing

import click

from clusterctl.actions.maintenance.procedures import (
    Order,
    amend_procedure,
    cancelled,
    plan_procedure,
    resumed,
    store_procedure,
)
from clusterctl.actions.maintenance.records import (
    tell_outage,
)
from clusterctl.cli.maintenance_options import require_name
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.text.table import clean
from clusterctl.views.cluster_state import ClusterState, follow
from clusterctl.views.maintenance import next_for, procedure_words, step_words
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import Phase
from reconciler.decide.records.maintenance import (
    CLUSTER,
    Procedure,
    ProcedureKind,
    ProcedureState,
    ProcedureStep,
)

SILENT_S = 120.0
"""Grace period after a step's timeout.

If the procedure has not been halted by the end of this period, no coordinator is running.
"""
_CHECKS = (ProcedureStep.CHECK, ProcedureStep.QUORUM, ProcedureStep.VERIFY)


def say(cli: CliContext, text: str, state: str = "") -> None:
    click.echo(cli.style.plain(cli.style.mark(state, clean(text)) if state else clean(text)))


def begin(cli: CliContext, order: Order) -> ExitCode:
    """Start an update, reboot or shutdown: validate it, print its plan, and show its progress."""

    async def planned() -> tuple[Procedure, list[str]]:
        async with connected(cli) as connection:
            return await plan_procedure(connection, cli.types(), order)

    procedure, steps = asyncio.run(planned())
    for line in steps:
        say(cli, f"plan: {line}")
    if order.dry_run:
        return ExitCode.DONE
    if order.kind is not ProcedureKind.UPDATE:
        require_name(order.servers[0] if order.servers else cli.settings().cluster, order.said)

    async def work() -> None:
        async with connected(cli) as connection:
            await store_procedure(connection, procedure, order.command)
            await _watch(cli, connection, procedure, wait=order.wait)

    asyncio.run(work())
    return ExitCode.DONE


def resume(cli: CliContext, kind: ProcedureKind, *, wait: bool, skip: bool = False) -> ExitCode:
    """Resume a halted update or shutdown, and print its progress."""
    return _amend(cli, (kind,), lambda old, records: resumed(old, records, skip=skip), wait=wait)


def cancel(cli: CliContext, *kinds: ProcedureKind) -> ExitCode:
    return _amend(cli, kinds, cancelled, wait=True)


def _amend(
    cli: CliContext,
    kinds: tuple[ProcedureKind, ...],
    amended: Callable[[Procedure, StoredRecords], Procedure],
    *,
    wait: bool,
) -> ExitCode:
    async def work() -> None:
        async with connected(cli) as connection:
            new = await amend_procedure(connection, kinds, amended)
            await _watch(cli, connection, new, wait=wait)

    asyncio.run(work())
    return ExitCode.DONE


async def _watch(cli: CliContext, connection: Connection, asked: Procedure, *, wait: bool) -> None:
    """Print each step of the procedure until it finishes.

    Raises `Failure` if the procedure does not finish with the requested result.
    """
    goes_on = f"the {asked.kind} continues in the background"
    if not wait:
        say(cli, goes_on, "running")
        return
    try:
        last = await _last_state(cli, connection, asked)
    except asyncio.CancelledError:
        raise Failure(f"interrupted; {goes_on}", ExitCode.INTERRUPTED, next_for(asked)) from None
    except TimeoutError:
        text = f"the {asked.kind} no longer reports progress; it may still be running"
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
                    f"the {asked.kind} was superseded", ExitCode.CONFLICT, "clusterctl status"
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
    """Return whether all servers have accepted the cluster shutdown, so the store will stop."""
    is_last = procedure.step is ProcedureStep.POWER and procedure.state is ProcedureState.RUNNING
    return is_last and not procedure.server and set(procedure.begun) >= set(procedure.boots)


def show_output(cli: CliContext, procedure: Procedure) -> None:
    """Print the last lines of a command that has failed."""
    for line in procedure.result.output.splitlines()[-20:] if procedure.result else ():
        say(cli, f"  | {line}")
