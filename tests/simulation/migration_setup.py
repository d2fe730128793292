"""Setup that `test_migration.py` shares with other tests."""

from dataclasses import replace

from reconciler.decide.records import OperationKind
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.scenarios import all_up, ask, expect, runs_on
from tests.support.simulator.variants import PLAIN

LIVE = replace(PLAIN, live=True)


async def a_copy_that_nobody_hears_of(cluster: SimCluster) -> None:
    """It has arrived on n3, but n1 does not know, goes on, and is stopped as usual."""
    cluster.world.unheard_copies = True
    await a_planned_move(cluster)


async def a_planned_move(cluster: SimCluster) -> None:
    await all_up(cluster)
    await ask(cluster, OperationKind.MOVE, "group/a", "n3")
    expect(runs_on(cluster, "n3"), "a on n3")
