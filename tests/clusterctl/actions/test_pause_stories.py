"""Pauses on the real loops in virtual time, under all invariants of the simulator."""

import asyncio
import random
from contextvars import Context

import pytest

from reconciler.decide.records import MonitorState, OperationKind, OperationPhase
from reconciler.decide.records.maintenance import CLUSTER, Pause, pause_name
from tests.support.simulator import chaos, monitors
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.faults import draw
from tests.support.simulator.holding_setup import accept_no_fence, hold
from tests.support.simulator.play import Story, never, play, until
from tests.support.simulator.scenarios import (
    all_up,
    ask,
    blocked,
    expect,
    isolate,
    ownership,
    rejoin,
    runs_on,
)
from tests.support.simulator.variants import PLAIN, Variant, variant_of


def store(cluster: SimCluster, pause: Pause) -> None:
    cluster.world.note("pause", target=pause.target, resumed_by=pause.resumed_by)
    cluster.store(cluster.keys.pause(pause_name(pause.target)), pause.to_bytes())


async def pause(cluster: SimCluster, target: str = CLUSTER, for_s: float = 600.0) -> None:
    store(cluster, Pause(target=target, for_s=for_s))

    def is_confirmed() -> bool:
        found = cluster.world.state.record(cluster.keys.pause(pause_name(target)))
        return isinstance(found, Pause) and len(found.confirmed) == len(cluster.names)

    await until(cluster, is_confirmed, "all servers confirm the pause", 5.0)


def resume(cluster: SimCluster, target: str = CLUSTER) -> None:
    store(cluster, Pause(target=target, resumed_by="sim"))


async def paused_and_restarted_by_hand(cluster: SimCluster) -> None:
    """What a person has put right is left alone afterwards; what they left stopped is started."""
    await all_up(cluster)
    await pause(cluster)
    world, running = cluster.world, cluster.world.hosts["n1"].active["a-1"]
    world.stop_resource("n2", "b-1", "itself")
    del world.hosts["n1"].active["a-1"]
    for name in cluster.names:
        cluster.crash_agent(name)
    await asyncio.sleep(4.0)
    world.hosts["n1"].active["a-1"] = running
    resume(cluster)
    await until(cluster, cluster.is_converged, "b-1 is started", 5.0)
    expect(monitors.happened(cluster, "resource_started", "a-1") == 1, "a-1 is not started again")


async def paused_and_the_owner_dies(cluster: SimCluster) -> None:
    """Nobody is fenced until the pause ends by itself."""
    await all_up(cluster)
    await pause(cluster, for_s=18.0)
    cluster.set_power("n1", False)
    await until(cluster, lambda: blocked(cluster), "a is shown as blocked", 14.0)
    await until(cluster, lambda: runs_on(cluster, "n2"), "a on n2", 25.0)
    expect(ownership(cluster).proof == "fenced", "with a proof")


async def paused_and_cut_off_with_time_as_the_proof(cluster: SimCluster) -> None:
    """The owner never hears of the end of the pause, and has stopped all the same."""
    await all_up(cluster)
    await pause(cluster)
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.hang_agent("n1")
    isolate(cluster, "n1")
    await never(cluster, lambda: ownership(cluster).epoch > 1, "a takeover", 30.0)
    resume(cluster)
    await until(cluster, lambda: runs_on(cluster, "n2"), "a on n2", 5.0)
    expect(ownership(cluster).proof == "expired", "by time")


async def resumed_behind_a_lying_bmc(cluster: SimCluster) -> None:
    """The owner still believes in the pause, and stands still before the next one serves."""
    await all_up(cluster)
    await pause(cluster)
    cluster.world.hosts["n1"].bmc = "lies"
    isolate(cluster, "n1")
    resume(cluster)
    await until(cluster, lambda: runs_on(cluster, "n2"), "a on n2", 20.0)
    await until(cluster, lambda: not cluster.world.hosts["n1"].active, "n1 ends a", 10.0)


