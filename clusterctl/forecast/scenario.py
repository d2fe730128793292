"""Reads what `simulate` and `rehearse` are given: a cluster, live or as files, and its faults."""

import asyncio
import ipaddress
import sys
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from statistics import median
from typing import Any, TypeVar

import click

from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.planning.rules.proposals import propose
from clusterctl.render.events import read_events
from clusterctl.views.cluster_state import read_cluster_state
from clusterctl.views.stored import StoredRecords
from reconciler.decide.effective_specs import specs_of
from reconciler.decide.records import EventRecord
from reconciler.decide.snapshot import Specs
from reconciler.spec_revisions import StoredSet
from specs.errors import suggestion
from specs.loading.load import SpecSet, load, read_sources

F = TypeVar("F", bound=Callable[..., Any])

START, STOP, FENCE = "group_online", "group_stopped", "fence_confirmed"
History = Mapping[tuple[str, str], float]
"""Typical seconds by (START or STOP, group) and (FENCE, server)."""


@dataclass(frozen=True)
class Faults:
    """What breaks, all at once. `cuts` are (server, network or other heartbeat path)."""

    killed: frozenset[str] = frozenset()
    cuts: frozenset[tuple[str, str]] = frozenset()
    unfenceable: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Subject:
    """The cluster before the faults. It has no `records` if it exists only as files.

    `members` tells of each member of the store whether it runs.
    """

    specs: Specs
    members: Mapping[str, bool]
    wall: float
    records: StoredRecords | None = None
    history: History = field(default_factory=dict)
    has_new_specs: bool = True


def scenario_options(command: F) -> F:
    for names, metavar, text in (
        (("-f", "--file", "paths"), "PATH", "Use these specs; with a Cluster, no store is asked."),
        (("--no-fence",), "SERVER", "Its fence devices fail, as when it loses all power."),
        (("--cut",), "[SERVER/]NETWORK", "A network fails, or one cable; SERVER/all: all of them."),
        (("--kill",), "SERVER", "This server dies; or all those of a server group."),
    ):
        command = click.option(*names, multiple=True, metavar=metavar, help=text)(command)
    return command


def parse_faults(
    specs: Specs, kill: Iterable[str], cut: Iterable[str], no_fence: Iterable[str]
) -> Faults:
    """Raise `click.UsageError` for a name that the specs do not have."""
    sets = {name: found.spec.servers for name, found in specs.server_groups.items()}
    sets |= {name: (name,) for name in specs.servers}
    networks = [network.name for network in specs.cluster.spec.networks]
    paths = networks + [path.name for path in specs.cluster.spec.heartbeat_paths]

    def servers(names: Iterable[str]) -> frozenset[str]:
        known = (_known("server", name.removeprefix("server/"), sets) for name in names)
        return frozenset(server for name in known for server in sets[name])

    cuts: set[tuple[str, str]] = set()
    for text in cut:
        server, _, path = text.removeprefix("network/").rpartition("/")
        if server == "server" and server not in specs.servers:
            server, path = path, "all"
        if not server and path not in paths and path in specs.servers:
            server, path = path, "all"
        if server:
            server = _known("server", server.removeprefix("server/"), specs.servers)
        whole = path == "all" and path not in paths
        broken = networks if whole else [_known("network", path, paths)]
        cuts |= {(name, one) for name in ([server] if server else specs.servers) for one in broken}
    return Faults(servers(kill), frozenset(cuts), servers(no_fence))


def _known(what: str, name: str, known: Collection[str]) -> str:
    if name not in known:
        raise click.UsageError(f"there is no {what} {name!r}{suggestion(name, known)}")
    return name


def network_of(specs: Specs, address: str) -> str:
    """Return the cluster's network that has this address; "" for any other, and for a name."""
    try:
        parsed = ipaddress.ip_address(address)
    except ValueError:
        return ""
    networks = specs.cluster.spec.networks
    return next((one.name for one in networks if parsed in ipaddress.ip_network(one.cidr)), "")


def addresses_of(specs: Specs, group: str) -> list[str]:
    return [a for one in specs.resources_of(group).values() for a in one.spec.used_addresses()]


def read_subject(cli: CliContext, paths: Sequence[str]) -> Subject:
    """Return the files alone if they have a Cluster, else the live cluster with them applied."""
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
        raise Failure("no specs have been applied yet", ExitCode.USAGE, "give them with -f PATH")
    return specs


def history_of(events: Iterable[EventRecord], records: StoredRecords) -> History:
    """Return the medians of the events. Where these have expired, the last time counts."""
    last = {
        (FENCE, name): one.duration_ms for name, one in records.fences.items() if one.proves_off
    }
    for report in sorted(records.group_status.values(), key=lambda report: report.epoch):
        both = ((START, report.start_ms), (STOP, report.stop_ms))
        last |= {(what, report.group): ms for what, ms in both if ms}
    seen = defaultdict(list)
    for event in events:
        if event.name in (START, STOP, FENCE) and (took := event.fields.get("duration_ms")):
            name = event.fields.get("server" if event.name == FENCE else "group")
            seen[event.name, str(name)].append(took)
    last |= {key: median(values) for key, values in seen.items()}
    return {key: ms / 1000 for key, ms in last.items() if ms}
