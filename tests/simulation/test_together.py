"""Groups that belong together or apart, on the real loops in virtual time."""

import pytest

from tests.simulation.seeds import with_seeds
from tests.simulation.together import STORIES
from tests.support.simulator.play import Story, play
from tests.support.simulator.variants import Variant


@with_seeds([1, 2])
@pytest.mark.parametrize(
    ("story", "variant"), STORIES, ids=lambda value: getattr(value, "__name__", "")
)
def test_story(story: Story, variant: Variant, seed: int) -> None:
    outcome = play(seed, story, variant=variant)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])
