"""A resource's own retries and final actions, on the real loops in virtual time."""

import asyncio
from dataclasses import replace

import pytest

from reconciler.decide.records import OperationKind, Phase, Wanted
from specs.group import FailoverSpec
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.monitors import happened
from tests.support.simulator.play import Story, never, play, until
from tests.support.simulator.resource_recovery import boots, configure, start_without
from tests.support.simulator.scenarios import all_up, ask, blocked, isolate, ownership, runs_on
from tests.support.simulator.variants import Variant


def failed_starts(cluster: SimCluster, name: str) -> int:
    return happened(cluster, "resource_start_failed", f"resource={name}")


async def is_stuck_on_n1(cluster: SimCluster) -> None:
    cluster.world.hosts["n1"].failing_stops = True
    cluster.operate(OperationKind.MOVE, "group/a", "n3")
    await until(cluster, lambda: happened(cluster, "group_stop_failed") > 0, "the stop fails")


async def stays_on_n1(cluster: SimCluster, for_s: float) -> None:
    await never(cluster, lambda: ownership(cluster).epoch > 1, "a starts elsewhere", for_s)


async def retries_and_failovers_end_in_a_stop(cluster: SimCluster) -> None:
    own = {"retries": 2, "failovers": 1, "finalAction": "stop-group"}
    await configure(cluster, "a-1", onStartFailure=own)
    assert not happened(cluster, "resource_stopped"), "the settings restart nothing"
    await start_without(cluster, "a-1")
    await until(cluster, lambda: ownership(cluster).wanted is Wanted.OFFLINE, "a is stopped")
    await asyncio.sleep(10.0)
    assert (failed_starts(cluster, "a-1"), ownership(cluster).previous_owner) == (6, "n2")
    cluster.world.cannot_start.clear()
    await ask(cluster, OperationKind.START, "group/a")
    assert cluster.is_converged()


async def other_resources_keep_the_settings_of_the_group(cluster: SimCluster) -> None:
    own = {"retries": 2, "failovers": 0, "finalAction": "stop-group"}
    await configure(cluster, "a-1", onStartFailure=own)
    await start_without(cluster, "a-0")
    await until(cluster, lambda: ownership(cluster).epoch >= 4, "a fails over twice")
    assert failed_starts(cluster, "a-0") <= 3
    assert ownership(cluster).wanted is Wanted.ONLINE


async def group_does_not_run_without_the_resource(cluster: SimCluster) -> None:
    """After failing on each server, a group otherwise runs as much as it can."""
    await configure(cluster, "a-0", onStartFailure={"failovers": 4, "finalAction": "stop-group"})
    await start_without(cluster, "a-0")
    await until(cluster, lambda: ownership(cluster).wanted is Wanted.OFFLINE, "a is stopped")
    assert failed_starts(cluster, "a-0") == 5


async def failed_start_reboots_one_server(cluster: SimCluster) -> None:
    own = {"failovers": 0, "finalAction": "reboot-server"}
    await configure(cluster, "a-1", onStartFailure=own)
    await start_without(cluster, "a-1")
    await asyncio.sleep(60.0)
    assert boots(cluster) == [2, 1, 1]
    assert failed_starts(cluster, "a-1") > 3


async def retries_that_outlast_the_window_reboot_no_more(cluster: SimCluster) -> None:
    group = cluster.specs.groups["a"]
    brief = group.spec.model_copy(update={"failover": FailoverSpec(window=5.0)})
    groups = {**cluster.specs.groups, "a": group.model_copy(update={"spec": brief})}
    cluster.specs = replace(cluster.specs, groups=groups)
    await failed_start_reboots_one_server(cluster)


async def own_restarts_replace_those_of_the_group(cluster: SimCluster) -> None:
    await configure(cluster, "a-1", restarts={"max": 5})
    for _ in range(7):  # the first repair is no restart
        await until(cluster, lambda: runs_on(cluster, "n1"), "a runs on n1")
        await asyncio.sleep(0.3)
        cluster.world.stop_resource("n1", "a-1", "crash")
    await until(cluster, lambda: runs_on(cluster, "n2"), "a fails over")


async def block_spares_the_server_and_keeps_the_group(cluster: SimCluster) -> None:
    await configure(cluster, "a-1", onStopFailure={"retries": 2, "finalAction": "block"})
    await is_stuck_on_n1(cluster)
    assert happened(cluster, "resource_stop_failed") == 3
    for _ in range(3):
        await stays_on_n1(cluster, 10.0)
        cluster.crash_agent("n1")
    await stays_on_n1(cluster, 20.0)
    assert (blocked(cluster), boots(cluster)) == (True, [1, 1, 1])
    cluster.world.hosts["n1"].failing_stops = False
    await until(cluster, lambda: runs_on(cluster, "n3"), "a moves", 200.0)
    assert ownership(cluster).proof == "released"


