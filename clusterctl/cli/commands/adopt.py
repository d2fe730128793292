"""`adopt`: takes over a group that already runs, without restarting it."""

import asyncio
import json

import click

from clusterctl.actions.adoption import Comparison, compare, require_new_agents
from clusterctl.cli.global_options import ClusterCommand
from clusterctl.cli.grammar import GROUP
from clusterctl.cli.operations import OperationOptions, act, operation_options
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import Ref, no_such
from clusterctl.text.table import clean, table
from clusterctl.views.cluster_state import read_cluster_state, read_run
from clusterctl.views.withheld import left_active_on

_STATES = {True: "running", False: "stopped", None: "unknown"}


@click.command(cls=ClusterCommand)
@click.argument("group", type=GROUP)
@click.option(
    "--dry-run",
    is_flag=True,
    help="Only compare the specs with what runs. This is safe beside another cluster manager.",
)
@click.option(
    "--force",
    is_flag=True,
    help="Take scripts without a status script as started, and adopt even if a resource may be "
    "partly active on another server.",
)
@operation_options
@click.pass_obj
def command(
    cli: CliContext, group: str, dry_run: bool, force: bool, options: OperationOptions
) -> ExitCode:
    """Take over a group that already runs, without restarting it.

    Every server of the group checks what it runs. The group is adopted only if all its resources
    run on one server, as their specs say, and no other cluster manager is active for it.
    """
    ref = Ref("Group", group)
    if not dry_run:
        for text in asyncio.run(_overridden(cli, group)) if force else ():
            click.echo(f"warning: {text}", err=True)
        return act(cli, "adopt", ref, options, force=force)
    found = asyncio.run(_compared(cli, ref, force=force))
    (_print_json if options.output == "json" else _print)(cli, group, found)
    if obstacles := found.assessment.obstacles:
        text = "\n".join(one.text for one in obstacles)
        following = obstacles[0].next_command
        if following.endswith("--dry-run"):
            following = f"clusterctl describe group/{group}"
        raise Failure(f"refused: {text}", ExitCode.REFUSED, following)
    return ExitCode.DONE


async def _overridden(cli: CliContext, group: str) -> list[str]:
    """Name the withheld resources, because the adoption erases their record."""
    async with connected(cli) as connection:
        records = await read_run(connection)
    owned, release = records.groups.get(group), records.releases.get(group)
    names = {one.resource for one in owned.withheld} if owned else set()
    return [
        f"{name} may be partly active on {server}, which could not stop it"
        for name in sorted(names.union(release.left if release else ()))
        if (server := left_active_on(records, group, name))
    ]


async def _compared(cli: CliContext, group: Ref, *, force: bool) -> Comparison:
    async with connected(cli) as connection:
        cluster = await read_cluster_state(connection)
        if not cluster.exists(group):
            raise no_such(group, cluster.refs(group.kind))
        require_new_agents(cluster)
        return await compare(connection, cli.types(), cluster, group.name, force=force)


def _print(cli: CliContext, group: str, found: Comparison) -> None:
    rows = sorted(
        (name, server, _STATES[one.runs], clean(one.detail))
        for server, survey in found.surveys.items()
        for name, one in survey.resources.items()
    )
    lines = table(("RESOURCE", "SERVER", "STATE", "FOUND"), rows) if rows else []
    lines += [f"warning: {text}" for text in found.warnings]
    lines += [
        f"{one.text}; before the adoption: {one.next_command}" for one in found.assessment.managers
    ]
    if not found.assessment.obstacles:
        server = found.assessment.server
        lines.append(f"group {group} runs on {server} as its specs say; nothing was changed")
    for line in lines:
        click.echo(cli.style.plain(line))


def _print_json(_cli: CliContext, group: str, found: Comparison) -> None:
    shown = {
        "group": group,
        "server": found.assessment.server or None,
        "obstacles": [one.text for one in found.assessment.obstacles],
        "warnings": found.warnings,
        "servers": {name: one.model_dump(exclude={"spec"}) for name, one in found.surveys.items()},
    }
    click.echo(json.dumps(shown))
