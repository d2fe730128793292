"""Defines the options with which commands name spec files and revisions, and reads those files."""

import functools
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import click

from clusterctl.client.failure import UsageError
from clusterctl.client.objects import parse_revision
from clusterctl.lab.examples import point_to_examples

if TYPE_CHECKING:
    from specs.errors import SpecProblem
    from specs.loading.load import SpecSet, TypeCatalogue


class RevisionNumber(click.ParamType[int]):
    """A parameter type for a revision number, written as `41` or `r41`.

    0 stands for the state before the first revision.
    """

    name = "revision"

    def __init__(self, least: int = 1) -> None:
        self._least = least

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> int:
        try:
            return parse_revision(str(value), self._least)
        except UsageError as error:
            self.fail(error.message, param, ctx)


def path_options(command: Any) -> Any:
    """Add `-f PATH` and `PATH...`. The command receives all of them as `paths`."""

    @functools.wraps(command)
    def with_paths(*args: Any, paths: tuple[str, ...], more: tuple[str, ...], **others: Any) -> Any:
        return command(*args, paths=(*paths, *more), **others)

    path, text = click.Path(readable=False), "Spec file or directory; - reads standard input."
    option = click.option("-f", "--file", "paths", multiple=True, type=path, help=text)
    return option(click.argument("more", nargs=-1, type=path, metavar="[PATH]...")(with_paths))


source_option = click.option(
    "--source", default="cli", show_default=True, help="Source to record as the objects' owner."
)
prune_option = click.option(
    "--prune", is_flag=True, help="Remove objects of this --source that are not in the files."
)
stop_option = click.option(
    "--stop",
    is_flag=True,
    help="Stop running objects if the change removes them or moves them to another group.",
)
force_option = click.option(
    "--force-conflicts",
    "force",
    is_flag=True,
    help="Take over objects that were applied with a different --source.",
)


def require_paths(paths: Sequence[str], verb: str) -> None:
    if not paths:
        raise click.UsageError(f"specify what to {verb}: -f FILE, -f DIRECTORY or -f -")
    point_to_examples(paths)


def read_specs(paths: Sequence[str], types: "TypeCatalogue", verb: str) -> "SpecSet":
    """Return the objects in the spec files, and print notes about skipped or guessed input."""
    from specs.loading.load import load, read_sources

    require_paths(paths, verb)
    warnings: list[SpecProblem] = []
    try:
        return load(read_sources(paths, sys.stdin.buffer, warnings), types, warnings)
    finally:
        for warning in warnings:
            click.echo(str(warning), err=True)


def joined(texts: list[str]) -> str:
    """Return the documents as one YAML stream, each exactly as it was applied."""
    parts = []
    for text in texts:
        begins = text.lstrip().startswith("---")
        ends = "" if text.endswith("\n") else "\n"
        parts.append((text if begins or len(texts) == 1 else f"---\n{text}") + ends)
    return "".join(parts)
