"""`topology`: shows servers, groups, resources and monitors as a tree, each with its state."""

import asyncio
import json
from collections.abc import Iterator

import click

from clusterctl.actions.operations import require
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.grammar import OBJECT
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.objects import Ref, find_ref
from clusterctl.text.style import Style
from clusterctl.text.table import clean, table
from clusterctl.views.cluster_state import read_cluster_state
from clusterctl.views.topology import Node, topology
from specs.spec_set import KINDS, SpecSet


@click.command(cls=ClusterCommand)
@click.argument("group", type=OBJECT, required=False)
@output_option("text", "json")
@click.pass_obj
def command(cli: CliContext, group: str | None, output: str) -> None:
    """Show servers, groups, their resources in start order, and monitors as a tree."""

    async def work() -> Node:
        async with connected(cli) as connection:
            cluster = await read_cluster_state(connection, KINDS, cli.types())
            tree = topology(connection.settings.cluster, cluster, cluster.specs or SpecSet.of(()))
            if group is None:
                return tree
            ref = Ref("Group", group)
            if not cluster.exists(ref):
                ref = find_ref(group, cluster.stored.objects)
            await require(connection, ref)
            return next((node for node in _nodes(tree) if node.ref == ref.short), tree)

    tree = asyncio.run(work())
    if output == "json":
        click.echo(json.dumps(tree.to_json(), indent=2))
        return
    for line in table(("OBJECT", "STATE", "DETAILS"), _rows(tree, cli.style)):
        click.echo(cli.style.plain(line))


def _nodes(node: Node) -> Iterator[Node]:
    yield node
    for child in node.children:
        yield from _nodes(child)


def _rows(node: Node, style: Style, own: str = "", below: str = "") -> Iterator[tuple[str, ...]]:
    facts = (
        f"{name} {','.join(value) if isinstance(value, list | tuple) else value}"
        for name, value in node.facts.items()
        if value
    )
    yield own + node.ref, style.mark(node.state) if node.state else "", clean("  ".join(facts))
    branch, end, trunk = ("|- ", "`- ", "|  ") if style.ascii_only else ("├─ ", "└─ ", "│  ")
    for child in node.children:
        first, more = (end, "   ") if child is node.children[-1] else (branch, trunk)
        yield from _rows(child, style, below + first, below + more)
