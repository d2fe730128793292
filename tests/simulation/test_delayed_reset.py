"""A server waits before it resets itself. The cause or the permission can end in that time."""

import pytest

from reconciler.decide.records import OperationKind
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.cluster_stop import start, stop
from tests.support.simulator.monitors import happened
from tests.support.simulator.play import never, play, until
from tests.support.simulator.resource_recovery import boots, configure, start_without
from tests.support.simulator.scenarios import all_up, ask, runs_on

ANNOUNCEMENTS = {"reset-server": "machine_reset", "power-off-server": "machine_powers_off"}


async def announce(cluster: SimCluster, action: str, write_s: float = 0.0) -> None:
    """Let a move's stop fail on n1, whose status writes take `write_s`."""
    await all_up(cluster)
    await configure(cluster, "a-1", onStopFailure={"finalAction": action})
    statuses = cluster.keys.group_status("n1", "a"), cluster.keys.server_status("n1")
    cluster.world.slow_keys |= dict.fromkeys(statuses, write_s)
    cluster.world.hosts["n1"].failing_stops = True
    cluster.operate(OperationKind.MOVE, "group/a", "n3")
    await until(cluster, lambda: happened(cluster, ANNOUNCEMENTS[action]) > 0, "n1 announces it")


async def all_stay_up(cluster: SimCluster, for_s: float) -> None:
    def went_down() -> bool:
        return boots(cluster) != [1, 1, 1] or not cluster.world.hosts["n1"].powered

    await never(cluster, went_down, "a server goes down", for_s)


def check(story) -> None:
    outcome = play(1, story, 3)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])


@pytest.mark.parametrize("action", ANNOUNCEMENTS)
def test_a_server_keeps_running_if_the_retried_stop_succeeds(action) -> None:
    async def story(cluster: SimCluster) -> None:
        await announce(cluster, action)
        cluster.world.hosts["n1"].failing_stops = False
        await until(cluster, lambda: runs_on(cluster, "n3"), "a moves")
        await all_stay_up(cluster, 10.0)
        assert happened(cluster, "machine_reset_cancelled") == 1

    check(story)


@pytest.mark.parametrize("action", ANNOUNCEMENTS)
def test_a_slow_store_does_not_spare_a_server_whose_stop_keeps_failing(action) -> None:
    async def story(cluster: SimCluster) -> None:
        await announce(cluster, action, write_s=0.95)
        cluster.world.store_stall_until = cluster.loop.now + 2.5
        host = cluster.world.hosts["n1"]
        await until(cluster, lambda: not host.powered or host.boot > 1, "n1 goes down", 3.0)
        assert happened(cluster, "machine_reset_cancelled") == 0

    check(story)


def test_cluster_stop_withdraws_a_reboot_that_is_evacuating_its_server() -> None:
    async def story(cluster: SimCluster) -> None:
        await all_up(cluster)
        await ask(cluster, OperationKind.MOVE, "group/b", "n1")
        reboot = {"failovers": 0, "finalAction": "reboot-server"}
        await configure(cluster, "a-1", onStartFailure=reboot)
        cluster.world.hosts["n1"].slow_drivers_s = 2.0
        await start_without(cluster, "a-1")
        drain = ("operation_started", "kind=drain")
        await until(cluster, lambda: happened(cluster, *drain) > 0, "the evacuation begins")
        await stop(cluster)
        await all_stay_up(cluster, 30.0)
        assert happened(cluster, "machine_action_suppressed", "the cluster is stopped") > 0
        start(cluster)
        await until(cluster, lambda: runs_on(cluster, "n1", "b"), "b is back on the undrained n1")

    check(story)
