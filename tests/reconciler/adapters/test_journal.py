"""The journal stores and queues every event, but no secrets, and retries do not flood it."""

import asyncio
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pytest
from structlog.testing import capture_logs

from reconciler.adapters.clock import MonotonicClock
from reconciler.adapters.journal import BATCH, RETRIED_EVERY_S, RETRIED_FORGOTTEN_S, Journal
from reconciler.decide.keys import Keys
from reconciler.ports.store import Unavailable
from tests.support.memory_store import MemoryState, MemoryStore


class SetClock:
    """A clock that shows the time set by the test."""

    def __init__(self) -> None:
        self.at = 100.0

    def now(self) -> float:
        return self.at

    def wall(self) -> float:
        return 1_700_000_000.0 + self.at

    async def sleep(self, seconds: float) -> None:
        self.at += seconds


@pytest.fixture
def clock() -> SetClock:
    return SetClock()


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "events.jsonl"


@pytest.fixture
def journal(clock: SetClock, file: Path) -> Journal:
    return Journal("n1", Keys("demo"), clock, file)


def filed(file: Path) -> list[dict[str, Any]]:
    return [json.loads(line) for line in file.read_text().splitlines()]


def test_a_truncated_line_does_not_damage_the_next_event(journal: Journal, file: Path) -> None:
    file.write_text('{"schema":1,"na')
    journal.emit("group_online", group="web", epoch=3)
    _, line = file.read_text().splitlines()
    assert json.loads(line)["name"] == "group_online"


def test_events_are_filed_for_root_only(journal: Journal, file: Path) -> None:
    journal.emit("group_online", group="web", epoch=3)
    (event,) = filed(file)
    assert (event["name"], event["server"]) == ("group_online", "n1")
    assert event["fields"] == {"group": "web", "epoch": 3}
    assert file.stat().st_mode & 0o777 == 0o600


def test_secrets_are_left_out(journal: Journal, file: Path) -> None:
    journal.emit("pulse_warned", warning="w", bmc_password="geheim", join_token="geheim")
    assert "geheim" not in file.read_text()


def test_the_time_of_every_probe_is_logged_and_not_stored(journal: Journal, file: Path) -> None:
    with capture_logs() as lines:
        for took in (1.0, 2.0):
            Journal("n1", Keys("demo"), MonotonicClock(), file).emit("monitor_timed", took=took)
    assert [(line["log_level"], line["took"]) for line in lines] == [("info", 1.0), ("info", 2.0)]
    journal.emit("monitor_timed", monitor="web")
    assert not file.exists()
    assert journal.unstored(0.0) == ()


def test_what_is_not_retried_is_always_told(journal: Journal, file: Path) -> None:
    for _ in range(3):
        journal.emit("resource_drifted", group="web", resource="web-ip")
    assert len(filed(file)) == 3


def test_a_retry_is_told_at_once_and_then_now_and_then(
    journal: Journal, file: Path, clock: SetClock
) -> None:
    for number in range(5):
        journal.emit("session_renewal_failed", error=f"try {number}")
    assert [event["fields"] for event in filed(file)] == [{"error": "try 0"}]
    clock.at += RETRIED_EVERY_S
    journal.emit("session_renewal_failed", error="still away")
    assert filed(file)[-1]["fields"] == {"error": "still away", "repeated": 4}


def test_retries_of_different_groups_are_different(journal: Journal, file: Path) -> None:
    journal.emit("activation_waits", group="web", epoch=1, reason="r")
    journal.emit("activation_waits", group="db", epoch=1, reason="r")
    assert [event["fields"]["group"] for event in filed(file)] == ["web", "db"]


async def until(condition: Callable[[], bool]) -> None:
    async with asyncio.timeout(60):
        while not condition():  # noqa: ASYNC110 - the store's content has no event to wait for
            await asyncio.sleep(0.005)


async def test_a_lost_lease_is_replaced(journal: Journal, clock: SetClock) -> None:
    """Otherwise, events would be kept out of the store for up to an hour."""
    memory = MemoryState(MonotonicClock())
    store = MemoryStore(memory)
    journal.emit("group_online", group="web", epoch=1)
    task = asyncio.create_task(journal.publish(store))
    await until(lambda: len(memory.list("/").items) == 1)
    memory.revoke(journal._lease)
    assert not memory.list("/").items
    journal.emit("group_online", group="web", epoch=2)
    await until(lambda: len(memory.list("/").items) == 1)
    task.cancel()
    assert clock.at < 110  # at the next attempt, not when the lost lease was due


