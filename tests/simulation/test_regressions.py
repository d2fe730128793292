"""What was broken once stays whole."""

import asyncio
from dataclasses import replace
from functools import partial

import pytest

from reconciler.decide.records import OperationKind
from tests.simulation import regressions
from tests.simulation.guards.stories import at_note
from tests.simulation.seeds import with_seeds
from tests.support.simulator.chaos import run_seed
from tests.support.simulator.play import Story, play
from tests.support.simulator.scenarios import all_up, ask, expect, runs_on, until
from tests.support.simulator.variants import Variant, variant_of


@pytest.mark.parametrize(("line", "story", "size"), regressions.STORIES)
@with_seeds([1, 2, 3])
def test_story(line: str, story: Story, size: int, seed: int) -> None:
    assert play(seed, story, size).violation is None, line


@pytest.mark.long  # what made each of them matter is also a story
@pytest.mark.parametrize(("seed", "line"), regressions.SEEDS)
def test_seed(seed: int, line: str) -> None:
    as_found = replace(variant_of(seed), tolerance_s=0.0)
    assert run_seed(seed, variant=as_found).violation is None, line


@with_seeds([1, 2, 3])
def test_the_dead_man_knows_a_group_as_soon_as_it_has_started(seed: int) -> None:
    async def story(cluster) -> None:
        await all_up(cluster)
        await ask(cluster, OperationKind.STOP, "group/a")
        await asyncio.sleep(2.0)  # the kill list is empty again
        hang_soon = partial(cluster.loop.call_later, 0.01, cluster.hang_agent, "n1")
        at_note(cluster, "up server=n1 group=a resource=a-1", hang_soon)
        cluster.operate(OperationKind.START, "group/a", "n1")
        await until(cluster, lambda: runs_on(cluster, "n1"), "a starts")
        await asyncio.sleep(15.0)
        expect(not {"a-0", "a-1"} & set(cluster.world.hosts["n1"].active), "a is killed")

    assert play(seed, story, 3, variant=Variant(stop=("a",))).violation is None
