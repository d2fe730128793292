"""A replica's answer about its position counts only for the start that gave it."""

from unittest.mock import AsyncMock, Mock

import pytest

from reconciler.decide.records.roles import InstanceRole
from reconciler.loops import election
from reconciler.loops.election import ElectionFacts


@pytest.mark.parametrize(("start_id", "counts"), [("first", True), ("second", False)])
async def test_a_restart_during_the_query_discards_its_answer(start_id: str, counts: bool) -> None:
    facts = ElectionFacts(Mock(clock=Mock(now=lambda: 0.0)), "db", "pg")

    async def knows_its_position() -> bool:
        facts.note_start(start_id)  # as a notification does meanwhile
        return True

    driver = Mock(start_id=AsyncMock(return_value="first"), knows_its_position=knows_its_position)
    assert await facts._has_caught_up(driver) is counts


@pytest.mark.parametrize(
    ("stored", "start_id", "counts", "is_deleted"),
    [
        ("first", "first", True, False),
        ("first", "second", False, True),
        ("first", "", False, False),
        ("", "first", False, False),
    ],
)
async def test_a_new_agent_keeps_the_attribute_until_it_has_read_the_start(
    stored: str, start_id: str, counts: bool, is_deleted: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    instances = Mock(attributes_of=lambda *_: {"followed-pg": stored})
    instances.has_live_owner.return_value = False
    monkeypatch.setattr(election, "instances", instances)
    monkeypatch.setattr(election.election, "elects", lambda *_: True)
    monkeypatch.setattr(election, "session_proven", lambda _: True)
    monkeypatch.setattr(election, "store_change", store := AsyncMock())
    facts = ElectionFacts(Mock(clock=Mock(now=lambda: 0.0)), "db", "pg")
    facts.note_start("")
    facts.role_has_changed(InstanceRole.UNKNOWN)
    driver = AsyncMock(start_id=AsyncMock(return_value=start_id))
    for _ in range(2):
        await facts.review(Mock(), InstanceRole.REPLICA, driver)
    facts.note_start(start_id)
    assert (facts.has_followed, store.called) == (counts, is_deleted)
    assert start_id or not driver.knows_its_position.called
