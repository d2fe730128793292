"""Stories of `fence drill`: whatever its device does, the groups stay where they are, nobody else
goes off, and the drained server runs in the end."""

import asyncio

from reconciler.decide.records import Drill, DrillStep, OperationKind, OperationPhase
from tests.simulation.guards.stories import leader
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import until
from tests.support.simulator.scenarios import all_up, expect, operation, ownership, runs_on

MINUTES_S = 1200.0


def drill(cluster: SimCluster, server: str) -> Drill:
    item = cluster.world.state.get(cluster.keys.drill(server))
    expect(item is not None, f"a drill of {server} is remembered")
    assert item is not None
    return Drill.from_bytes(item.value)


def is_over(cluster: SimCluster, number: str) -> bool:
    found = operation(cluster, number)
    return found is not None and found.phase in (OperationPhase.DONE, OperationPhase.FAILED)


def boots(cluster: SimCluster) -> dict[str, int]:
    return {name: host.boot for name, host in cluster.world.hosts.items()}


async def drain(cluster: SimCluster, server: str) -> None:
    asked = cluster.operate(OperationKind.DRAIN, f"server/{server}")
    await until(cluster, lambda: is_over(cluster, asked), f"{server} is drained")
    await until(cluster, lambda: not cluster.world.hosts[server].active, f"{server} is empty")


async def carried_out(cluster: SimCluster, server: str, bmc: str = "ok") -> Drill:
    """The drill of a drained server with such a device, once it has ended and all is calm."""
    await drain(cluster, server)
    owners = {group: ownership(cluster, group) for group in cluster.groups}
    before = boots(cluster)
    cluster.world.hosts[server].bmc = bmc
    asked = cluster.operate(OperationKind.FENCE_DRILL, f"server/{server}")
    await until(cluster, lambda: is_over(cluster, asked), "the drill ends", within_s=MINUTES_S)
    cluster.world.hosts[server].bmc = "ok"
    await asyncio.sleep(30.0)
    for group, own in owners.items():
        expect(ownership(cluster, group).epoch == own.epoch, f"{group} was left alone")
        expect(runs_on(cluster, own.owner or "", group), f"{group} runs")
    now = boots(cluster)
    others = [name for name in before if name != server and now[name] != before[name]]
    expect(not others, "nobody else went off")
    expect(cluster.world.hosts[server].powered, f"{server} is on again")
    return drill(cluster, server)


async def drilled_server_comes_back(cluster: SimCluster) -> None:
    await all_up(cluster)
    before = cluster.world.hosts["n3"].boot
    found = await carried_out(cluster, "n3")
    expect(bool(found.passed), f"it passes: {found.detail}")
    expect(cluster.world.hosts["n3"].boot == before + 1, "it went off once")


async def drilled_coordinator(cluster: SimCluster) -> None:
    """It cannot switch itself off; its successor ends what it began."""
    await all_up(cluster)
    found = await carried_out(cluster, leader(cluster))
    expect(bool(found.passed), f"it passes: {found.detail}")


async def device_that_is_away(cluster: SimCluster) -> None:
    await all_up(cluster)
    before = cluster.world.hosts["n3"].boot
    found = await carried_out(cluster, "n3", "dead")
    expect(found.passed is False and found.step is DrillStep.OFF, f"it fails: {found.detail}")
    expect(cluster.world.hosts["n3"].boot == before, "it ran on")


async def device_that_lies(cluster: SimCluster) -> None:
    """It takes the command, reads off, and the server runs on."""
    await all_up(cluster)
    found = await carried_out(cluster, "n3", "lies")
    expect(found.passed is False and found.step is DrillStep.OFF, f"it fails: {found.detail}")


async def device_that_never_confirms(cluster: SimCluster) -> None:
    """The server goes off, and no device can prove it: it is switched on again all the same."""
    await all_up(cluster)
    found = await carried_out(cluster, "n3", "says-on")
    expect(found.passed is False, f"it fails: {found.detail}")


async def device_of_another_server(cluster: SimCluster) -> None:
    """Nothing is sent to it."""
    await all_up(cluster)
    found = await carried_out(cluster, "n3", "swapped")
    expect(found.passed is False and found.step is DrillStep.OFF, f"it fails: {found.detail}")


async def coordinator_that_dies_while_the_server_is_off(cluster: SimCluster) -> None:
    """What is due stands in the store: the next one switches the server on."""
    await all_up(cluster)
    first = leader(cluster)
    victim = next(name for name in reversed(cluster.names) if name != first)
    await drain(cluster, victim)
    asked = cluster.operate(OperationKind.FENCE_DRILL, f"server/{victim}")
    await until(cluster, lambda: not cluster.world.hosts[victim].powered, f"{victim} is off")
    cluster.hang_agent(first)
    await until(cluster, lambda: is_over(cluster, asked), "the drill ends", within_s=MINUTES_S)
    cluster.unhang_agent(first)
    await until(cluster, lambda: cluster.world.hosts[victim].powered, f"{victim} is on again")


STORIES = (
    drilled_server_comes_back,
    drilled_coordinator,
    device_that_is_away,
    device_that_lies,
    device_that_never_confirms,
    device_of_another_server,
    coordinator_that_dies_while_the_server_is_off,
)
