"""Keeps each decision that led to an event, with its inputs, for `clusterctl replay`."""

import asyncio
import json
import os
from collections import deque
from collections.abc import Callable, Sequence
from pathlib import Path

import structlog

from reconciler.decide.actions import Decision, Reason
from reconciler.decide.recording import detached, dump_actions, dump_inputs, reasons_of
from reconciler.decide.snapshot import Snapshot
from reconciler.decide.ulid import RANDOM_BYTES, ulid
from reconciler.diagnostics import decisions
from reconciler.ports.clock import Clock

DELAY_S = 1.0
"""Writing is delayed by this long, so that a failover gets the processor first."""

PAUSE_S = 0.05
MAX_WAITING = 64

_Kept = tuple[Snapshot, Decision, Sequence[Reason]]


class DecisionLog:
    """Records decisions for replay. Their inputs are copied at once, and written to disk later."""

    def __init__(self, state_directory: Path, clock: Clock, version: str) -> None:
        self._directory, self._clock, self._version = state_directory, clock, version
        self._waiting: deque[_Kept] = deque(maxlen=MAX_WAITING)
        self._wake = asyncio.Event()

    def note(self, snapshot: Snapshot, decision: Decision) -> Callable[[Sequence[Reason]], None]:
        """Remember a decision with its snapshot, and return a callback that logs it.

        Call the callback with the reasons of each transaction that was committed.
        """
        inputs = detached(snapshot) if reasons_of(decision) else snapshot
        stored: list[Reason] = []

        def keep(reasons: Sequence[Reason]) -> None:
            if reasons and not stored:
                self._waiting.append((inputs, decision, stored))
                self._wake.set()
            stored.extend(reasons)

        return keep

    async def run(self) -> None:
        while True:
            await self._wake.wait()
            await self._clock.sleep(DELAY_S)
            self._wake.clear()
            for _ in range(len(self._waiting)):
                try:
                    await asyncio.to_thread(self.write, *self._waiting.popleft())
                except (OSError, TypeError, ValueError) as error:
                    log = structlog.get_logger("reconciler")
                    log.warning("decision_not_filed", error=str(error))
                await self._clock.sleep(PAUSE_S)

    def write(self, snapshot: Snapshot, decision: Decision, reasons: Sequence[Reason]) -> None:
        name = ulid(snapshot.wall, os.urandom(RANDOM_BYTES))
        whole = {
            "id": name,
            "version": self._version,
            "revision": snapshot.specs.revision,
            "inputs": dump_inputs(snapshot),
            "actions": dump_actions(decision),
        }
        summary = ", ".join(map(_summary, reasons))
        decisions.write(self._directory, name, snapshot.wall, summary, json.dumps(whole))


def _summary(reason: Reason) -> str:
    """Return the name of the event, and the objects that it is about."""
    fields = dict(reason.fields)
    objects = [f"{kind}/{fields[kind]}" for kind in ("group", "server") if fields.get(kind)]
    return " ".join((reason.name, *objects, fields.get("target", ""))).rstrip()