async def paused_and_held_while_the_switch_is_away(cluster: SimCluster) -> None:
    await all_up(cluster)
    await accept_no_fence(cluster)
    await pause(cluster)
    await hold(cluster, "n1", 120.0)
    isolate(cluster, "n1")
    await never(cluster, lambda: not runs_on(cluster, "n1"), "a ends", 30.0)
    rejoin(cluster, "n1")
    await asyncio.sleep(5.0)
    resume(cluster)
    await never(cluster, lambda: not runs_on(cluster, "n1"), "a ends afterwards", 10.0)


async def paused_and_shut_down(cluster: SimCluster) -> None:
    """The group stops in order, and starts nowhere until the pause is over."""
    await all_up(cluster)
    await pause(cluster, "group/a")
    boot = cluster.world.hosts["n1"].boot_id
    drained = await ask(cluster, OperationKind.DRAIN, "server/n1", boot_id=boot)
    expect(drained.phase is OperationPhase.DONE, "the shutdown is not held up")
    await until(cluster, lambda: blocked(cluster), "a is shown as blocked", 2.0)
    resume(cluster, "group/a")
    await until(cluster, lambda: runs_on(cluster, "n2"), "a on n2", 2.0)


async def paused_monitor(cluster: SimCluster) -> None:
    await all_up(cluster)
    monitors.watch(cluster)
    await pause(cluster, f"monitor/{monitors.NAME}")
    monitors.make_sick(cluster, "n1")
    await until(cluster, lambda: monitors.is_in(cluster, "n1", MonitorState.FAULTY), "a fault")
    await asyncio.sleep(4.0)
    expect(monitors.steps(cluster, "restart") == 0, "no recovery")
    resume(cluster, f"monitor/{monitors.NAME}")
    await until(cluster, lambda: monitors.steps(cluster, "restart") == 1, "a restart", 5.0)


def long(story: Story, variant: Variant = PLAIN) -> object:
    return pytest.param(story, variant, marks=pytest.mark.long)


@pytest.mark.parametrize(
    ("story", "variant"),
    [
        (paused_and_restarted_by_hand, PLAIN),
        (paused_and_the_owner_dies, PLAIN),
        long(paused_and_shut_down),
        long(paused_monitor),
        long(paused_and_held_while_the_switch_is_away),
        long(resumed_behind_a_lying_bmc, Variant(deceives=True)),
        long(
            paused_and_cut_off_with_time_as_the_proof, Variant(("a",), expires=True, watchdog_s=1.0)
        ),
    ],
)
def test_story(story: Story, variant: Variant) -> None:
    outcome = play(1, story, variant=variant)
    assert outcome.violation is None, "\n".join(outcome.trace[-40:])


@pytest.mark.long
@pytest.mark.parametrize(
    ("guard", "story"),
    [
        ("reconciler.decide.local.rights.pause_of_group", paused_and_restarted_by_hand),
        ("reconciler.loops.group_runner.GroupRunner._is_paused", paused_and_restarted_by_hand),
    ],
)
def test_a_runner_that_passes_over_the_pause_does_not_confirm_it(
    guard: str, story: Story, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(guard, lambda *_: None)
    assert "confirm the pause" in str(play(1, story).violation)
    monkeypatch.setattr("reconciler.decide.local.paused._is_busy", lambda *_: False)
    assert "pause_kept: " in str(play(1, story).violation)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(40))
def test_pauses_come_and_go_among_the_faults_of_a_seed(seed: int) -> None:
    """The pauses have a generator of their own, so the faults are those of `make simulate`."""

    async def story(cluster: SimCluster) -> None:
        rng, later = random.Random(f"pauses-{seed}"), cluster.loop.call_later
        for _ in range(3):
            target, at = rng.choice((CLUSTER, CLUSTER, "group/a", "group/b")), rng.uniform(9, 45)
            asked = Pause(target=target, for_s=rng.choice((2.0, 8.0, 15.0)))
            later(at, store, cluster, asked, context=Context())
            if rng.random() < 0.3:
                later(at + rng.uniform(0, 10), resume, cluster, target, context=Context())
        await chaos.story(cluster, draw(seed, cluster.names, cluster.groups))

    outcome = play(seed, story, chaos.size_of(seed), variant_of(seed))
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])
