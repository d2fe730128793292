"""Describes the input of a forecast: a cluster, its history, and the faults to try."""

import ipaddress
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from statistics import median

from clusterctl.client.failure import UsageError
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import EventRecord
from reconciler.decide.snapshot import Specs
from specs.errors import suggestion

START, STOP, FENCE = "group_online", "group_stopped", "fence_confirmed"
History = Mapping[tuple[str, str], float]
"""Typical seconds by (START or STOP, group) and (FENCE, server)."""


@dataclass(frozen=True)
class Faults:
    """The faults to simulate, all at once. `cuts` are (server, network or other heartbeat path)."""

    killed: frozenset[str] = frozenset()
    cuts: frozenset[tuple[str, str]] = frozenset()
    unfenceable: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Subject:
    """The cluster to simulate, as it is before the faults.

    It has no `records` if it exists only as spec files. `members` maps each member of the store to
    whether it is running.
    """

    specs: Specs
    members: Mapping[str, bool]
    wall: float
    records: StoredRecords | None = None
    history: History = field(default_factory=dict)
    has_new_specs: bool = True


def parse_faults(
    specs: Specs, kill: Iterable[str], cut: Iterable[str], no_fence: Iterable[str]
) -> Faults:
    """Parse the faults to simulate. Raises `UsageError` for a name that is not in the specs."""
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
        raise UsageError(f"there is no {what} {name!r}{suggestion(name, known)}")
    return name


def network_of(specs: Specs, address: str) -> str:
    """Return the name of the cluster network that contains this IP address.

    Return "" if no network does, or if `address` is a host name.
    """
    try:
        parsed = ipaddress.ip_address(address)
    except ValueError:
        return ""
    networks = specs.cluster.spec.networks
    return next((one.name for one in networks if parsed in ipaddress.ip_network(one.cidr)), "")


def addresses_of(specs: Specs, group: str) -> list[str]:
    return [a for one in specs.resources_of(group).values() for a in one.spec.used_addresses()]


def history_of(events: Iterable[EventRecord], records: StoredRecords) -> History:
    """Return the median durations from the events.

    Where the events have expired, use the last recorded duration.
    """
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
