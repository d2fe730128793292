"""Arranges the cluster as a tree: servers, and groups with their resources in start order."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from clusterctl.views.cluster_state import ClusterState
from reconciler.loops.start_order import levels
from specs.instances import ONCE
from specs.spec_set import SpecSet


@dataclass(frozen=True)
class Node:
    """One object in the topology tree.

    Each of its facts is a word, a number or a list of words. Empty facts are not printed.
    """

    ref: str
    state: str
    facts: Mapping[str, Any]
    children: Sequence["Node"] = ()

    def to_json(self) -> dict[str, Any]:
        children = [child.to_json() for child in self.children]
        return {"object": self.ref, "state": self.state, **self.facts, "children": children}


def topology(name: str, cluster: ClusterState, specs: SpecSet) -> Node:
    """Return the cluster's topology as a tree.

    Each monitor is a child of the object it recovers.
    """
    monitors = defaultdict(list)
    for monitor, found in specs.monitors.items():
        view, target = cluster.monitor(monitor), found.spec.target
        node = Node(f"monitor/{monitor}", view.state, {"type": found.spec.type, "on": view.on})
        monitors[target if target.startswith(("group/", "resource/")) else ""].append(node)
    groups = [_group(group, cluster, specs, monitors) for group in specs.groups]
    networks = specs.cluster.spec.networks if specs.cluster else ()
    facts = {"networks": [f"{network.name}={network.cidr}" for network in networks]}
    return Node(f"cluster/{name}", "", facts, [*_servers(cluster, specs), *groups, *monitors[""]])


def _servers(cluster: ClusterState, specs: SpecSet) -> Iterator[Node]:
    for name, server in specs.servers.items():
        view = cluster.server(name)
        facts = {
            "addresses": list(server.spec.addresses.values()),
            "in": [group for group, one in specs.server_groups.items() if name in one.spec.servers],
            "fencing": view.fencing_levels,
            "runs": view.groups,
        }
        yield Node(f"server/{name}", view.state, facts)


def _group(
    name: str, cluster: ClusterState, specs: SpecSet, monitors: Mapping[str, list[Node]]
) -> Node:
    view, children = cluster.group(name), []
    states = {resource.name: resource.state for resource in view.resources}
    resources = {one.metadata.name: one for one in specs.resources_of(name)}
    for step, together in enumerate(levels(resources), 1):
        for resource in together:
            spec, ref = specs.resources[resource].spec, f"resource/{resource}"
            mirror = cluster.records.mirrors.get(resource)
            about = {
                **({"step": step} if spec.runs == ONCE else {"runs": spec.runs}),
                "type": spec.type,
                "addresses": spec.used_addresses(),
                "needs": spec.depends_on or (),
                "copies": mirror.servers if mirror else (),
            }
            children.append(Node(ref, states.get(resource, "unknown"), about, monitors[ref]))
    facts: dict[str, Any] = {"on": view.owner, "servers": specs.eligible_servers(name)}
    for relation, _, other in specs.groups[name].spec.others():
        facts.setdefault(relation, []).append(other.group)
    return Node(f"group/{name}", view.phase, facts, children + monitors[f"group/{name}"])
