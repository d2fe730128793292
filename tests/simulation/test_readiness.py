"""What servers lack, on the real loops in virtual time: a preference, and nothing else."""

import pytest

from reconciler.decide.records.readiness import ServerReadiness
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import Story, never, play, until
from tests.support.simulator.scenarios import all_up, converged, expect, ownership, runs_on


def reports_lacks(cluster: SimCluster, *servers: str) -> bool:
    items = [cluster.world.state.get(cluster.keys.server_readiness(each)) for each in servers]
    return all(item is not None and ServerReadiness.from_bytes(item.value).lacks for item in items)


async def removed_on_the_next_server(cluster: SimCluster) -> None:
    """A program goes from n2, then n1 dies: its group never tries n2."""
    cluster.checks_readiness = True
    await all_up(cluster)
    cluster.world.hosts["n2"].failing_starts = True
    await until(cluster, lambda: reports_lacks(cluster, "n2"), "n2 reports it", 60.0)
    cluster.set_power("n1", False, "story")
    await until(cluster, lambda: runs_on(cluster, "n3"), "the group runs on n3")
    expect(ownership(cluster).epoch == 2, "it went there at once")
    cluster.world.hosts["n2"].failing_starts = False
    cluster.set_power("n1", True, "story")
    await until(cluster, lambda: converged(cluster), "all runs again")


async def removed_everywhere(cluster: SimCluster) -> None:
    """What runs goes on, and nothing moves."""
    cluster.checks_readiness = True
    await all_up(cluster)
    for host in cluster.world.hosts.values():
        host.failing_starts = True
    await until(cluster, lambda: reports_lacks(cluster, *cluster.names), "all report it", 60.0)
    moved = lambda: ownership(cluster).epoch != 1 or not runs_on(cluster, "n1")  # noqa: E731
    await never(cluster, moved, "a group moves for it", for_s=60.0)
    for host in cluster.world.hosts.values():
        host.failing_starts = False


@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.parametrize("story", [removed_on_the_next_server, removed_everywhere])
def test_story(story: Story, seed: int) -> None:
    outcome = play(seed, story)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])
