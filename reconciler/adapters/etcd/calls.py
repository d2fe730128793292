"""Retries one call across the etcd members, either sequentially or hedged.

Reads and plain writes go to one member after the other. Hedged calls go to several members at short
intervals. Used by `store`; nothing here knows what a request means.
"""

import asyncio
import random
from collections.abc import Awaitable, Callable
from typing import Generic, TypeVar

from reconciler.adapters.etcd.endpoints import Endpoint, Endpoints
from reconciler.adapters.etcd.failure import AttemptFailed, Kind, indeterminate, store_error
from reconciler.adapters.etcd.wire import Wire
from reconciler.ports.store import StoreError

T = TypeVar("T")
Send = Callable[[Wire, float], Awaitable[T]]  # (member, timeout in seconds)

ATTEMPT_S = 0.7
_MIN_ATTEMPT_S = 0.01
_JITTER = random.SystemRandom()


class Calls:
    """Retries and hedges the requests of one etcd client.

    `hedge_s` is the interval between hedged attempts, `attempt_s` the timeout of the first
    attempts. `patience_s` is the minimum timeout of any call.
    """

    def __init__(
        self,
        endpoints: Endpoints,
        hedge_s: float,
        attempt_s: float = ATTEMPT_S,
        patience_s: float = 0.0,
    ) -> None:
        self._endpoints = endpoints
        self._hedge_s = hedge_s
        self._attempt_s = attempt_s
        self._patience_s = patience_s

    async def in_turn(self, what: str, send: Send[T], timeout_s: float, *, once: bool = False) -> T:
        """Send a request to one etcd member after the other, and return the first answer.

        The timeout of an attempt doubles after each round through the members. When `timeout_s` is
        over, this raises `Unavailable`.

        Set `once` for a write that must not be repeated. Then this raises `Indeterminate` as soon
        as a failed attempt may have been received by a member.
        """
        loop = asyncio.get_running_loop()
        deadline = loop.time() + max(timeout_s, self._patience_s)
        failures: list[AttemptFailed] = []
        attempt_s = self._attempt_s
        while True:
            for endpoint in self._endpoints.in_order():
                left = deadline - loop.time()
                if left < _MIN_ATTEMPT_S:
                    raise store_error(failures, what)
                # A write that is tried only once gets all the remaining time.
                budget = left if once else min(attempt_s, left)
                try:
                    return await attempt(self._endpoints, endpoint, send, budget)
                except AttemptFailed as failure:
                    failures.append(failure)
                    if failure.is_final:
                        raise store_error(failures, what) from None
                    if once and failure.may_have_happened:
                        raise indeterminate(failures, what) from None
            if all(failure.kind is Kind.UNTRUSTED for failure in failures):
                raise store_error(failures, what)
            attempt_s *= 2
            pause = self._hedge_s * _JITTER.uniform(0.5, 1.5)
            await asyncio.sleep(max(0.0, min(pause, deadline - loop.time())))

    async def hedged(
        self,
        what: str,
        send: Send[T],
        timeout_s: float,
        conclusive: Callable[[T], bool] = lambda _answer: True,
    ) -> T:
        """Send a request to one more member every `hedge_s`. Return the first conclusive answer.

        After an inconclusive answer, this waits for the attempts that are still running, because
        one of them may change the result. Raises `Indeterminate` if a member may have received the
        request but did not answer.
        """
        race = _Race(self._endpoints, what, send, conclusive)
        try:
            return await race.run(max(timeout_s, self._patience_s), self._hedge_s, self._attempt_s)
        finally:
            await race.cancel()


class _Race(Generic[T]):
    """The state of one hedged call: its running attempts, and the results of the finished ones."""

    def __init__(
        self, endpoints: Endpoints, what: str, send: Send[T], conclusive: Callable[[T], bool]
    ) -> None:
        self._endpoints = endpoints
        self._order = endpoints.in_order()
        self._what = what
        self._send = send
        self._conclusive = conclusive
        self._running: dict[asyncio.Task[T], Endpoint] = {}  # in the order of their start
        self._failures: list[AttemptFailed] = []
        self._launched = 0
        self._unknown = False
        self._held_back: list[T] = []

    async def run(self, timeout_s: float, hedge_s: float, attempt_s: float) -> T:
        loop = asyncio.get_running_loop()
        deadline = loop.time() + timeout_s
        launch_at = loop.time()
        while True:
            now = loop.time()
            if deadline - now < _MIN_ATTEMPT_S:
                raise self._out_of_time()
            if now >= launch_at and not self._held_back:
                self._launch(min(attempt_s, deadline - now))
                launch_at = now + hedge_s
            failed_before = len(self._failures)
            wake_at = deadline if self._held_back else min(launch_at, deadline)
            await self._wait(wake_at - now)
            for answer in self._collect():
                return answer
            # After a refusal, try the next member at once. If all have refused, keep to the
            # interval.
            if failed_before < len(self._failures) < len(self._order):
                launch_at = loop.time()

    def _launch(self, budget_s: float) -> None:
        endpoint = self._order[self._launched % len(self._order)]
        self._launched += 1
        task = asyncio.get_running_loop().create_task(
            attempt(self._endpoints, endpoint, self._send, budget_s)
        )
        self._running[task] = endpoint

    async def _wait(self, seconds: float) -> None:
        seconds = max(0.0, seconds)
        if self._running:
            await asyncio.wait(self._running, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
        else:
            await asyncio.sleep(seconds)

    def _collect(self) -> list[T]:
        """Process the finished attempts, and return a list with the conclusive answer, if any.

        Raise if the call is over and has no such answer.
        """
        for task in [task for task in self._running if task.done()]:
            earlier = list(self._running)[: list(self._running).index(task)]
            del self._running[task]
            failure = task.exception()
            if failure is None:
                answer = task.result()
                if self._conclusive(answer):
                    self._put_slow_last(earlier)
                    return [answer]
                self._held_back.append(answer)
            elif isinstance(failure, AttemptFailed):
                self._failures.append(failure)
                self._unknown = self._unknown or failure.may_have_happened
                if failure.is_final:
                    raise store_error(self._failures, self._what)
            else:
                raise failure
        if self._held_back and not self._running:
            if self._unknown:
                raise indeterminate(self._failures, self._what)
            return self._held_back[-1:]
        return []

    def _put_slow_last(self, earlier: list["asyncio.Task[T]"]) -> None:
        # These attempts started before the winner, so their members are slow or frozen.
        for task in earlier:
            if task in self._running and not task.done():
                self._endpoints.put_last(self._running[task])

    def _out_of_time(self) -> StoreError:
        if self._unknown or self._running or self._held_back:
            return indeterminate(self._failures, self._what)
        return store_error(self._failures, self._what)

    async def cancel(self) -> None:
        """Cancel the attempts of this hedged call that are still running."""
        running = list(self._running)
        for task in running:
            task.cancel()
        if running:
            await asyncio.wait(running)
            for task in running:
                if not task.cancelled():
                    task.exception()  # mark as retrieved: the call is decided already


async def attempt(endpoints: Endpoints, endpoint: Endpoint, send: Send[T], budget_s: float) -> T:
    """Send a request once to one etcd member, and return its answer.

    A member that fails is moved to the end of the order in which members are tried.
    """
    try:
        try:
            return await send(endpoint.wire(), budget_s)
        except AttemptFailed as failure:
            if failure.kind is not Kind.UNTRUSTED or not await endpoint.renew():
                raise
            return await send(endpoint.wire(), budget_s)
    except AttemptFailed as failure:
        if failure.is_member_away:
            endpoints.put_last(endpoint)
        raise
