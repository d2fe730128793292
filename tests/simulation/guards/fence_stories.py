"""Stories of fence devices that take minutes, as those of clouds do. They hold with every guard in
place, and not without theirs (`table.py`)."""

import asyncio

from reconciler.decide.records import FenceIntent, OperationKind
from tests.simulation.guards.stories import happened, leader, others
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.devices import MINUTES_S
from tests.support.simulator.play import until
from tests.support.simulator.scenarios import all_up, expect, isolate, ownership, runs_on
from tests.support.simulator.variants import Variant

CLOUD = Variant(fence_s=60.0)
"""Devices may take a minute."""


def slot(cluster: SimCluster) -> FenceIntent | None:
    """The fence in progress."""
    item = cluster.world.state.get(cluster.keys.fence_slot)
    found = FenceIntent.from_bytes(item.value) if item else None
    return None if found is None or found.closed else found


def moved(cluster: SimCluster) -> bool:
    owner = ownership(cluster).owner
    return owner not in (None, "n1") and runs_on(cluster, str(owner))


async def device_that_takes_its_time(cluster: SimCluster) -> None:
    """n1 is cut off, and its device needs half a minute to switch it off: that is waited for."""
    await all_up(cluster)
    cluster.world.hosts["n1"].bmc = "minutes"
    isolate(cluster, "n1")
    await until(cluster, lambda: moved(cluster), "a elsewhere", within_s=MINUTES_S + 10.0)
    expect(not happened(cluster, "fence_requested attempt=2"), "the first attempt works")


async def executor_that_dies_during_a_long_fence(cluster: SimCluster) -> None:
    """The others need not wait for the end of its minute: its session ends before."""
    await all_up(cluster)
    cluster.world.hosts["n1"].bmc = "dead"
    isolate(cluster, "n1")
    await until(cluster, lambda: slot(cluster) is not None, "a fence is in progress")
    found = slot(cluster)
    executor = found.executor if found else ""
    expect(executor not in ("", "n1"), "somebody else fences n1")
    cluster.world.hosts["n1"].bmc = "ok"
    cluster.set_power(executor, False)
    await until(cluster, lambda: moved(cluster), "a elsewhere", within_s=30.0)


async def executor_that_hangs_before_its_command(cluster: SimCluster) -> None:
    """Its device is slow to answer. Meanwhile its session ends, and the others go on without it: it
    sends nothing any more, although its minute is not over."""
    await all_up(cluster)
    cluster.world.hosts["n1"].bmc = "drowsy"
    isolate(cluster, "n1")
    await until(cluster, lambda: slot(cluster) is not None, "a fence is in progress")
    found = slot(cluster)
    executor = found.executor if found else ""
    cluster.hang_agent(executor)
    cluster.world.hosts["n1"].bmc = "ok"
    await until(cluster, lambda: moved(cluster), "a elsewhere", within_s=25.0)
    await asyncio.sleep(MINUTES_S)
    cluster.unhang_agent(executor)
    await asyncio.sleep(5.0)


async def well_again_behind_a_dead_device(cluster: SimCluster) -> None:
    """n1 stood still for a moment. Its device does not answer, which takes a minute to find out: n1
    serves again long before."""
    await all_up(cluster)
    victim = others(cluster, leader(cluster))[0]
    cluster.world.hosts[victim].bmc = "dead"
    cluster.freeze(victim)
    await until(cluster, lambda: slot(cluster) is not None, "a fence is in progress")
    cluster.unfreeze(victim)
    await until(cluster, lambda: slot(cluster) is None, "its fence is called off", within_s=5.0)


async def third_server_dies_before_a_late_claim(cluster: SimCluster) -> None:
    """The executor learns late of an operator's request. By then the store needs the victim."""
    await all_up(cluster)
    victim = leader(cluster)
    executor, _ = others(cluster, victim)
    cluster.world.lag[executor] = 4.0
    await _lose_third_server_during_fence(cluster, victim)


async def third_server_dies_before_a_slow_command(cluster: SimCluster) -> None:
    """The device is slow to answer. By the time that it does, the store needs the victim."""
    await all_up(cluster)
    victim = leader(cluster)
    cluster.world.hosts[victim].bmc = "drowsy"
    await _lose_third_server_during_fence(cluster, victim)


async def _lose_third_server_during_fence(cluster: SimCluster, victim: str) -> None:
    cluster.operate(OperationKind.FENCE, f"server/{victim}")
    await until(cluster, lambda: slot(cluster) is not None, "a fence is in progress")
    await asyncio.sleep(1.0)
    found = slot(cluster)
    (third,) = others(cluster, victim, found.executor if found else "")
    cluster.world.lag.clear()
    cluster.world.hosts[third].bmc = "dead"  # so that nobody powers it on
    cluster.set_power(third, False)
    await asyncio.sleep(MINUTES_S + 5.0)
    expect(not happened(cluster, f"power_command server={victim}"), "the store is kept")
    expect(happened(cluster, "would lose the store's quorum"), "the reason is reported")
