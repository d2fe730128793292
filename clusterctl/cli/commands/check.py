"""`check`: validates spec files without a cluster."""

import json
import sys
from collections.abc import Sequence
from dataclasses import asdict, replace
from typing import Any

import click

from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.spec_files import path_options, require_paths
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.planning.changes import Proposal, short
from clusterctl.planning.rules.fence_rules import mistakes
from clusterctl.planning.rules.rule import Entrance
from clusterctl.planning.rules.verdict import spec_problems
from clusterctl.views.stored import StoredRecords
from reconciler.spec_revisions import StoredSet
from specs.diff import diff
from specs.errors import Severity, SpecErrors, SpecProblem
from specs.loading.load import LoadedObject, ObjectRef, SpecSet, TypeCatalogue, load, read_sources
from specs.rules.check import errors_of
from specs.rules.partial import check_partial, references, unchecked


@click.command(cls=ClusterCommand)
@path_options
@click.option(
    "--against",
    multiple=True,
    type=click.Path(readable=False),
    help="Also check against the cluster's specs in this file, as saved by `get all -o yaml`.",
)
@click.option("--strict", is_flag=True, help="Exit 1 if there are warnings.")
@output_option("text", "json")
@click.pass_obj
def command(
    cli: CliContext, paths: tuple[str, ...], against: tuple[str, ...], strict: bool, output: str
) -> ExitCode:
    """Validate spec files and the references between them, without a cluster.

    Exit 0 if they are valid, 2 if not. -o json prints each object as it was parsed.
    """
    require_paths(paths, "check")
    types, given = cli.types(), SpecSet.of(())
    problems: list[SpecProblem] = []
    skipped: list[str] = []
    try:
        given = load(read_sources(paths, sys.stdin.buffer, problems), types, problems)
        base = _saved(against, types)
        problems += _problems(given, base, types)
        skipped += unchecked(base.merged(given))
    except SpecErrors as error:
        problems += error.problems
    errors = errors_of(problems)
    warnings = [problem for problem in problems if problem.severity is Severity.WARNING]
    for problem in (*warnings, *errors):
        click.echo(str(problem), err=True)
    if output == "json":
        shown = {
            "valid": not errors,
            "objects": [_understood(item) for item in given.objects.values()],
            "errors": [asdict(problem) for problem in errors],
            "warnings": [asdict(problem) for problem in warnings],
            "notChecked": skipped,
        }
        click.echo(json.dumps(shown, indent=2))
    else:
        if skipped:
            advice = "add --against FILE, with the output of: clusterctl get all -o yaml"
            click.echo(f"not checked: {', '.join(skipped)}; {advice}", err=True)
        counts = {"object": len(given.objects), "error": len(errors), "warning": len(warnings)}
        click.echo(", ".join(_counted(n, w) for w, n in counts.items() if n or w == "error"))
    if errors:
        return ExitCode.USAGE
    return ExitCode.DIFFERENT if strict and warnings else ExitCode.DONE


def _saved(paths: Sequence[str], types: TypeCatalogue) -> SpecSet:
    """Read specs that were saved from a cluster. The script files that they refer to are absent."""
    sources = read_sources(paths, sys.stdin.buffer)
    return load(
        [replace(one, read=lambda _: b"#!/bin/sh\n", stored=True) for one in sources], types
    )


def _problems(given: SpecSet, base: SpecSet, types: TypeCatalogue) -> list[SpecProblem]:
    """Validate the `given` specs together with the `base` specs, and return the problems.

    Errors are reported for both sets, but warnings only for the given files.
    """
    whole = base.merged(given)
    texts = {str(ref): item.text for ref, item in given.objects.items()}
    proposal = Proposal(StoredSet(0), base, whole, texts, frozenset(), diff(base, whole), ())
    found = [
        *check_partial(whole),
        *spec_problems(proposal, Entrance.CHECK),
        *(
            whole.objects[ObjectRef("Server", one.server)].problem(one.path, one.text, "E0318")
            for one in mistakes(whole, StoredRecords(), types, given.servers)
        ),
    ]
    files = {item.source for item in given.objects.values()}
    return [one for one in found if one.severity is Severity.ERROR or one.file in files]


def _understood(item: LoadedObject) -> dict[str, Any]:
    return {
        "object": short(item.ref),
        "file": item.source,
        "line": item.line,
        "references": [short(ref) for ref in references(item.model)],
        **item.model.to_json(),
    }


def _counted(count: int, word: str) -> str:
    return f"{count or 'no'} {word}{'' if count == 1 else 's'}"
