"""`agent hold` on the real loops in virtual time: what runs is kept, and nothing else changes."""

import asyncio

import pytest

from reconciler.decide.records import Verdict
from reconciler.decide.records.maintenance import CLUSTER, Pause, pause_name
from reconciler.ports.store import Delete, Transaction
from tests.support.simulator import scenarios
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.facts import Hears, Held, Tick, Unkillable, Up, Watched
from tests.support.simulator.holding_setup import held_and_cut_off, hold
from tests.support.simulator.invariants.self_stop_in_time import SelfStopInTime
from tests.support.simulator.play import Story, never, play, until
from tests.support.simulator.scenarios import all_up, expect, isolate, ownership, rejoin, runs_on
from tests.support.simulator.variants import Variant


def pause_for(cluster: SimCluster, for_s: float) -> None:
    until_wall = cluster.world.hosts["n1"].clock.wall() + for_s
    record = Pause(target=CLUSTER, for_s=for_s, until_wall=until_wall)
    cluster.store(cluster.keys.pause(pause_name(CLUSTER)), record.to_bytes())


async def held_and_cut_off_without_a_pause(cluster: SimCluster) -> None:
    """A false report of its BMC could give the group away, so the pulse does not wait."""
    await all_up(cluster)
    cluster.world.hosts["n1"].bmc = "dead"
    await hold(cluster, "n1", 600.0)
    cluster.hang_agent("n1")
    isolate(cluster, "n1")
    await until(cluster, lambda: not cluster.world.hosts["n1"].active, "it stops", within_s=10.0)
    rejoin(cluster, "n1")
    cluster.unhang_agent("n1")
    await until(cluster, lambda: scenarios.converged(cluster), "all runs again")


async def held_and_cut_off_during_a_pause(cluster: SimCluster) -> None:
    """The pause may end early without the server hearing of it, so the pulse does not wait."""
    await all_up(cluster)
    cluster.world.hosts["n1"].bmc = "dead"
    pause_for(cluster, 600.0)
    await hold(cluster, "n1", 600.0)
    cluster.hang_agent("n1")
    isolate(cluster, "n1")
    await until(cluster, lambda: not cluster.world.hosts["n1"].active, "it stops", within_s=10.0)
    rejoin(cluster, "n1")
    cluster.unhang_agent("n1")
    cluster.world.state.commit(Transaction((), (Delete(cluster.keys.pause(pause_name(CLUSTER))),)))
    await until(cluster, lambda: scenarios.converged(cluster), "all runs again")


def is_frozen(cluster: SimCluster) -> bool:
    active = cluster.world.hosts["n1"].active
    return bool(active) and all(one.still for one in active.values())


async def held_through_a_short_cut(cluster: SimCluster) -> None:
    """The group is frozen until the agent is back, and goes on without a restart."""
    await all_up(cluster)
    cluster.world.hosts["n1"].bmc = "dead"
    await hold(cluster, "n1", 600.0)
    cluster.hang_agent("n1")
    await asyncio.sleep(30.0)
    isolate(cluster, "n1")
    await asyncio.sleep(2.0)
    rejoin(cluster, "n1")
    await never(cluster, lambda: not is_frozen(cluster), "a is ended or thawed", for_s=20.0)
    cluster.unhang_agent("n1")
    await until(cluster, lambda: not is_frozen(cluster), "a is thawed")
    expect(runs_on(cluster, "n1") and ownership(cluster).epoch == 1, "it was not restarted")


async def held_and_cut_off_with_its_agent(cluster: SimCluster) -> None:
    """A false report of its BMC could give the group away, so the agent does not wait."""
    await all_up(cluster)
    cluster.world.hosts["n1"].bmc = "dead"
    await hold(cluster, "n1", 600.0)
    isolate(cluster, "n1")
    await until(cluster, lambda: not cluster.world.hosts["n1"].active, "it stops", within_s=20.0)
    rejoin(cluster, "n1")
    await until(cluster, lambda: scenarios.converged(cluster), "all runs again")


async def held_and_its_session_ends(cluster: SimCluster) -> None:
    """The agent is away for a minute while its pulse is heard: nothing moves, nothing stops."""
    await all_up(cluster)
    await hold(cluster, "n1", 90.0)
    cluster.hang_agent("n1")
    moved = lambda: ownership(cluster).epoch != 1 or not runs_on(cluster, "n1")  # noqa: E731
    await never(cluster, moved, "a held group moves", for_s=60.0)
    cluster.unhang_agent("n1")
    await until(
        cluster,
        lambda: cluster.world.state.get(cluster.keys.hold("n1")) is None,
        "the hold ends by itself",
    )
    expect(runs_on(cluster, "n1"), "and its groups run on")


