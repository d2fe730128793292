"""Runs systemd jobs, and waits for them and for state changes of units."""

import asyncio
import time
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Collection, Iterator
from contextlib import contextmanager
from typing import Any

from reconciler import patience
from reconciler.adapters.linux.systemd_bus import ANSWER_TIMEOUT_S, MANAGER, SYSTEMD, SystemdBus
from reconciler.adapters.linux.unit_facts import path_of
from reconciler.adapters.linux.unit_set import Action, UnitSet
from reconciler.ports.host import HostError

POLL_INTERVAL_S = 1.0
"""Polling interval for the state, because signals are lost when the connection breaks."""
KEPT_RESULTS = 100
MARGIN_S = 30.0
"""The time that a caller gets beyond the unit's timeout, to kill it and to collect the reason."""
MAX_EXTENDED_S = 86400.0


class UnitJobs:
    """Tracks systemd's jobs and unit signals over one connection to the D-Bus at `address`."""

    def __init__(self, address: str) -> None:
        self.bus = SystemdBus(address, self._heard, self._wake_all)
        self._waiters: dict[str, set[asyncio.Future[None]]] = {}
        self._results: OrderedDict[str, str] = OrderedDict()
        self._last: dict[str, tuple[int, str]] = {}  # time and result of each unit's last job

    async def listen(self, units: Collection[str]) -> None:
        await self.bus.listen(*(rule for unit in units for rule in _rules(unit)))

    def finished_since(self, unit: str, monotonic_us: int) -> bool:
        """Return whether a job of the unit was seen to finish at this time or later."""
        return self._last.get(unit, (0, ""))[0] >= monotonic_us

    def last_result(self, unit: str) -> str:
        """Return the result of the unit's last job, even if another program requested it."""
        return self._last.get(unit, (0, "done"))[1]

    async def run(
        self,
        member: str,
        unit: str,
        mode: str = "replace",
        *more: object,
        check: Callable[[], None] | None = None,
    ) -> str:
        """Ask systemd to start or stop the unit. Return the job's result, such as "done"."""
        await self.listen([unit])
        signature = "ssa(sv)a(sa(sv))" if more else "ss"
        (job,) = await self.bus.call(member, signature, unit, mode, *more, check=check)
        while job not in self._results:
            with self.waiter([unit]) as waiter:
                told, _ = await asyncio.wait({waiter}, timeout=POLL_INTERVAL_S)
            if not told and not await self._is_queued(unit, job):
                return self._results.pop(job, "done")  # its signal was lost: the state will tell
        return self._results.pop(job)

    async def _is_queued(self, unit: str, job: str) -> bool:
        """Return True if systemd still has the job queued, or if systemd cannot be queried."""
        try:
            ((found,),) = await self.bus.call("ListUnitsByNames", "as", [unit])
        except HostError:
            await asyncio.sleep(POLL_INTERVAL_S / 10)
            return True
        return bool(found[9] == job)

    # -- signals ---------------------------------------------------------------------------------

    def _heard(self, path: str, member: str, content: list[Any]) -> None:
        if member == "JobRemoved":
            _, job, unit, result = content
            self._results[job] = result
            self._last[unit] = (time.monotonic_ns() // 1000, result)
            while len(self._results) > KEPT_RESULTS:
                self._results.popitem(last=False)
            self.wake(unit)
        elif member == "PropertiesChanged":
            for unit in [unit for unit in self._waiters if path_of(unit) == path]:
                self.wake(unit)

    @contextmanager
    def waiter(self, units: Collection[str]) -> Iterator["asyncio.Future[None]"]:
        """Yield a future that is done at the next signal about any of these units."""
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        for unit in units:
            self._waiters.setdefault(unit, set()).add(waiter)
        try:
            yield waiter
        finally:
            for unit in set(units):
                self._waiters[unit].discard(waiter)
                if not self._waiters[unit]:
                    del self._waiters[unit]

    def wake(self, unit: str) -> None:
        for waiter in self._waiters.get(unit, ()):
            if not waiter.done():
                waiter.set_result(None)

    def _wake_all(self) -> None:
        """Wake all waiters to check again, because signals may have been lost."""
        for unit in tuple(self._waiters):
            self.wake(unit)


async def finishes(
    work: "asyncio.Future[Any]",
    read: Callable[[], Awaitable[UnitSet]],
    action: Action,
    limit_s: float,
) -> bool:
    """Wait for a start or stop of units to finish, and return whether it did.

    This waits for `limit_s` seconds, and then for as long as the units make progress. The caller's
    own timeout is extended to match.
    """
    now = asyncio.get_running_loop().time
    wait_s, confirmed, end = limit_s, now() + limit_s, now() + limit_s + MAX_EXTENDED_S
    while now() < end:
        patience.extend(wait_s + MARGIN_S)
        await asyncio.wait({work}, timeout=wait_s)
        if work.done() or not limit_s:
            break
        wait_s = POLL_INTERVAL_S
        try:
            if not (await read()).is_in_time(action, limit_s):
                # One unit may just have finished, and the next one not yet begun.
                await asyncio.wait({work}, timeout=min(limit_s, POLL_INTERVAL_S))
                if work.done() or not (await read()).is_in_time(action, limit_s):
                    break
            confirmed = now()
        except HostError:
            if now() > confirmed + ANSWER_TIMEOUT_S:  # a restart of D-Bus takes less
                break
    return work.done()


def _rules(unit: str) -> tuple[str, str]:
    """Return the D-Bus match rules for a unit's changes and the ends of its jobs."""
    sender = f"type='signal',sender='{SYSTEMD}'"
    return (
        f"{sender},path='{path_of(unit)}',member='PropertiesChanged'",
        f"{sender},path='{MANAGER}',member='JobRemoved',arg2='{unit}'",
    )
