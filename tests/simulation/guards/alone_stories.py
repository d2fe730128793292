"""Stories about a server that is alone: what it runs stands still until the store confirms it, so a
BMC that lies about it makes no two owners that serve. See `stories`."""

import asyncio
from dataclasses import replace

from reconciler.decide.records import OperationKind
from tests.simulation.guards.clockwork_stories import deaf_to_all
from tests.simulation.guards.stories import HEARTBEATS, cut_between, happened, others
from tests.support.simulator import monitors
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import never, until
from tests.support.simulator.restoring import FIRST
from tests.support.simulator.scenarios import (
    all_up,
    expect,
    isolate,
    ownership,
    rejoin,
    runs_on,
)
from tests.support.simulator.variants import Variant

DECEIVED = Variant(deceives=True)


def is_still(cluster: SimCluster, server: str = "n1", resource: str = "a-0") -> bool:
    running = cluster.world.hosts[server].active.get(resource)
    return running is not None and running.still


def expect_no_restart(cluster: SimCluster, before: int) -> None:
    """Since this line of the trace."""
    lines = [line for line in cluster.world.trace[before:] if " down " in line or " up " in line]
    expect(not lines, f"nothing ends or starts: {lines[:3]}")


async def isolated_behind_a_lying_bmc(cluster: SimCluster) -> None:
    """Nobody hears or reaches n1, its BMC takes the command, reads off and does nothing: the group
    is taken over while it stands still on n1, and is killed there, not thawed, when n1 is back."""
    await all_up(cluster)
    cluster.world.hosts["n1"].bmc = "lies"
    isolate(cluster, "n1")
    await until(cluster, lambda: runs_on(cluster, "n2"), "a on n2", within_s=5.0)
    await until(cluster, lambda: is_still(cluster), "it stands still on n1", within_s=1.0)
    await asyncio.sleep(1.0)
    rejoin(cluster, "n1")
    cluster.world.hosts["n1"].bmc = "ok"
    await until(cluster, cluster.is_converged, "all runs")


async def unheard_behind_a_lying_bmc(cluster: SimCluster) -> None:
    """The same, but n1 hears everybody: it must believe them that they do not hear it."""
    await all_up(cluster)
    cluster.world.hosts["n1"].bmc = "lies"
    deaf_to_all(cluster, "n1")
    await until(cluster, lambda: runs_on(cluster, "n2"), "a on n2", within_s=5.0)
    await asyncio.sleep(15.0)
    rejoin(cluster, "n1")
    cluster.world.hosts["n1"].bmc = "ok"
    await until(cluster, cluster.is_converged, "all runs")


async def reported_off_while_it_doubts_the_store(cluster: SimCluster) -> None:
    """n1 alone has seen a newer revision. It hangs too briefly for a freeze, and its BMC reads off.

    Once it resumes it hears a majority, so only its fence record can end the group there.
    """
    cluster.world.state.store_id = FIRST
    await all_up(cluster)
    host = cluster.world.hosts["n1"]
    boot = host.boot
    cluster.crash_agent("n1")
    host.disk["store"] = replace(host.disk["store"], revision=1_000_000)
    await until(cluster, lambda: happened(cluster, "store_doubted"), "n1 doubts the store")
    await never(cluster, lambda: "a-0" not in host.active, "a stop for the doubt", for_s=15.0)
    reports = sum("store_doubted" in line for line in cluster.world.trace)
    expect(reports == 1, f"the doubt is reported once, not {reports} times")
    cluster.world.answering, host.bmc = False, "says-off"
    cluster.freeze("n1")
    await until(cluster, lambda: runs_on(cluster, "n2"), "a on n2", within_s=5.0)
    cluster.unfreeze("n1")
    await until(cluster, lambda: host.boot > boot, "n1 resets itself", within_s=10.0)
    await never(cluster, lambda: host.boot > boot + 1, "a reset of the new boot", for_s=30.0)
    expect(runs_on(cluster, "n2"), "a stays on n2")


async def all_networks_are_away_for_a_moment(cluster: SimCluster) -> None:
    """A switch restarts: everybody is alone for 2 s. Nothing is restarted and nothing moves."""
    await all_up(cluster)
    monitors.watch(cluster)
    await asyncio.sleep(3.0)
    before = len(cluster.world.trace)
    for name in cluster.names:
        isolate(cluster, name)
    await until(cluster, lambda: is_still(cluster), "it stands still", within_s=1.0)
    await asyncio.sleep(1.3)
    for name in cluster.names:
        rejoin(cluster, name)
    await until(cluster, cluster.is_converged, "all go on", within_s=3.0)
    await asyncio.sleep(10.0)
    expect_no_restart(cluster, before)
    expect(monitors.steps(cluster, "restart") == 0, "no monitor took it for a fault")


async def heard_by_nobody_but_confirmed(cluster: SimCluster) -> None:
    """Heartbeats alone are cut: the store confirms all the time, and nothing stands still."""
    await all_up(cluster)
    before = len(cluster.world.trace)
    for other in others(cluster, "n1"):
        cut_between(cluster, "n1", other, HEARTBEATS)
    await never(cluster, lambda: is_still(cluster), "a freeze of what is confirmed", for_s=12.0)
    expect_no_restart(cluster, before)


async def frozen_while_its_keepers_change(cluster: SimCluster) -> None:
    """Agent and pulse die while a group stands still: the next ones neither forget nor thaw it."""
    await all_up(cluster)
    before = len(cluster.world.trace)
    for name in cluster.names:
        isolate(cluster, name)
    await until(cluster, lambda: is_still(cluster), "it stands still", within_s=1.0)
    cluster.kill_pulse("n1", 0.2)
    cluster.crash_agent("n1")
    await never(cluster, lambda: not is_still(cluster), "a thaw without a proof", for_s=2.5)
    for name in cluster.names:
        rejoin(cluster, name)
    await until(cluster, cluster.is_converged, "all go on", within_s=5.0)
    expect_no_restart(cluster, before)


async def asked_to_move_while_it_stands_still(cluster: SimCluster) -> None:
    """It goes on first, and ends in order then."""
    await all_up(cluster)
    for name in cluster.names:
        isolate(cluster, name)
    await until(cluster, lambda: is_still(cluster), "it stands still", within_s=1.0)
    cluster.operate(OperationKind.MOVE, "group/a", "n2")
    for name in cluster.names:
        rejoin(cluster, name)
    await until(cluster, lambda: runs_on(cluster, "n2"), "a on n2")
    expect(happened(cluster, "down server=n1 resource=a-0 by=driver"), "it ended in order")
    expect(ownership(cluster).proof == "released", "and was released")


async def a_link_flaps_while_the_store_is_away(cluster: SimCluster) -> None:
    """Nobody has a store, so nobody can take anything over: what runs goes on for all the time."""
    await all_up(cluster)
    cluster.world.store_stall_until = cluster.loop.now + 30.0
    await asyncio.sleep(8.0)
    before = len(cluster.world.trace)
    isolate(cluster, "n1")
    await asyncio.sleep(2.0)
    rejoin(cluster, "n1")
    await never(cluster, lambda: is_still(cluster), "a freeze that nobody could end", for_s=5.0)
    expect_no_restart(cluster, before)
