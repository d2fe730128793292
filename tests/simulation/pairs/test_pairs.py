"""Pairs in the simulator. Replay a seed with `python -m tests.simulation --size 2 --seed N`."""

import asyncio

import pytest

from tests.simulation.pairs import fault_stories, guards
from tests.simulation.pairs.setup import PAIR, both_armed, protected, trap_sprung
from tests.simulation.seeds import with_seeds
from tests.support.simulator.chaos import run_seed
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.pair.faults import BLOWS, kill_member, pair_of, set_trap
from tests.support.simulator.play import Outcome, Story, play
from tests.support.simulator.variants import Variant

STEPS = 14
"""From before the holder file is written until after the vouch that follows its removal."""
UNFLUSHED_REMOVAL = 11
QUICK = (
    fault_stories.owner_dies_and_returns,
    fault_stories.all_links_are_cut,
    fault_stories.one_member_dies,
    fault_stories.agent_restarts_without_the_store,
    fault_stories.holder_boots_alone,
    fault_stories.peer_returns_by_itself,
    fault_stories.fork_is_found_during_a_stop,
    guards.proof_that_could_not_be_used,
    guards.removal_cannot_be_flushed,
)


def holds_true(outcome: Outcome) -> None:
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])


@pytest.mark.parametrize(
    ("story", "variant"),
    [
        pytest.param(*each, marks=() if each[0] in QUICK else pytest.mark.long, id=each[0].__name__)
        for each in dict.fromkeys((*fault_stories.STORIES, *guards.STORIES))
    ],
)
def test_story(story: Story, variant: Variant) -> None:
    holds_true(play(1, story, 2, variant))


@pytest.mark.parametrize("blow", BLOWS)
@pytest.mark.parametrize("by", ["fence", pytest.param("yield", marks=pytest.mark.long)])
@pytest.mark.parametrize(
    "steps",
    [
        pytest.param(n, marks=() if n == UNFLUSHED_REMOVAL else pytest.mark.long)
        for n in range(STEPS)
    ],
)
def test_a_crash_at_each_step_of_take_and_retirement(steps: int, by: str, blow: str) -> None:
    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        pair_of(cluster).loses_writes = True
        set_trap(cluster, "n1", steps, blow)
        if by == "fence":
            cluster.set_power("n2", False)
        else:
            kill_member(cluster, "n2", 8.0)
        await trap_sprung(cluster, "n1")
        await asyncio.sleep(8.0)
        for name in cluster.names:
            cluster.set_power(name, True, "operator")
        await protected(cluster)

    holds_true(play(steps, story, 2, PAIR))


@with_seeds(range(100), quick=2)
def test_every_promise_is_kept_under_chaos(seed: int) -> None:
    holds_true(run_seed(seed, 2))
