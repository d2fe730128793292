"""`resume`: says what the end of a pause would do, and ends it."""

import asyncio
import json
import sys
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import TypeVar

import click

from clusterctl.actions.maintenance.records import change, effective, snapshot_of, until
from clusterctl.actions.operations import require, who
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.maintenance_options import dry_run_option, paused_ref
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.forecast.maintenance import after_pause
from clusterctl.render.table import clean
from clusterctl.views.cluster_state import ClusterState, read_cluster_state
from clusterctl.views.maintenance import pause_json, unconfirmed
from clusterctl.views.strays import after_resume, unchecked
from reconciler.decide.records.maintenance import (
    CLUSTER,
    Pause,
    pause_name,
    pause_words,
    resume_command,
)
from reconciler.ports.store import Delete, Transaction, Unchanged
from reconciler.spec_revisions import UnknownRevision

ENDS_WITHIN_S = 5.0
STRAY_CHECK_S = 30.0
_T = TypeVar("_T")


@click.command(cls=ClusterCommand)
@click.argument("target", default=CLUSTER, metavar="[cluster|group/NAME|monitor/NAME]")
@click.option("-y", "--yes", is_flag=True, help="Resume although the cluster will then act.")
@dry_run_option
@output_option("text", "json")
@click.pass_obj
def command(cli: CliContext, target: str, yes: bool, dry_run: bool, output: str) -> ExitCode:
    """Say what the cluster would do after the pause, and end the pause.

    If it would start, stop, move or fence anything, this asks first. With --dry-run the exit code
    is 1 then.
    """
    ref = paused_ref(target)
    target = ref.short if ref else CLUSTER
    pause, actions, others = _run(cli, lambda connection: look(cli, connection, target))

    def say(text: str) -> None:
        click.echo(cli.style.plain(text), err=output == "json")

    if pause is None:
        say(f"{target} has no pause of its own" if others else f"{target} is not paused")
    else:
        say("after the pause:" if actions else "nothing will be started, stopped, moved or fenced")
    for action in actions:
        say(f"  {clean(action)}")
    if pause is not None and not dry_run:
        if actions and not yes and not (sys.stdin.isatty() and click.confirm("Resume?", err=True)):
            text = "refused: the cluster would act, so the pause goes on"
            raise Failure(text, ExitCode.REFUSED, f"{resume_command(pause)} --yes")
        _run(cli, lambda connection: end_pause(connection, pause))
        say(cli.style.mark("done", f"{target} is resumed"))
    for other in others:
        say(clean(f"{pause_words(other)}; next: {resume_command(other)}"))
    if output == "json":
        shown = {"target": target, "resumed": pause is not None and not dry_run, "actions": actions}
        click.echo(json.dumps({**shown, "otherPauses": [pause_json(one) for one in others]}))
    return ExitCode.DIFFERENT if dry_run and actions else ExitCode.DONE


def _run(cli: CliContext, work: Callable[[Connection], Awaitable[_T]]) -> _T:
    async def connect_and_work() -> _T:
        async with connected(cli) as connection:
            return await work(connection)

    return asyncio.run(connect_and_work())


async def look(
    cli: CliContext, connection: Connection, target: str
) -> tuple[Pause | None, list[str], list[Pause]]:
    """Return the target's pause, what its end would do, and the other pauses."""
    cluster, name = await read_cluster_state(connection), pause_name(target)
    records = cluster.records
    others = [pause for key, pause in sorted(records.pauses.items()) if key != name]
    if connection.keys.pause(name) in records.unreadable:
        return Pause(target=target), ["unknown: the pause cannot be read"], others
    if (pause := records.pauses.get(name)) is None:
        if (ref := paused_ref(target)) is not None:
            await require(connection, ref)
        return None, [], others
    cluster = await _confirmed_anew(connection, target)
    cluster, slow = await _checked_for_strays(connection, cluster, target)
    records = cluster.records
    specs = earlier = effective(cli, cluster.stored)
    late = unconfirmed(records, target)
    unknown = [f"server/{server}: unknown, because its agent does not answer" for server in late]
    unknown += [f"server/{server}: has not finished its check for strays" for server in slow]
    try:
        if pause.revision != cluster.revision:
            earlier = effective(cli, await connection.repository.read(pause.revision))
    except UnknownRevision:
        unknown += [f"resources that have changed since revision {pause.revision} restart"]
    paused = await snapshot_of(connection, specs, records)
    resumed = replace(paused, pauses={k: one for k, one in paused.pauses.items() if k != name})
    strays = after_resume(records, paused, resumed)
    return pause, [*strays, *after_pause(records, paused, resumed, earlier), *unknown], others


async def _checked_for_strays(
    connection: Connection, cluster: ClusterState, target: str
) -> tuple[ClusterState, list[str]]:
    """Wait for the checks that the new confirmations have caused. Also return who is late."""
    stored = await connection.store.get(connection.keys.pause(pause_name(target)))
    silent = unconfirmed(cluster.records, target)

    def slow(now: ClusterState) -> list[str]:
        found = unchecked(now.records, stored.mod_revision if stored else 0)
        return [server for server in found if server not in silent]

    if slow(cluster):
        cluster = await until(connection, lambda now: not slow(now), STRAY_CHECK_S)
    return cluster, slow(cluster)


async def _confirmed_anew(connection: Connection, target: str) -> ClusterState:
    """Have the servers confirm the pause once more.

    An agent that was just stopped leaves a session and reports behind that look current.
    """

    def asking(old: Pause | None) -> Pause:
        if old is None:
            raise Failure("the pause has just ended", ExitCode.CONFLICT, "clusterctl status")
        return old.model_copy(update={"confirmed": ()})

    await change(connection, connection.keys.pause(pause_name(target)), Pause, asking)
    timeout_s = connection.settings.timeout_s
    return await until(connection, lambda now: not unconfirmed(now.records, target), timeout_s)


async def end_pause(connection: Connection, seen: Pause) -> None:
    name = pause_name(seen.target)

    def ended(old: Pause | None) -> Pause:
        if old is not None and (old.who, old.why, old.for_s) != (seen.who, seen.why, seen.for_s):
            text = f"conflict: meanwhile {clean(pause_words(old))}"
            raise Failure(text, ExitCode.CONFLICT, "clusterctl status")
        return (old or seen).model_copy(update={"resumed_by": who()})

    key = connection.keys.pause(name)
    asked = await change(connection, key, Pause, ended)
    await until(connection, lambda now: name not in now.records.pauses, ENDS_WITHIN_S)
    # The coordinator ends it with an event. If there is none, or too old a one, this does.
    left = await connection.store.get(key)
    if left is not None and left.value == asked.to_bytes():
        await connection.store.commit(
            Transaction((Unchanged(key, left.mod_revision),), (Delete(key),))
        )
