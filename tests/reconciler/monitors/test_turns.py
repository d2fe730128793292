"""Many probes of one service: how many run at once, who goes first, and what waiting costs."""

import asyncio
from pathlib import Path

import pytest

from reconciler.adapters.linux.probes import ANSWER_MARGIN_S
from reconciler.probe import turns
from reconciler.probe.answer import Answer
from reconciler.probe.login import guarded
from reconciler.probe.result import Result, Settings, found


class Service:
    """Answers each probe once `is_open` is set."""

    def __init__(self, socket: Path) -> None:
        self.socket, self.is_open = socket, asyncio.Event()
        self.asked: list[tuple[str, float]] = []

    def probe(self, name: str, timeout_s: float = 60, **more: object) -> asyncio.Future[Answer]:
        async def check(_settings: Settings, given_s: float) -> Answer:
            self.asked.append((name, given_s))
            await self.is_open.wait()
            return found(Result.OK, "")

        settings = {"socket": str(self.socket), "row": f"{self.socket}.{name}", **more}
        return asyncio.ensure_future(guarded(check)(settings, timeout_s))

    def occupy(self) -> list[asyncio.Future[Answer]]:
        return [self.probe(f"slow{number}") for number in range(turns.AT_ONCE)]


@pytest.fixture
def service(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Service:
    assert turns.TURN_S < turns.WAIT_S < ANSWER_MARGIN_S
    monkeypatch.setattr(turns, "TURN_S", 60)
    monkeypatch.setattr(turns, "WAIT_S", 60)
    return Service(tmp_path)


async def test_no_turn_is_no_failure(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(turns, "WAIT_S", 0.02)
    slow = service.occupy()
    assert (await service.probe("late", 0.001))["healthy"] is None
    assert len(service.asked) == turns.AT_ONCE
    assert (await service.probe("elsewhere", 0.001, port=1))["result"] == "timeout"
    for one in slow:
        one.cancel()
    await asyncio.wait(slow)
    assert (await service.probe("late", 0.001))["result"] == "timeout"


async def test_probes_that_hang_keep_no_other_out(
    service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(turns, "TURN_S", 0.01)
    slow = service.occupy()
    assert (await service.probe("late", 0.001))["result"] == "timeout"
    service.is_open.set()
    assert all(answer["healthy"] for answer in await asyncio.gather(*slow))


async def test_who_goes_first(service: Service) -> None:
    for name in ["suspect", *["hopeless"] * (turns.URGENT_TIMEOUTS + 1)]:
        await service.probe(name, 0.001)
    probes = [*service.occupy(), *map(service.probe, ("hopeless", "left out", "suspect"))]
    await asyncio.sleep(0)
    service.is_open.set()
    await asyncio.gather(*probes)
    assert service.asked[-3:] == [("suspect", 60), ("left out", 60), ("hopeless", 60)]


async def test_waiting_for_the_first_login_costs_no_time(service: Service) -> None:
    first = service.probe("first", user="u", login_retry=60)
    await service.probe("second", 0.03, user="u", login_retry=60)
    service.is_open.set()
    await first
    assert service.asked == [("first", 60), ("second", 0.03)]
