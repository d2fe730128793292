"""One dead switch costs no healthy server."""

from dataclasses import replace

import pytest

from tests.simulation.guards import switch_stories as stories
from tests.simulation.guards.clockwork_stories import WATCHED as WITHOUT_TOLERANCE
from tests.simulation.guards.patience_stories import DEFAULT, WATCHED
from tests.support.simulator.play import Story, play
from tests.support.simulator.variants import Variant

TOLD: dict[str, tuple[Story, Variant]] = {
    "keep": (stories.switch_dies, replace(WATCHED, stop=())),
    "stop-with-a-longer-dead-man": (stories.switch_dies, replace(WATCHED, dead_man_s=16.0)),
    "stop": (stories.store_is_away_beyond_the_watchdog, WATCHED),
    "stop-without-tolerance": (stories.store_is_away_beyond_the_watchdog, WITHOUT_TOLERANCE),
    "no-other-heartbeats": (stories.switch_of_all_heartbeats_dies, DEFAULT),
}


@pytest.mark.parametrize("case", TOLD)
def test_the_story_holds(case: str) -> None:
    story, variant = TOLD[case]
    outcome = play(1, story, 3, variant)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])
