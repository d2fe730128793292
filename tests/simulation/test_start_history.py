"""The cluster remembers which resources have run, because it is lenient with new ones."""

import asyncio
from collections.abc import Callable
from dataclasses import replace

import pytest

from reconciler.decide.records import GroupStatus, OperationKind
from reconciler.decide.servers.first_start import has_run
from tests.simulation.ordinary_life import add, is_active
from tests.support.simulator import cluster_stop
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.monitors import happened
from tests.support.simulator.play import never, play, until
from tests.support.simulator.scenarios import all_up, ask, ownership
from tests.support.simulator.variants import Variant

Resume = Callable[[], object]


async def group_stop(cluster: SimCluster) -> Resume:
    await ask(cluster, OperationKind.STOP, "group/a")
    return lambda: cluster.operate(OperationKind.START, "group/a", "n1")


async def whole_cluster_stop(cluster: SimCluster) -> Resume:
    await cluster_stop.stop(cluster)
    return lambda: cluster_stop.start(cluster)


async def store_outage_and_agent_restart(cluster: SimCluster) -> Resume:
    cluster.world.store_stall_until = cluster.loop.now + 60.0
    await until(cluster, lambda: happened(cluster, "group_stopped") > 0, "a stops")
    assert ownership(cluster).epoch == 1
    cluster.crash_agent("n1")
    return lambda: setattr(cluster.world, "store_stall_until", 0.0)


@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.parametrize("stop", [group_stop, whole_cluster_stop, store_outage_and_agent_restart])
def test_a_resource_that_has_run_fails_over_after_the_first_stop(stop, seed):
    """Taken for a new one, it would be retried on its server while the group is online."""

    async def told(cluster: SimCluster) -> None:
        await all_up(cluster)
        resume = await stop(cluster)
        await asyncio.sleep(3.0)
        cluster.world.cannot_start.add("a-1")
        resume()
        await until(cluster, lambda: ownership(cluster).owner not in (None, "n1"), "a fails over")
        assert sorted(ownership(cluster).proven) == ["a-0", "a-1"]

    outcome = play(seed, told, variant=Variant(stop=("a",)))
    assert outcome.violation is None, "\n".join(outcome.trace[-40:])


@pytest.mark.parametrize("stop", [group_stop, whole_cluster_stop, store_outage_and_agent_restart])
def test_a_resource_that_has_run_is_not_left_behind_after_the_first_stop(stop):
    """Only a resource that never ran may stay on a server that releases its group."""

    async def told(cluster: SimCluster) -> None:
        await all_up(cluster)
        resume = await stop(cluster)
        await asyncio.sleep(3.0)
        world = cluster.world
        world.cannot_start.add("a-1")
        resume()
        async with asyncio.timeout(60.0):
            while "a-0" not in world.hosts["n1"].active:  # noqa: ASYNC110
                await asyncio.sleep(0.001)  # `until` could miss the short start
        world.cannot_stop.add("a-1")
        await until(cluster, lambda: happened(cluster, "group_stop_failed") > 0, "the stop fails")
        assert "a-0" in world.hosts["n1"].active
        await never(cluster, lambda: bool(ownership(cluster).withheld), "a-1 is left behind", 5.0)

    outcome = play(1, told, variant=Variant(stop=("a",)))
    assert outcome.violation is None, "\n".join(outcome.trace[-40:])


@pytest.mark.parametrize(("kind", "to"), [(OperationKind.STOP, None), (OperationKind.MOVE, "n3")])
def test_the_resources_of_a_deleted_group_are_new_again(kind, to):
    async def told(cluster: SimCluster) -> None:
        await all_up(cluster)
        await ask(cluster, kind, "group/a", to)
        assert sorted(ownership(cluster).proven) == ["a-0", "a-1"]
        specs = cluster.specs
        groups = {name: group for name, group in specs.groups.items() if name != "a"}
        resources = {n: r for n, r in specs.resources.items() if r.spec.group != "a"}
        revision = specs.revision + 1
        cluster.specs = replace(specs, revision=revision, groups=groups, resources=resources)
        cluster.apply("n1")
        await until(cluster, lambda: ownership(cluster).owner is None, "a stops")
        await asyncio.sleep(3.0)
        cluster.world.cannot_start.add("a-1")
        cluster.specs = replace(specs, revision=revision + 1)
        cluster.apply("n1")
        await until(cluster, lambda: happened(cluster, "resource_start_failed") > 0, "a starts")
        assert not has_run(cluster.agents["n1"].state.snapshot(), "a", "a-1")

    outcome = play(1, told)
    assert outcome.violation is None, "\n".join(outcome.trace[-40:])


