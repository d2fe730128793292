"""A resource that failed to start and to stop on one server starts on no other without a proof."""

import asyncio

import pytest

from reconciler.decide.records import OperationKind, OperationPhase
from tests.simulation.adoption import stories as adoption
from tests.simulation.ordinary_life import add, is_active, take_back
from tests.support.simulator import restoring
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import never, play, until
from tests.support.simulator.scenarios import all_up, ask, ownership, runs_on
from tests.support.simulator.variants import Variant

SCRIPT = "a-script"
TARGET = f"resource/{SCRIPT}"


async def add_broken_script(cluster: SimCluster) -> None:
    cluster.world.cannot_start.add(SCRIPT)
    cluster.world.cannot_stop.add(SCRIPT)
    add(cluster, SCRIPT, "a")
    await asyncio.sleep(10.0)


async def left_on_n1(cluster: SimCluster, *, stopped_first: bool = False) -> None:
    await all_up(cluster)
    await add_broken_script(cluster)
    if stopped_first:
        cluster.operate(OperationKind.STOP, TARGET)
        await asyncio.sleep(10.0)
    cluster.operate(OperationKind.MOVE, "group/a", "n2")
    async with asyncio.timeout(60.0):
        while ownership(cluster).owner == "n1":  # noqa: ASYNC110
            await asyncio.sleep(0.001)  # `until` is too slow: the fault must not reach n2
    cluster.world.cannot_start.clear()
    cluster.world.cannot_stop.clear()
    await until(cluster, lambda: runs_on(cluster, "n2"), "a moves")


async def stays_off(cluster: SimCluster) -> None:
    await never(cluster, lambda: is_active(cluster, SCRIPT), "the script starts", 30.0)


async def starts(cluster: SimCluster) -> None:
    await until(cluster, lambda: is_active(cluster, SCRIPT), "the script starts")


async def restart_n1(cluster: SimCluster) -> None:
    cluster.set_power("n1", False)
    await asyncio.sleep(5.0)
    cluster.set_power("n1", True)
    await until(cluster, lambda: not ownership(cluster).withheld, "n1's boot has ended")


async def start_is_refused(cluster: SimCluster, server: str = "n1") -> None:
    result = await ask(cluster, OperationKind.START, TARGET)
    assert result.phase is OperationPhase.FAILED
    assert f"may be partly active on {server}" in result.result
    await stays_off(cluster)


async def changed_spec(cluster: SimCluster) -> None:
    await left_on_n1(cluster)
    add(cluster, SCRIPT, "a", level=61)
    await stays_off(cluster)
    await ask(cluster, OperationKind.MOVE, "group/a", "n3")
    await stays_off(cluster)
    await restart_n1(cluster)
    await starts(cluster)


async def start_request(cluster: SimCluster) -> None:
    await left_on_n1(cluster)
    await start_is_refused(cluster)
    await ask(cluster, OperationKind.MOVE, "group/a", "n1")
    await starts(cluster)


async def stopped_before_the_move(cluster: SimCluster) -> None:
    await left_on_n1(cluster, stopped_first=True)
    await start_is_refused(cluster)
    await restart_n1(cluster)
    await stays_off(cluster)
    await ask(cluster, OperationKind.START, TARGET)
    await starts(cluster)


async def stopped_after_the_move(cluster: SimCluster) -> None:
    await left_on_n1(cluster)
    result = await ask(cluster, OperationKind.STOP, TARGET)
    assert result.phase is OperationPhase.DONE
    await ask(cluster, OperationKind.MOVE, "group/a", "n1")
    await stays_off(cluster)
    await ask(cluster, OperationKind.START, TARGET)
    await starts(cluster)


async def deleted_and_added_again(cluster: SimCluster) -> None:
    await left_on_n1(cluster)
    take_back(cluster, SCRIPT)
    await stays_off(cluster)
    assert (ownership(cluster).withheld, ownership(cluster).stopped_resources) == ((), ())
    add(cluster, SCRIPT, "a")
    await starts(cluster)


async def left_on_n3(cluster: SimCluster, kind: OperationKind, to: str | None) -> None:
    """Unlike n1, that server does not get the group after a restore."""
    cluster.world.state.store_id = "store-1"  # so that the agents notice a restore
    await all_up(cluster)
    await ask(cluster, OperationKind.MOVE, "group/a", "n3")
    cluster.world.cannot_start.add(SCRIPT)
    cluster.world.cannot_stop.add(SCRIPT)
    add(cluster, SCRIPT, "a")
    await asyncio.sleep(10.0)
    await ask(cluster, kind, "group/a", to)
    await asyncio.sleep(1.0)
    cluster.world.cannot_start.clear()
    cluster.world.cannot_stop.clear()


