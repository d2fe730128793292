"""What was broken once stays whole."""

from dataclasses import replace

import pytest

from tests.simulation import regressions
from tests.simulation.seeds import with_seeds
from tests.support.simulator.chaos import run_seed
from tests.support.simulator.play import Story, play
from tests.support.simulator.variants import variant_of


@pytest.mark.parametrize(("line", "story", "size"), regressions.STORIES)
@with_seeds([1, 2, 3])
def test_story(line: str, story: Story, size: int, seed: int) -> None:
    assert play(seed, story, size).violation is None, line


@pytest.mark.long  # what made each of them matter is also a story
@pytest.mark.parametrize(("seed", "line"), regressions.SEEDS)
def test_seed(seed: int, line: str) -> None:
    as_found = replace(variant_of(seed), tolerance_s=0.0)
    assert run_seed(seed, variant=as_found).violation is None, line