def report(cluster: SimCluster) -> GroupStatus:
    item = cluster.world.state.get(cluster.keys.group_status("n1", "a"))
    return GroupStatus.from_bytes(item.value)


def test_a_restarted_agent_repeats_the_history_in_its_first_status():
    """A server can be lost while its new agent still confirms the stop, at epoch 0."""

    async def told(cluster: SimCluster) -> None:
        await all_up(cluster)
        resume = await store_outage_and_agent_restart(cluster)
        await asyncio.sleep(3.0)  # the new agent starts without the store
        cluster.world.hosts["n1"].hung_drivers = True
        resume()
        await until(cluster, lambda: report(cluster).epoch == 0, "the new agent reports")
        assert sorted(report(cluster).proven) == ["a-0", "a-1"]

    outcome = play(1, told, variant=Variant(stop=("a",)))
    assert outcome.violation is None, "\n".join(outcome.trace[-40:])


@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.parametrize("fails_to_stop", [False, True])
def test_the_history_outlasts_a_reboot_after_which_statuses_arrive_late(fails_to_stop, seed):
    """Until the second grant, only the owner's status says what has run."""

    async def told(cluster: SimCluster) -> None:
        await all_up(cluster)
        await asyncio.sleep(1.0)
        for server in cluster.names:
            cluster.world.slow_watches[server, cluster.keys.status] = 8.0
            cluster.set_power(server, False)
        if fails_to_stop:
            cluster.world.cannot_stop.add("a-1")
        for server in cluster.names:
            cluster.set_power(server, True)
        await asyncio.sleep(30.0)
        cluster.world.cannot_stop.clear()
        await until(cluster, lambda: ownership(cluster).epoch > 1, "a is granted again", 300.0)
        assert sorted(ownership(cluster).proven) == ["a-0", "a-1"]

    outcome = play(seed, told)
    assert outcome.violation is None, "\n".join(outcome.trace[-40:])


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_restarted_agent_starts_nothing_before_it_knows_what_has_run(seed):
    async def told(cluster: SimCluster) -> None:
        await all_up(cluster)
        resume = await store_outage_and_agent_restart(cluster)
        cluster.world.slow_watches["n1", cluster.keys.status] = 8.0
        cluster.world.cannot_start.add("a-1")
        resume()
        await never(cluster, lambda: "a-0" in cluster.world.hosts["n1"].active, "a starts", 7.0)
        assert not cluster.agents["n1"].state.cache.status_synced.is_set()
        await until(cluster, lambda: happened(cluster, "resource_start_failed") > 0, "a starts")
        assert ownership(cluster).epoch == 1
        await until(cluster, lambda: ownership(cluster).owner not in (None, "n1"), "a fails over")

    outcome = play(seed, told, variant=Variant(stop=("a",)))
    assert outcome.violation is None, "\n".join(outcome.trace[-40:])


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_rebooted_owner_leaves_nothing_behind_before_it_knows_what_has_run(seed):
    async def told(cluster: SimCluster) -> None:
        await all_up(cluster)
        await ask(cluster, OperationKind.MOVE, "group/a", "n3")
        add(cluster, "a-added", "a")
        await until(cluster, lambda: is_active(cluster, "a-added"), "the added resource runs")
        await asyncio.sleep(1.0)
        cluster.world.slow_watches["n3", cluster.keys.status] = 8.0
        cluster.world.cannot_stop.add("a-added")
        for is_on in (False, True):
            for server in cluster.names:
                cluster.set_power(server, is_on)
        await never(cluster, lambda: bool(ownership(cluster).withheld), "it is left behind", 30.0)
        assert happened(cluster, "resource_stop_failed") > 0

    outcome = play(seed, told)
    assert outcome.violation is None, "\n".join(outcome.trace[-40:])
