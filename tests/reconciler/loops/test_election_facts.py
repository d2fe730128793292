"""A replica's answer about its position counts only for the start that gave it."""

from unittest.mock import AsyncMock, Mock

import pytest

from reconciler.loops.election import ElectionFacts


@pytest.mark.parametrize(("start_id", "counts"), [("first", True), ("second", False)])
async def test_a_restart_during_the_query_discards_its_answer(start_id: str, counts: bool) -> None:
    facts = ElectionFacts(Mock(clock=Mock(now=lambda: 0.0)), "db", "pg")

    async def knows_its_position() -> bool:
        facts.note_start(start_id)  # as a notification does meanwhile
        return True

    driver = Mock(start_id=AsyncMock(return_value="first"), knows_its_position=knows_its_position)
    assert await facts._has_caught_up(driver) is counts
