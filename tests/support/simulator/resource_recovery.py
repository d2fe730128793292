"""Steps of the stories about a resource's own retries and final actions."""

import asyncio
from dataclasses import replace
from typing import Any

from reconciler.decide.records import OperationKind
from specs.resource import ResourceSpec
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.scenarios import ask


async def configure(cluster: SimCluster, name: str, **fields: Any) -> None:
    """Apply recovery settings, written as in YAML, to a resource."""
    given, old = ResourceSpec(group="a", type="any", **fields), cluster.specs.resources[name]
    changes = {one: getattr(given, one) for one in given.model_fields_set - {"group", "type"}}
    new = old.model_copy(update={"spec": old.spec.model_copy(update=changes)})
    resources = {**cluster.specs.resources, name: new}
    cluster.specs = replace(cluster.specs, revision=cluster.specs.revision + 1, resources=resources)
    cluster.apply("n1")
    await asyncio.sleep(2.0)


async def start_without(cluster: SimCluster, name: str) -> None:
    await ask(cluster, OperationKind.STOP, "group/a")
    cluster.world.cannot_start.add(name)
    await ask(cluster, OperationKind.START, "group/a", "n1")


def boots(cluster: SimCluster) -> list[int]:
    return [host.boot for host in cluster.world.hosts.values()]
