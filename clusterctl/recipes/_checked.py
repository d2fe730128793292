"""Validates a recipe as `apply` would, against a dummy cluster, so that no real one is needed."""

import ipaddress
import json
from itertools import islice
from typing import TYPE_CHECKING, Any

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.recipes._recipe import Basics
from specs.document import API_VERSION
from specs.errors import SpecErrors
from specs.loading.load import load
from specs.loading.sources import Source
from specs.rules.check import check, errors_of
from specs.rules.written_rules import check_written

if TYPE_CHECKING:
    from specs.loading.load import TypeCatalogue

_ANY_NETWORK = "10.0.0.0/16"
_ANY_SERVERS = ("n1", "n2", "n3")


def check_recipe(text: str, basics: Basics, types: "TypeCatalogue") -> None:
    """Validate the generated specs, and raise `Failure` (exit 2) with all errors that are found."""
    try:
        given = load([Source("recipe", text.encode())], types)
        mirrors = filter(None, (one.spec.mirror() for one in given.resources.values()))
        named = [network for mirror in mirrors for network in mirror.networks]
        around = load([Source("cluster", _cluster(basics, named).encode())], types)
        whole = around.merged(given)
        written = {str(ref) for ref in given.objects}
        problems = errors_of([*check_written(whole, written), *check(whole)])
    except SpecErrors as error:
        problems = list(error.problems)
    if problems:
        first: dict[str, str] = {}  # a second rule often says the same of a value
        for problem in problems:
            first.setdefault(problem.path, f"{problem.path}: {problem.message}")
        raise Failure("\n".join(first.values()), ExitCode.USAGE, "clusterctl create --help")


def _cluster(basics: Basics, named: list[str]) -> str:
    """Return the specs of a dummy cluster with the recipe's address, servers and networks."""
    network = ipaddress.ip_interface(basics.address or _ANY_NETWORK).network
    widest = 16 if network.version == 4 else 48
    if network.prefixlen > widest:
        network = network.supernet(new_prefix=widest)
    names = basics.servers or _ANY_SERVERS
    free = (str(host) for host in network.hosts() if str(host) != basics.host)
    networks = [{"name": "any", "cidr": str(network), "heartbeat": True}]
    others = {name: f"fdff:ffff:{number}::" for number, name in enumerate(named) if name != "any"}
    networks += [{"name": name, "cidr": f"{prefix}/64"} for name, prefix in others.items()]
    objects: list[tuple[str, str, dict[str, Any]]] = [("Cluster", "any", {"networks": networks})]
    for number, (name, host) in enumerate(zip(names, islice(free, len(names)), strict=True), 1):
        addresses = {other: f"{prefix}{number}" for other, prefix in others.items()}
        objects.append(("Server", name, {"addresses": {"any": host, **addresses}}))
    return json.dumps(
        [
            {"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": name}, "spec": spec}
            for kind, name, spec in objects
        ]
    )
