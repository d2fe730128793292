"""Checks a set of specs that may lack its Cluster or Servers, such as the files of one service.

Missing Servers are simulated twice, as a small cluster and as a larger cluster. Only problems that
occur in both are reported, so the rules need no special case for missing objects.
"""

import ipaddress
from collections.abc import Iterator, Sequence

from specs.cluster import Cluster
from specs.document import Document, Metadata
from specs.errors import SpecProblem
from specs.group import Group
from specs.loading.yaml_text import Positions
from specs.monitor import Monitor
from specs.notifier import Notifier
from specs.resource import Resource
from specs.rules.check import check
from specs.server import Server, ServerSpec, WatchdogSpec
from specs.server_group import ServerGroup
from specs.spec_set import LoadedObject, ObjectRef, SpecSet

_MADE_UP = "(made up)"


def check_partial(specs: SpecSet) -> list[SpecProblem]:
    """Return the problems that the specs would have in any cluster that they are applied to."""
    found = check(specs) if specs.servers else _with_any_servers(specs)
    if any(ref.kind == "Cluster" for ref in specs.objects):
        return found
    return [*(problem for problem in found if problem.code != "E0204"), *_reserved(specs)]


def _reserved(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield problems for network and broadcast addresses, which no machine can have.

    Each address's own prefix length is used to determine its network.
    """
    for name, resource in specs.resources.items():
        written = str(getattr(resource.spec, "address", ""))
        if written.partition("/")[0] not in resource.spec.addresses():
            continue
        address = ipaddress.ip_interface(written)
        network = address.network
        ends = {network.network_address: "network", network.broadcast_address: "broadcast"}
        if network.version == 4 and network.prefixlen <= 30 and address.ip in ends:
            message = f"{address.ip} is the {ends[address.ip]} address of {network}"
            item = specs.objects[ObjectRef("Resource", name)]
            yield item.problem(("spec", "address"), message, "E0304")


def unchecked(specs: SpecSet) -> Iterator[str]:
    """Yield the checks that `check_partial` cannot make for this set."""
    if not specs.servers:
        yield "references to servers (no Server was given)"
    if not any(ref.kind == "Cluster" for ref in specs.objects):
        yield "networks of addresses (no Cluster was given)"


def references(model: Document) -> list[ObjectRef]:
    """Return sorted references to all objects that `model` refers to."""
    named: dict[str, list[str]] = {"Server": [], "ServerGroup": [], "Group": [], "Resource": []}
    if isinstance(model, Group | ServerGroup | Monitor):
        named["Server"] += model.spec.servers or ()
    if isinstance(model, Group):
        named["ServerGroup"] += model.spec.server_groups or ()
        named["Group"] += [other.group for _, _, other in model.spec.others()]
    if isinstance(model, Resource):
        named["Group"].append(model.spec.group)
        named["Resource"] += model.spec.depends_on or ()
        named["ServerGroup"] += model.spec.mirrored_groups()
        if (mirror := model.spec.mirror()) is not None and mirror.two_servers:
            named["Server"] += [server for server, _ in mirror.devices]
    if isinstance(model, Monitor):
        named["Resource"] += [name for _, name in model.spec.resources()]
        for text in (model.spec.target, model.spec.active_with or ""):
            kind, slash, name = text.partition("/")
            if slash:
                named.setdefault(kind.capitalize(), []).append(name)
    if isinstance(model, Notifier):
        named["Group"] += [name for route in model.spec.routes for name in route.groups]
        named["Server"] += [name for route in model.spec.routes for name in route.servers]
    if isinstance(model, Cluster):
        named["Server"] += [name for path in model.spec.heartbeat_paths for name in path.devices]
    return sorted({ObjectRef(kind, name) for kind, names in named.items() for name in names})


def _with_any_servers(specs: SpecSet) -> list[SpecProblem]:
    named = {ref for item in specs.objects.values() for ref in references(item.model)}
    names = sorted(ref.name for ref in named if ref.kind == "Server")
    fewest = max(2, len(names))
    names += [f"server-{number}" for number in (1, 2, 3)]
    small, large = (_checked_with(specs, names[:count]) for count in (fewest, fewest + 1))
    places = {(p.file, p.line, p.path, p.code) for p in large}
    return [p for p in small if (p.file, p.line, p.path, p.code) in places]


def _checked_with(specs: SpecSet, names: Sequence[str]) -> list[SpecProblem]:
    networks = specs.cluster.spec.networks if specs.cluster else ()
    addresses = {network.name: "::" for network in networks}
    spec = ServerSpec.model_construct(addresses=addresses, watchdog=WatchdogSpec(timeout=1.0))
    servers = (Server.model_construct(metadata=Metadata(name=name), spec=spec) for name in names)
    made_up = SpecSet.of(
        LoadedObject(ObjectRef("Server", one.metadata.name), one, "", _MADE_UP, 0, Positions({}))
        for one in servers
    )
    return [problem for problem in check(specs.merged(made_up)) if problem.file != _MADE_UP]