async def block_ends_when_the_spec_changes(cluster: SimCluster) -> None:
    await configure(cluster, "a-1", onStopFailure={"finalAction": "block"})
    await is_stuck_on_n1(cluster)
    await configure(cluster, "a-1", onStopFailure=None)
    await until(cluster, lambda: runs_on(cluster, "n3"), "a moves")
    assert happened(cluster, "machine_reset") == 1


async def block_does_not_hold_for_an_isolated_server(cluster: SimCluster) -> None:
    await configure(cluster, "a-1", onStopFailure={"finalAction": "block"})
    await is_stuck_on_n1(cluster)
    cluster.world.hosts["n1"].bmc = "dead"
    isolate(cluster, "n1")
    await until(cluster, lambda: not cluster.world.hosts["n1"].active, "nothing runs on n1")


async def power_off_is_no_proof(cluster: SimCluster) -> None:
    await configure(cluster, "a-1", onStopFailure={"finalAction": "power-off-server"})
    host = cluster.world.hosts["n1"]
    host.bmc = "dead"
    await is_stuck_on_n1(cluster)
    await until(cluster, lambda: not host.powered, "n1 is off")
    await stays_on_n1(cluster, 20.0)
    assert not host.powered
    host.bmc = "ok"
    await until(cluster, lambda: runs_on(cluster, "n3"), "a moves", 120.0)
    assert ownership(cluster).proof == "fenced"


@pytest.mark.parametrize(
    "story",
    [
        retries_and_failovers_end_in_a_stop,
        other_resources_keep_the_settings_of_the_group,
        group_does_not_run_without_the_resource,
        failed_start_reboots_one_server,
        retries_that_outlast_the_window_reboot_no_more,
        own_restarts_replace_those_of_the_group,
        block_spares_the_server_and_keeps_the_group,
        block_ends_when_the_spec_changes,
        block_does_not_hold_for_an_isolated_server,
        power_off_is_no_proof,
    ],
)
def test_story(story: Story) -> None:
    async def told(cluster: SimCluster) -> None:
        await all_up(cluster)
        await story(cluster)

    outcome = play(1, told, variant=Variant())
    assert outcome.violation is None, "\n".join(outcome.trace[-40:])


def test_a_pair_that_cannot_fence_resets_instead_of_powering_off() -> None:
    """The other server would lose the store until a person comes."""

    async def told(cluster: SimCluster) -> None:
        await all_up(cluster)
        await asyncio.sleep(20.0)  # the spare member is filled
        await configure(cluster, "a-1", onStopFailure={"finalAction": "power-off-server"})
        cluster.world.hosts["n1"].failing_stops = True
        cluster.operate(OperationKind.MOVE, "group/a", "n2")
        await until(cluster, lambda: runs_on(cluster, "n2"), "a moves")
        assert boots(cluster) == [2, 1]

    outcome = play(1, told, 2, Variant(tolerance_s=4.0, undrilled=True))
    assert outcome.violation is None, "\n".join(outcome.trace[-40:])


def test_a_failed_stop_is_forgotten_once_the_group_may_run_again() -> None:
    """The store returns during the stop. The next planned stop must not reset the server."""

    async def told(cluster: SimCluster) -> None:
        await all_up(cluster)
        world, host = cluster.world, cluster.world.hosts["n1"]
        host.hung_drivers = host.failing_stops = True
        world.store_stall_until = cluster.loop.now + 60.0
        runner = cluster.agents["n1"].runners["a"]
        await until(cluster, lambda: runner.phase is Phase.STOPPING, "the stop begins")
        world.store_stall_until = 0.0
        await asyncio.sleep(1.0)
        host.hung_drivers = False
        await until(cluster, lambda: happened(cluster, "group_stop_failed") > 0, "it fails")
        host.failing_stops = False
        await asyncio.sleep(5.0)
        assert (runs_on(cluster, "n1"), blocked(cluster)) == (True, False)
        await ask(cluster, OperationKind.MOVE, "group/a", "n3")
        assert (runs_on(cluster, "n3"), boots(cluster)) == (True, [1, 1, 1])

    outcome = play(1, told, variant=Variant(stop=("a",)))
    assert outcome.violation is None, "\n".join(outcome.trace[-40:])
