"""`fence drill` on the real loops in virtual time."""

import pytest

from tests.simulation.drills import STORIES
from tests.simulation.seeds import with_seeds
from tests.support.simulator.play import Story, play


@with_seeds([1, 2])
@pytest.mark.parametrize("story", STORIES, ids=lambda story: story.__name__)
def test_story(story: Story, seed: int) -> None:
    outcome = play(seed, story, size=5 if seed == 2 else 3)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])
