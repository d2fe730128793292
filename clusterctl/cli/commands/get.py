"""`get`: lists objects with their state, for people and for scripts."""

import asyncio
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import TYPE_CHECKING, Any

import click

from clusterctl.cli.completion import matching, object_names
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.grammar import operands
from clusterctl.cli.label_selector import Requirement, parse_selector
from clusterctl.cli.lookup import stored_names
from clusterctl.cli.spec_files import RevisionNumber, joined
from clusterctl.client.connection import CliContext, Connection, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure, UsageError, explained
from clusterctl.client.objects import (
    KINDS,
    NoKind,
    Ref,
    find_ref,
    no_such,
    parse_selection,
    refs_of,
)
from clusterctl.render.rows import NEEDS, document, headers, row
from clusterctl.text.table import table
from clusterctl.views.cluster_state import ClusterState, follow, parse_kinds, read_cluster_state
from clusterctl.views.stored import StoredRecords
from reconciler.ports.store import StoreError
from reconciler.spec_revisions import RepositoryError
from specs.errors import SpecError

if TYPE_CHECKING:
    from reconciler.repository import StoredSet


@dataclass(frozen=True)
class Selection:
    """Selects the objects to show.

    `names` maps each kind to the wanted names; an empty set selects all objects of that kind.
    `labels` are the label requirements that the objects must meet.
    """

    names: Mapping[str, frozenset[str]]
    labels: Sequence[Requirement]

    def kinds_to_parse(self, output: str) -> set[str]:
        if output in ("yaml", "name"):
            return set(self.names) if self.labels else set()
        return {needed for kind in self.names for needed in NEEDS[kind]}

    def of(self, cluster: ClusterState) -> list[Ref]:
        return [
            ref
            for kind, names in self.names.items()
            for ref in cluster.refs(kind)
            if (not names or ref.name in names) and self._has_labels(cluster, ref)
        ]

    def require(self, cluster: ClusterState) -> None:
        for kind, names in self.names.items():
            found = cluster.refs(kind)
            if missing := names - {ref.name for ref in found}:
                raise no_such(Ref(kind, min(missing)), found)

    def _has_labels(self, cluster: ClusterState, ref: Ref) -> bool:
        labels = cluster.spec_json(ref)["metadata"].get("labels", {}) if self.labels else {}
        return all(requirement.holds(labels) for requirement in self.labels)


class _GetCommand(ClusterCommand):
    """Forwards `get events` to the `events` command, and `get mirrors` to `mirror status`."""

    def make_context(
        self,
        info_name: str | None,
        args: list[str],
        parent: click.Context | None = None,
        **extra: Any,
    ) -> click.Context:
        first = next(operands(args, self.params), None)
        word, _, name = ("" if first is None else args[first]).lower().partition("/")
        if first is None or word.removesuffix("s") not in ("event", "mirror"):
            return super().make_context(info_name, args, parent, **extra)
        from clusterctl.cli.commands import events, mirror

        other = events.command if word.startswith("event") else mirror.status
        rest = [*args[:first], *filter(None, [name]), *args[first + 1 :]]
        return other.make_context(f"{info_name} {word}", rest, parent, **extra)


def _complete(ctx: click.Context, _param: click.Parameter, typed: str) -> list[Any]:
    if "/" in typed:
        return object_names(ctx.ensure_object(CliContext), None, typed)
    return matching(["all", *(names[1] for names in KINDS.values()), "events", "mirrors"], typed)


def _selected(cli: CliContext, words: tuple[str, ...]) -> dict[str, frozenset[str]]:
    """Parse the kinds and names to list.

    A first word that is not a kind may be an object's name.
    """
    try:
        return parse_selection(words)
    except NoKind as no_kind:
        if "/" in words[0] or no_kind.word != words[0]:
            raise
        try:
            stored = stored_names(cli)
        except (Failure, SpecError, StoreError, RepositoryError, OSError) as error:
            cause = explained(error) or error
            text = (
                f"{no_kind.message}\nthe argument could not be looked up as an object name either: "
                f"{cause}"
            )
            raise UsageError(text) from error
        if all(ref.name != no_kind.word for ref in refs_of(stored)):
            raise
    return parse_selection(tuple(find_ref(word, stored).short for word in words))


