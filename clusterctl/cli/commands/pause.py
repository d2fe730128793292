"""`pause`: keeps the cluster's hands off everything, a group or a monitor, for a time."""

import asyncio
import json
from collections.abc import Iterator

import click

from clusterctl.actions.maintenance.records import change, require_new_agents, until
from clusterctl.actions.operations import require, who
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.maintenance_options import duration_option, paused_ref, reason_option
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import Ref
from clusterctl.render.table import clean
from clusterctl.views.cluster_state import ClusterState, read_cluster_state
from clusterctl.views.maintenance import pause_for, pause_json, unconfirmed
from reconciler.decide.records import Phase
from reconciler.decide.records.maintenance import CLUSTER, Pause, pause_name, pause_words
from reconciler.decide.servers.expiry import STOP


@click.command(cls=ClusterCommand)
@click.argument("target", default=CLUSTER, metavar="[cluster|group/NAME|monitor/NAME]")
@duration_option("--for", "for_s", 3600.0, "How long it lasts; then it ends by itself")
@reason_option
@click.option("--now", is_flag=True, help="Do not wait for groups that are starting or moving.")
@duration_option("--timeout", "timeout_s", 60.0, "How long to wait for what is under way")
@output_option("text", "json")
@click.pass_obj
def command(
    cli: CliContext, target: str, for_s: float, why: str, now: bool, timeout_s: float, output: str
) -> ExitCode:
    """Start, stop, move and fence nothing until `clusterctl resume`. What runs goes on.

    This returns when every server has finished what it had begun. Run it again to change the end.
    A server that is cut off from the others still stops what it runs.
    """
    ref = paused_ref(target)
    asked = Pause(target=ref.short if ref else CLUSTER, for_s=for_s, who=who(), why=why)

    async def work() -> ClusterState:
        async with connected(cli) as connection:
            if ref is not None:
                await require(connection, ref)
            await store_pause(connection, asked, 0.0 if now else timeout_s)
            return await _confirmed(connection, asked.target, timeout_s)

    cluster = asyncio.run(work())
    pause = cluster.records.pauses[pause_name(asked.target)]
    if output == "json":
        click.echo(json.dumps(pause_json(pause)))
    else:
        click.echo(cli.style.plain(cli.style.mark("done", clean(pause_words(pause)))))
    for warning in _warnings(cluster, pause):
        click.echo(f"warning: {warning}", err=True)
    return ExitCode.DONE


async def store_pause(connection: Connection, asked: Pause, patience_s: float) -> None:
    """Store the pause, but not in the middle of a move: the group would stay down."""
    cluster, target = await read_cluster_state(connection), asked.target
    require_new_agents(cluster.records, "a pause")
    owned = cluster.records.groups.get(target.removeprefix("group/"))
    if owned is not None and owned.follows:
        text = f"{target} is paused together with the group that it follows"
        raise Failure(text, ExitCode.USAGE, f"clusterctl pause group/{owned.follows}")
    if patience_s and (busy := under_way(cluster, target)):
        click.echo(f"waiting: {busy}", err=True)
        cluster = await until(connection, lambda now: not under_way(now, target), patience_s)
        if busy := under_way(cluster, target):
            text = f"nothing was paused: {busy}"
            raise Failure(text, ExitCode.TIMEOUT, f"clusterctl pause {target} --now")
    revision = min([cluster.revision, *(p.revision for p in _overlapping(cluster, target))])

    def renewed(old: Pause | None) -> Pause:
        why = asked.why or (old.why if old else "")
        return asked.model_copy(update={"why": why, "revision": revision})

    await change(connection, connection.keys.pause(pause_name(target)), Pause, renewed)


def _overlapping(cluster: ClusterState, target: str) -> list[Pause]:
    """Return the pauses that may have kept changed specs from this target already."""
    return [
        pause
        for pause in cluster.records.pauses.values()
        if pause.target in (CLUSTER, target)
        or (target == CLUSTER and _groups(cluster, pause.target))
    ]


def _groups(cluster: ClusterState, target: str) -> list[Ref]:
    return [ref for ref in cluster.refs("Group") if target in (CLUSTER, ref.short)]


def under_way(cluster: ClusterState, target: str) -> str:
    for ref in _groups(cluster, target):
        phase = cluster.group(ref.name).phase
        is_changing = phase in (Phase.STARTING, Phase.STOPPING, Phase.RECOVERING)
        if is_changing and pause_for(cluster.records, ref.short) is None:
            return f"{ref.short} is {phase}"
    return ""


async def _confirmed(connection: Connection, target: str, timeout_s: float) -> ClusterState:
    try:
        cluster = await until(
            connection, lambda now: not unconfirmed(now.records, target), timeout_s
        )
    except asyncio.CancelledError:
        text = "interrupted; the pause is in force"
        raise Failure(text, ExitCode.INTERRUPTED, "clusterctl status") from None
    if pause_name(target) not in cluster.records.pauses:
        raise Failure("the pause has ended already", ExitCode.CONFLICT, "clusterctl events")
    if late := unconfirmed(cluster.records, target):
        text = f"the pause is in force, but {', '.join(late)} may still finish what it had begun"
        raise Failure(text, ExitCode.TIMEOUT, "clusterctl status")
    return cluster


def _warnings(cluster: ClusterState, pause: Pause) -> Iterator[str]:
    for ref in cluster.refs("Server"):
        if ref.name not in pause.confirmed:
            yield f"the agent of {ref.name} is away, and learns of the pause when it is back"
    yield from store_loss_warnings(cluster, pause.target)


def store_loss_warnings(cluster: ClusterState, target: str) -> Iterator[str]:
    for ref in _groups(cluster, target):
        owned = cluster.records.groups.get(ref.name)
        if owned is not None and owned.owner and owned.on_store_loss == STOP:
            text = "it still stops when its agent or the store is away for seconds"
            yield f"{ref.short} has onStoreLoss: stop, so {text}"
