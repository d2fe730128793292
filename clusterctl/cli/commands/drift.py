"""`drift`: compares the files with the stored specs, and the stored specs with the servers."""

import asyncio
import json
from collections.abc import Iterator, Mapping, Sequence

import click

from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.cli.spec_files import path_options, read_specs
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.planning.drift import drift_from_files
from clusterctl.text.table import clean
from clusterctl.views.cluster_state import ClusterState, read_cluster_state
from clusterctl.views.drift import SpecDrift, StateDrift, drift_from_sync, repairs, state_drift
from reconciler.spec_revisions import load_stored


@click.command(cls=ClusterCommand)
@path_options
@click.option(
    "--source",
    help="Compare the files with the objects of this source (default: the source that owns the "
    "objects in the files).",
)
@output_option("text", "json")
@click.pass_obj
def command(cli: CliContext, paths: tuple[str, ...], source: str | None, output: str) -> ExitCode:
    """Show spec drift (files against store) and state drift (store against servers).

    The files are those in PATH, or by default those that `sync` follows. Exit 1 if there is any
    drift.
    """
    types = cli.types()
    given = read_specs(paths, types, "compare") if paths else None

    async def read() -> ClusterState:
        async with connected(cli) as connection:
            return await read_cluster_state(connection)

    cluster = asyncio.run(read())
    specs, records = load_stored(cluster.stored, types), cluster.records
    if given is None:
        spec = drift_from_sync(records, cluster.wall)
    else:
        spec = drift_from_files(", ".join(paths), given, specs, cluster.stored, source)
    state, repaired = list(state_drift(specs, cluster.revision, records)), repairs(specs, records)
    if output == "json":
        shown = {
            "revision": cluster.revision,
            "spec": spec.to_json() if spec else None,
            "state": [one.to_json() for one in state],
            "repaired": repaired,
        }
        click.echo(json.dumps(shown, indent=2))
    else:
        revision = f"r{cluster.revision}"
        for line in (*_spec_lines(spec, revision), "", *_state_lines(state, repaired, revision)):
            click.echo(cli.style.plain(clean(line)))
    differs = state or (spec and (spec.differences or spec.unknown))
    return ExitCode.DIFFERENT if differs else ExitCode.DONE


def _spec_lines(drift: SpecDrift | None, revision: str) -> Iterator[str]:
    if drift is None:
        yield "Spec drift"
        yield "  not compared: there is no sync source; name a folder with clusterctl drift PATH"
        return
    yield f"Spec drift ({revision} → {drift.files})"
    if drift.unknown:
        yield f"  the drift cannot be determined now: {drift.unknown}; next: clusterctl sync status"
    elif not drift.differences:
        yield "  none"
    for difference in drift.differences:
        yield from (f"  {line}" for line in difference.lines)
        if why := drift.overridden.get(difference.object):
            yield f"      {why}"


def _state_lines(
    drifts: Sequence[StateDrift], repaired: Mapping[str, int], revision: str
) -> Iterator[str]:
    yield f"State drift (servers against {revision})"
    if not drifts:
        yield "  none"
    for one in drifts:
        where = f" on {one.server}" if one.object.startswith("resource/") else ""
        why = f": {one.reason}" if one.reason else ""
        yield f"  {one.object} should be {one.wanted}, but is {one.found}{where}{why}"
        yield f"      next: {one.next_command}"
    for name, count in repaired.items():
        often = "once" if count == 1 else f"{count} times"
        yield f"  {name} was changed by hand and repaired {often}"