async def test_what_the_last_boot_said_before_its_end_is_stored_by_the_next(
    journal: Journal, clock: SetClock, file: Path
) -> None:
    """The machine ended before the event had left it."""
    journal.emit("group_online", group="web", epoch=3)
    journal.emit("machine_reset", reason="group web cannot be stopped")
    with file.open("a") as damaged:
        damaged.write('{"name": "machine_reset", "server"')
    keys = Keys("demo")
    state = MemoryState(MonotonicClock())
    store = MemoryStore(state, MonotonicClock())
    task = asyncio.create_task(Journal("n1", keys, clock, file).publish(store))
    async with asyncio.timeout(60):
        while not state.list(keys.events).items:  # noqa: ASYNC110 - the journal's own task does it
            await asyncio.sleep(0.001)
    task.cancel()
    (item,) = state.list(keys.events).items
    assert json.loads(item.value)["name"] == "machine_reset"


async def test_a_restarted_agent_also_stores_that_a_reset_was_cancelled(
    journal: Journal, clock: SetClock, file: Path
) -> None:
    names = ["machine_reset", "machine_reset_cancelled"]
    for name in names:
        journal.emit(name, reason="group web cannot be stopped")
    memory, keys = MemoryState(MonotonicClock()), Keys("demo")
    await Journal("n1", keys, clock, file).flush(MemoryStore(memory))
    stored = [json.loads(item.value)["name"] for item in memory.list(keys.events).items]
    assert sorted(stored) == names


async def test_events_are_gathered_into_one_write_until_an_error_comes(
    journal: Journal, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("reconciler.adapters.journal.GATHER_S", 3600)
    memory = MemoryState(MonotonicClock())
    task = asyncio.create_task(journal.publish(MemoryStore(memory)))
    journal.emit("group_online", group="web", epoch=1)
    await until(lambda: journal._urgent._waiters)
    journal.emit("machine_reset", reason="group web cannot be stopped")
    await until(lambda: len(memory.list("/").items) == 2)
    task.cancel()
    assert len({item.mod_revision for item in memory.list("/").items}) == 1


def test_the_subjects_of_old_retries_are_forgotten(journal: Journal, clock: SetClock) -> None:
    for number in range(10):
        journal.emit("status_write_failed", group="lasting", error="no answer")
        journal.emit("status_write_failed", group=f"deleted-{number}", error="no answer")
        clock.at += RETRIED_FORGOTTEN_S * 0.6
    assert {like[1] for like in journal._told} == {"lasting", "deleted-8", "deleted-9"}


async def test_a_flush_stores_the_whole_queue(
    journal: Journal, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("reconciler.adapters.journal.FLUSH_S", 3600)
    memory = MemoryState(MonotonicClock())
    for epoch in range(BATCH + 1):
        journal.emit("group_online", group="web", epoch=epoch)
    await journal.flush(MemoryStore(memory))
    assert len(memory.list("/").items) == BATCH + 1


async def test_a_flush_does_not_retry(journal: Journal, file: Path) -> None:
    store = AsyncMock()
    store.grant.side_effect = Unavailable("no member answers")
    journal.emit("agent_stopped")
    await journal.flush(store)
    assert store.grant.await_count == 1
    assert [event["name"] for event in filed(file)] == ["agent_stopped"]


async def test_a_flush_gives_up_on_a_silent_store(journal: Journal) -> None:
    async def never(_ttl_s: float) -> None:
        await asyncio.Event().wait()

    journal.emit("agent_stopped")
    async with asyncio.timeout(60):
        await journal.flush(AsyncMock(grant=never))


async def test_a_flush_does_not_wait_for_a_store_that_is_known_to_be_down(
    journal: Journal, clock: SetClock
) -> None:
    store = AsyncMock()
    journal.emit("store_watch_stale", reason="no member answers")
    clock.at += 5
    journal.emit("agent_stopped")
    await journal.flush(store)
    assert not store.mock_calls
