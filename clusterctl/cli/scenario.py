"""Parses the input of `simulate` and `rehearse`: the cluster to test and the faults to inject."""

import asyncio
import sys
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

import click

from clusterctl.cli.grammar import SERVER
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.forecast.scenario import Subject, history_of
from clusterctl.planning.rules.proposals import propose
from clusterctl.views.cluster_state import read_cluster_state
from clusterctl.views.events import read_events
from reconciler.decide.effective_specs import specs_of
from reconciler.decide.snapshot import Specs
from reconciler.spec_revisions import StoredSet
from specs.loading.load import SpecSet, load, read_sources

F = TypeVar("F", bound=Callable[..., Any])


def scenario_options(command: F) -> F:
    for names, metavar, text in (
        (
            ("-f", "--file", "paths"),
            "PATH",
            "Use the specs in these files. If they contain a Cluster, no store is needed.",
        ),
        (
            ("--no-fence",),
            "SERVER",
            "Simulate a failure of this server's fence devices; with --kill, a total power loss.",
        ),
        (
            ("--cut",),
            "[SERVER/]NETWORK",
            "Cut a network, or one server's link to it; SERVER/all cuts all links of a server.",
        ),
        (
            ("--kill",),
            "SERVER",
            "Simulate the loss of this server, or of every server of this server group.",
        ),
    ):
        kind = SERVER if metavar == "SERVER" else None
        option = click.option(*names, type=kind, multiple=True, metavar=metavar, help=text)
        command = option(command)
    return command


def read_subject(cli: CliContext, paths: Sequence[str]) -> Subject:
    """Return the cluster to simulate.

    If the files contain a Cluster object, only the files are used. Otherwise the result is the live
    cluster as it would be after applying the files.
    """
    types = cli.types()
    given = load(read_sources(paths, sys.stdin.buffer), types)
    if any(ref.kind == "Cluster" for ref in given.objects):
        from clusterctl.bootstrap.admission import STORE_MEMBER_LIMIT

        specs = _effective(propose(given, StoredSet(0), types, source="").new)
        members = sorted(specs.servers)[:STORE_MEMBER_LIMIT]
        return Subject(specs, dict.fromkeys(members, True), cli.clock.wall())

    async def live() -> Subject:
        async with connected(cli) as connection:
            cluster, members, events = await asyncio.gather(
                read_cluster_state(connection), connection.store.members(), read_events(connection)
            )
        proposal = propose(given, cluster.stored, types, source="", force=True)
        return Subject(
            specs=_effective(proposal.new),
            members={member.server: member.reachable for member in members},
            wall=cluster.wall,
            records=cluster.records,
            history=history_of(events, cluster.records),
            has_new_specs=bool(proposal.changes),
        )

    return asyncio.run(live())


def _effective(found: SpecSet) -> Specs:
    specs = specs_of(found, 1)
    if specs is None:
        raise Failure(
            "no specs have been applied yet", ExitCode.USAGE, "specify the spec files with -f PATH"
        )
    return specs
