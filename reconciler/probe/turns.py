"""Limits the number of concurrent probes of one service, so that they do not overload it."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import lru_cache
from urllib.parse import urlsplit

from reconciler.probe.answer import Answer
from reconciler.probe.result import Result, Settings, found

AT_ONCE = 4
WAIT_S = 5.0
"""Maximum queueing time before a probe's timeout starts. It must fit into ANSWER_MARGIN_S."""

TURN_S = 3.0
"""After this time a running probe releases its slot, so that hanging probes do not block others."""

URGENT_TIMEOUTS = 5
"""A monitor gets priority after each of its first timeouts, so that queueing cannot delay recovery.
"""


@dataclass
class _Monitor:
    served_at: float = float("-inf")
    timeouts: int = 0

    def rank(self) -> tuple[int, float]:
        return -self.timeouts if self.timeouts <= URGENT_TIMEOUTS else 0, self.served_at


class _Queue:
    def __init__(self) -> None:
        self._waiting: dict[asyncio.Future[None], tuple[int, float]] = {}
        self._running: dict[asyncio.Future[None], asyncio.TimerHandle] = {}

    def join(self, monitor: _Monitor) -> asyncio.Future[None]:
        """Queue a monitor's probe, and return a future that completes when the probe may run."""
        turn = asyncio.get_running_loop().create_future()
        self._waiting[turn] = monitor.rank()
        self._admit()
        return turn

    def leave(self, turn: asyncio.Future[None]) -> None:
        self._waiting.pop(turn, None)
        if timer := self._running.pop(turn, None):
            timer.cancel()
            self._admit()

    def _admit(self) -> None:
        if self._waiting and len(self._running) < AT_ONCE:
            turn = min(self._waiting, key=self._waiting.__getitem__)
            del self._waiting[turn]
            self._running[turn] = turn.get_loop().call_later(TURN_S, self.leave, turn)
            turn.set_result(None)


@lru_cache(maxsize=4096)
def _queue(*_service: object) -> _Queue:
    return _Queue()


@lru_cache(maxsize=16384)
def _monitor(_row: str | None) -> _Monitor:
    return _Monitor()


async def in_turn(settings: Settings, probe: Callable[[], Awaitable[Answer]]) -> Answer:
    """Run `probe` once the limit on concurrent probes of its service allows it.

    If the probe never gets its turn, the result does not count as a failure.
    """
    service = [settings.get(key) for key in ("address", "port", "socket", "source")]
    if not any(service):  # a management command
        return await probe()
    url = urlsplit(settings.get("url", ""))
    queue, monitor = _queue(*service, url.port or url.scheme), _monitor(settings.get("row"))
    turn = queue.join(monitor)
    try:
        if not turn.done():
            await asyncio.wait([turn], timeout=WAIT_S)
        if not turn.done():
            reason = (
                f"not probed: other monitors kept this service busy for {WAIT_S:g} s; "
                "if this continues, use fewer monitors or longer intervals"
            )
            return found(Result.MISCONFIGURED, reason)
        monitor.served_at = turn.get_loop().time()
        answer = await probe()
        monitor.timeouts = monitor.timeouts + 1 if answer.get("result") == Result.TIMEOUT else 0
        return answer
    finally:
        queue.leave(turn)