async def held_and_dead(cluster: SimCluster) -> None:
    """A held server whose machine dies is fenced and its groups move as ever."""
    await all_up(cluster)
    await hold(cluster, "n1", 600.0)
    cluster.set_power("n1", False)
    await until(cluster, lambda: runs_on(cluster, "n2"), "a on n2", within_s=5.0)
    expect(ownership(cluster).proof == "fenced", "with a proof")
    gone = lambda: cluster.world.state.get(cluster.keys.hold("n1")) is None  # noqa: E731
    await until(cluster, gone, "the hold ended with its boot")


async def nothing_new_for_a_held_server(cluster: SimCluster) -> None:
    await all_up(cluster)
    await hold(cluster, "n2", 600.0)
    cluster.set_power("n1", False)
    await until(cluster, lambda: runs_on(cluster, "n3"), "a on n3, not on n2")
    item = cluster.world.state.get(cluster.keys.verdict("a"))
    expect(item is None or Verdict.from_bytes(item.value).phase != "blocked", "not blocked")
    expect(
        "its agent may be stopped (agent hold)"
        in str([c.reason for c in ownership(cluster).candidates]),
        "and why",
    )


STORIES: tuple[Story, ...] = (
    held_and_cut_off,
    held_and_cut_off_during_a_pause,
    held_through_a_short_cut,
    held_and_cut_off_without_a_pause,
    held_and_cut_off_with_its_agent,
    held_and_its_session_ends,
    held_and_dead,
    nothing_new_for_a_held_server,
)


@pytest.mark.parametrize("story", STORIES, ids=lambda story: story.__name__)
def test_story(story: Story) -> None:
    outcome = play(1, story)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])


@pytest.mark.parametrize("away_s", [None, 0.0, 30.0])
def test_held_behind_a_lying_bmc(away_s: float | None) -> None:
    """The invariants allow two servers to serve together for a second, with or without a hold."""

    async def story(cluster: SimCluster) -> None:
        await all_up(cluster)
        await hold(cluster, "n1", 600.0)
        if away_s is not None:
            cluster.hang_agent("n1")
            await asyncio.sleep(away_s)
        cluster.world.hosts["n1"].bmc = "lies"
        isolate(cluster, "n1")
        await until(cluster, lambda: is_frozen(cluster), "a is frozen on n1", within_s=1.0)
        await until(cluster, lambda: runs_on(cluster, "n2"), "a on n2", within_s=20.0)
        await until(cluster, lambda: not cluster.world.hosts["n1"].active, "n1 ends a", 10.0)

    outcome = play(1, story, variant=Variant(deceives=True))
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])


def test_a_pulse_that_waits_longer_than_the_hold_is_noticed() -> None:
    """The invariant knows holds: it forgives until their end and not after it."""
    invariant = SelfStopInTime()
    handlers = invariant.handlers()
    for fact in (
        Up(0.0, "n1", "a", "a-0", 1, 0),
        Held(1.0, "n1", 60.0),
        Hears(2.0, "n1", False),
    ):
        assert handlers[type(fact)](fact) is None
    assert handlers[Tick](Tick(60.0, (), False)) is None
    assert "still run" in str(handlers[Tick](Tick(80.0, (), False)))


@pytest.mark.parametrize(
    ("killable_at", "allowed", "late"), [(None, 17.0, 18.0), (12.0, 12.9, 13.1)]
)
def test_an_unkillable_process_has_until_the_reset(killable_at, allowed, late) -> None:
    invariant = SelfStopInTime()
    handlers = invariant.handlers()
    facts = [Up(0.0, "n1", "a", "a-0", 1, 0), Watched(0.0, "n1", 5.0), Unkillable(1.0, "n1", True)]
    facts += [Hears(3.0, "n1", False)]
    facts += [Unkillable(killable_at, "n1", False)] if killable_at else []
    for fact in facts:
        assert handlers[type(fact)](fact) is None
    assert handlers[Tick](Tick(allowed, (), False)) is None
    assert "still run" in str(handlers[Tick](Tick(late, (), False)))