async def back_up_and_restore(cluster: SimCluster) -> None:
    epoch = ownership(cluster).epoch
    cluster.world.restored = True
    restoring.restore(cluster, restoring.back_up(cluster), cluster.world.state.revision)
    await asyncio.sleep(3.0)
    restoring.say_restored(cluster)
    await asyncio.sleep(40.0)
    assert ownership(cluster).epoch > epoch


async def backup_after_a_move(cluster: SimCluster) -> None:
    await left_on_n3(cluster, OperationKind.MOVE, "n1")
    await back_up_and_restore(cluster)
    assert runs_on(cluster, "n1")
    await start_is_refused(cluster, "n3")


async def backup_of_a_stopped_group(cluster: SimCluster) -> None:
    await left_on_n3(cluster, OperationKind.STOP, None)
    await back_up_and_restore(cluster)
    await ask(cluster, OperationKind.START, "group/a", "n1")
    await start_is_refused(cluster, "n3")
    await ask(cluster, OperationKind.MOVE, "group/a", "n3")
    await starts(cluster)


async def restart_while_the_group_is_stopped(cluster: SimCluster) -> None:
    """The stop also fails on n2, which never started the script and must not be blamed."""
    await left_on_n1(cluster)
    cluster.world.cannot_stop.add(SCRIPT)
    await ask(cluster, OperationKind.STOP, "group/a")
    cluster.world.cannot_stop.clear()
    cluster.set_power("n1", False)
    await asyncio.sleep(5.0)
    cluster.set_power("n1", True)
    await asyncio.sleep(60.0)
    await ask(cluster, OperationKind.START, "group/a", "n3")
    await starts(cluster)


async def corrected_before_the_move(cluster: SimCluster) -> None:
    await all_up(cluster)
    cluster.world.cannot_start.add(SCRIPT)
    cluster.world.cannot_stop.add(SCRIPT)
    for level in (60, 61):
        add(cluster, SCRIPT, "a", level=level)
        await asyncio.sleep(10.0)
    cluster.world.cannot_start.clear()
    cluster.world.cannot_stop.clear()
    add(cluster, SCRIPT, "a", level=62)
    await starts(cluster)
    await ask(cluster, OperationKind.MOVE, "group/a", "n2")
    assert SCRIPT in cluster.world.hosts["n2"].active


async def started_by_hand(cluster: SimCluster, server: str) -> None:
    await adoption.begin(cluster)
    await add_broken_script(cluster)
    await ask(cluster, OperationKind.STOP, "group/a")
    cluster.world.cannot_start.clear()
    cluster.world.cannot_stop.clear()
    cluster.world.hosts[server].foreign.update(cluster.specs.resources_of("a"))


async def adopted_elsewhere(cluster: SimCluster) -> None:
    await started_by_hand(cluster, "n2")
    await adoption.refused(cluster, OperationKind.ADOPT, "may be partly active on n1")
    forced = cluster.operate(OperationKind.ADOPT, "group/a", even_unready=True)
    assert (await adoption.ended(cluster, forced)).phase is OperationPhase.DONE
    await asyncio.sleep(10.0)
    assert (ownership(cluster).withheld, ownership(cluster).stopped_resources) == ((), ())
    assert SCRIPT in cluster.world.hosts["n2"].active


async def adopted_where_it_was_left(cluster: SimCluster) -> None:
    await started_by_hand(cluster, "n1")
    await adoption.done(cluster, OperationKind.ADOPT)


async def adopted_after_its_deletion(cluster: SimCluster) -> None:
    await started_by_hand(cluster, "n2")
    cluster.world.hosts["n2"].foreign.remove(SCRIPT)
    take_back(cluster, SCRIPT)
    await adoption.done(cluster, OperationKind.ADOPT)


def test_a_live_migration_withholds_it_too():
    migrated = []

    async def story(cluster: SimCluster) -> None:
        await left_on_n1(cluster, stopped_first=True)
        migrated.append(ownership(cluster).migrated)
        await start_is_refused(cluster)

    # A third of the simulated migrations fall back to a stop and a start.
    for seed in range(1, 21):
        outcome = play(seed, story, variant=Variant(live=True))
        assert outcome.violation is None, "\n".join(outcome.trace[-40:])
        if any(migrated):
            break
    assert any(migrated)


@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.parametrize(
    "story",
    [
        changed_spec,
        start_request,
        stopped_before_the_move,
        stopped_after_the_move,
        deleted_and_added_again,
        backup_after_a_move,
        backup_of_a_stopped_group,
        restart_while_the_group_is_stopped,
        corrected_before_the_move,
        adopted_elsewhere,
        adopted_where_it_was_left,
        adopted_after_its_deletion,
    ],
)
def test_a_withheld_resource(story, seed):
    outcome = play(seed, story)
    assert outcome.violation is None, "\n".join(outcome.trace[-40:])
