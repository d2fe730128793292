"""Checks whether this server may continue an attempt to fence another server.

The check runs right before each command, and repeatedly while the fence device is working.
"""

import asyncio
import threading
from collections.abc import Coroutine
from typing import Any, TypeVar

from reconciler.decide.fencing.execution import NOT_REPEATED, NOT_SENT, needless, not_wanted
from reconciler.decide.records import FenceIntent
from reconciler.loops.state import AgentState
from reconciler.ports.power import FenceError

_Result = TypeVar("_Result")


class RightToFence:
    """Tracks whether this server is still authorised to carry out one fence request.

    Once its store session has ended, another server may take over the fence. So no command may be
    sent without a session.
    """

    def __init__(self, state: AgentState, intent: FenceIntent) -> None:
        self._state, self._intent = state, intent
        self._lock = threading.Lock()
        self._called_off = ""
        self._verdict = ""  # the last result of `_needless`, which a thread must not call
        self._sent = False

    def check(self) -> None:
        """Raise `FenceError` if no fence command may be sent any more. May be called from a thread.

        Devices call this from a thread.
        """
        with self._lock:
            text = self._called_off or self._lost() or self._not_wanted() or self._verdict
            if text:
                raise FenceError(text.replace(NOT_SENT, NOT_REPEATED) if self._sent else text)
            self._sent = True

    async def while_it_lasts(self, work: Coroutine[Any, Any, _Result]) -> _Result:
        """Run `work` while this server may still fence, and return its result.

        `work` is cancelled, and `FenceError` is raised, if this server loses that authority. The
        same happens if the fence is no longer needed or safe, and no command has been sent. If one
        has been sent, `check` only keeps it from being repeated.
        """
        self._verdict = self._needless()
        device, watch = asyncio.ensure_future(work), asyncio.ensure_future(self._over())
        try:
            await asyncio.wait({device, watch}, return_when=asyncio.FIRST_COMPLETED)
            if not device.done():
                raise FenceError(watch.result())
            return device.result()
        finally:
            for task in (device, watch):
                task.cancel()
            await asyncio.gather(device, watch, return_exceptions=True)

    async def _over(self) -> str:
        """Wait until this server must abort the fence attempt, and return the reason."""
        state = self._state
        while True:
            interval = state.specs.timing.heartbeat_interval if state.specs else 0.1
            await state.clock.sleep(interval)
            if text := self._lost():
                return text
            self._verdict = self._needless()
            if self._verdict and self._call_off(self._verdict):
                return self._verdict

    def _needless(self) -> str:
        snapshot = self._state.snapshot()
        return needless(snapshot, self._intent) if snapshot is not None else ""

    def _call_off(self, why: str) -> bool:
        """Try to cancel the fence attempt, and return whether it was cancelled.

        It cannot be cancelled once a command may have been sent; that command's result then
        decides.
        """
        with self._lock:
            if not self._sent:
                self._called_off = why
            return not self._sent

    def _lost(self) -> str:
        """Return why this server may no longer fence, or "" if it still may.

        Other servers take over the fence some time after this server's last confirmed lease
        renewal. The dead-man timeout, which is used here, expires well before that.
        """
        state, own = self._state, self._state.own_session
        is_own = own is not None and own.incarnation == self._intent.executor_incarnation
        dead_man = state.specs.timing.dead_man if state.specs else 0.0
        if is_own and state.clock.now() - state.proof_at <= dead_man:
            return ""
        return f"{state.me} lost its session in the store, and must not fence without one"

    def _not_wanted(self) -> str:
        """Return why the fence is not wanted any more, or "".

        This can change at the last moment: a device may take long to open a session, and this
        server may have been paused.
        """
        state, latest = self._state, float("inf")
        if state.fence_specs and (timing := state.fence_specs.timing).stall_tolerance:
            # This server may have received one heartbeat more than the one that decided.
            latest = state.clock.now() - timing.stall_tolerance + timing.heartbeat_interval
        return not_wanted(self._intent, state.peers.view(), latest) or ""