@click.command(cls=_GetCommand)
@click.argument("what", nargs=-1, metavar="KIND|[KIND/]NAME...", shell_complete=_complete)
@click.option(
    "-l",
    "--selector",
    multiple=True,
    metavar="LABELS",
    help="Filter by labels, such as tier=front,!old.",
)
@click.option("--rev", type=RevisionNumber(), help="Print the specs of an earlier revision.")
@click.option("-w", "--watch", is_flag=True, help="Keep running and print changes.")
@output_option("table", "wide", "yaml", "json", "name")
@click.pass_obj
def command(
    cli: CliContext,
    what: tuple[str, ...],
    selector: tuple[str, ...],
    rev: int | None,
    watch: bool,
    output: str,
) -> ExitCode:
    """List objects and their state.

    KIND is cluster, server, servergroup, group, resource, monitor, notifier, listener or operation.
    `all` lists all specs, and `cluster,servers` lists several kinds. -o yaml prints the specs as
    they were applied, with comments. -o json adds the status.

    `get events` is the same as `events`, and `get mirrors` is the same as `mirror status`.
    """
    names = _selected(cli, what or (("all",) if rev or selector else ()))
    selection = Selection(names, [one for text in selector for one in parse_selector(text)])
    if (output == "yaml" or rev) and ("Operation" in names or watch):
        raise click.UsageError(
            f"{'--rev' if rev else '-o yaml'} applies only to specs, and excludes --watch"
        )
    if selector and "Operation" in names:
        raise click.UsageError("operations have no labels")

    async def work() -> None:
        async with connected(cli) as connection:
            if watch:
                await _watch(cli, connection, selection, output)
            elif rev is not None:
                _print_revision(cli, await connection.repository.read(rev), selection, output)
            else:
                needs = selection.kinds_to_parse(output)
                cluster = await read_cluster_state(
                    connection, needs, cli.types() if needs else None
                )
                selection.require(cluster)
                _print(cli, cluster, selection, output)

    asyncio.run(work())
    return ExitCode.DONE


def _print_revision(
    cli: CliContext, stored: "StoredSet", selection: Selection, output: str
) -> None:
    """Print the specs of an earlier revision.

    The current status is omitted, as it does not apply.
    """
    output = output if output in ("json", "name") else "yaml"
    specs = parse_kinds(stored, selection.kinds_to_parse(output), cli.types())
    cluster = ClusterState(stored, StoredRecords(), 0.0, specs)
    selection.require(cluster)
    if output == "json":
        click.echo(json.dumps([cluster.spec_json(ref) for ref in selection.of(cluster)], indent=2))
    else:
        _print(cli, cluster, selection, output)


def _print(cli: CliContext, cluster: ClusterState, selection: Selection, output: str) -> None:
    refs = selection.of(cluster)
    if output == "json":
        click.echo(json.dumps([document(cluster, ref) for ref in refs], indent=2))
    elif output == "yaml":
        click.echo(joined([cluster.text(ref) for ref in refs]), nl=False)
    elif output == "name":
        for ref in refs:
            click.echo(ref.short)
    elif not refs:
        kind = next(iter(selection.names)).lower() if len(selection.names) == 1 else "object"
        click.echo(
            f"no {kind} has these labels" if selection.labels else f"no {kind} yet", err=True
        )
    else:
        wide, tables = output == "wide", []
        for kind, some in groupby(refs, key=lambda ref: ref.kind):
            first, *others = headers(cluster, kind, wide=wide)
            heading = (first if len(selection.names) == 1 else kind.upper(), *others)
            rows = [row(cluster, ref, cli.style, wide=wide) for ref in some]
            tables.append("\n".join(table(heading, rows)))
        click.echo(cli.style.plain("\n\n".join(tables)))


async def _watch(
    cli: CliContext, connection: Connection, selection: Selection, output: str
) -> None:
    """Print all rows, then each row that changes, until interrupted."""
    shown: dict[Ref, str] = {}
    wide = output == "wide"
    first = True
    async for cluster in follow(connection, selection.kinds_to_parse("json"), cli.types()):
        refs = selection.of(cluster)
        if first and output in ("table", "wide"):
            _print(cli, cluster, selection, output)
        for ref in refs:
            state = json.dumps(document(cluster, ref), sort_keys=True)
            if shown.get(ref) == state:
                continue
            shown[ref] = state
            if output == "json":
                click.echo(state)
            elif output == "name":
                click.echo(ref.short)
            elif not first:
                cells = row(cluster, ref, cli.style, wide=wide)
                click.echo(cli.style.plain("  ".join(cells)))
        for ref in sorted(shown.keys() - set(refs)):
            del shown[ref]
            if output != "json" and not (selection.labels and cluster.exists(ref)):
                click.echo(f"{ref.short} deleted")
        first = False
