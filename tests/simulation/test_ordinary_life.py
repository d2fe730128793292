"""Ordinary days on the real loops in virtual time."""

import pytest

from tests.simulation.ordinary_life import LONG_STORIES, STORIES
from tests.support.simulator.play import Story, play

LONG = [pytest.param(story, marks=pytest.mark.long) for story in LONG_STORIES]


@pytest.mark.parametrize("story", [*STORIES, *LONG], ids=lambda story: story.__name__)
def test_story(story: Story) -> None:
    outcome = play(1, story)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])
