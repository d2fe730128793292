"""A hundred servers on the real loops. Heartbeats are the simulator's model, in which all hear all;
`tests/reconciler/pulse/test_neighbours.py` shows that pulses with neighbours come to the same."""

from unittest.mock import patch

import pytest

from reconciler.pulse.ring import nearest
from tests.support.decide.neighbours_setup import with_neighbours
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import play, until
from tests.support.simulator.scenarios import all_up, expect, isolate

NEIGHBOURS = 2


async def _loses_a_neighbourhood(cluster: SimCluster) -> None:
    cluster.specs = with_neighbours(cluster.specs, NEIGHBOURS)
    await all_up(cluster)
    for name in sorted(
        {"n1", cluster.coordinator() or "n1", *nearest("n1", cluster.names, NEIGHBOURS)}
    ):
        cluster.set_power(name, False)
    with patch.object(cluster.world, "changed"):  # once for all its links
        isolate(cluster, "n2")
    cluster.world.changed()

    def has_moved() -> bool:
        return cluster.is_converged() and not {"n1", "n2"} & set(map(cluster.owner, "ab"))

    await until(cluster, has_moved, "both groups elsewhere", within_s=10.0)
    tested = [len(agent.tests.results) for agent in cluster.agents.values()]
    expect(max(tested) == NEIGHBOURS + 1, "each server tests its own and its neighbours' devices")


@pytest.mark.long
@pytest.mark.timeout(450)
@pytest.mark.parametrize("servers", [11, 100])
def test_groups_outlive_the_coordinator_a_neighbourhood_and_a_cut(
    servers: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tests.support.simulator.play.LONGEST_CPU_S", 4.0 * servers)
    assert play(1, _loses_a_neighbourhood, servers).violation is None
