"""Runs the processes for HTTP and for notices, each only while the specs have work for it.

They run at normal priority and end with the agent. Whatever a client or a receiver does happens to
them, never to the agent, which only answers their questions.
"""

import asyncio
import socket
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from reconciler import json_lines
from reconciler.adapters.journal import Journal
from reconciler.config import AgentConfig
from reconciler.decide.local.serving import why_not_serving
from reconciler.decide.servers.drain import is_leaving
from reconciler.decide.servers.health import illness_of
from reconciler.decide.servers.membership import Standing, named_in_slot, session_proven, standing
from reconciler.decide.snapshot import Snapshot, Specs
from reconciler.loops.act import wait_for
from reconciler.loops.state import AgentState
from reconciler.ports.store import Delete, StoreError, Transaction
from reconciler.sidecar_messages import LINE_LIMIT, Gauges, Outlook, Setup

SIDECARS: Mapping[str, Callable[[Specs], object]] = {
    "clusterctl.web": lambda specs: specs.listeners,
    "clusterctl.notices": lambda specs: specs.notifiers,
}
"""The module of each process, and the objects that it works for."""

SILENT_S = 60.0
"""A sidecar asks something every few seconds. After this long without a word it is killed."""

SETTLE_S = 0.1
LOOK_S = 1.0
LONGEST_PAUSE_S = 60.0
UNSTORED_AFTER_S = 3.0
_DEAD = (Standing.FENCED, Standing.OFFLINE)


class Sidecars:
    """Starts, informs and restarts the sidecars of one agent."""

    def __init__(
        self, state: AgentState, config: AgentConfig, journal: Journal, version: str
    ) -> None:
        self._state, self._config, self._journal, self._version = state, config, journal, version

    async def run(self) -> None:
        changed = self._state.new_spec_wake()
        wakes = {module: self._state.new_wake() for module in SIDECARS}
        running: dict[str, asyncio.Task[None]] = {}
        before = None
        async with asyncio.TaskGroup() as tasks:
            while True:
                changed.clear()
                specs = self._state.specs
                for module, objects in SIDECARS.items():
                    wanted = specs is not None and objects(specs)
                    if wanted and module not in running:
                        running[module] = tasks.create_task(self._keep(module, wakes[module]))
                    elif not wanted and module in running:
                        running.pop(module).cancel()
                if before is not None and specs is not None:
                    await self._forget(before, specs)
                before = specs
                await changed.wait()

    async def _forget(self, before: Specs, specs: Specs) -> None:
        """Delete the records of deleted objects, so that a new one of that name starts afresh."""
        keys, me = self._state.keys, self._state.me
        gone = [keys.delivery(name) for name in before.notifiers if name not in specs.notifiers]
        gone += [keys.listener_status(me, n) for n in before.listeners if n not in specs.listeners]
        with suppress(StoreError):  # a record without its object is never shown
            for key in gone:
                await self._state.store.commit(Transaction((), (Delete(key),)))

    async def _keep(self, module: str, wake: asyncio.Event) -> None:
        clock, pause = self._state.clock, 0.0
        while True:
            began = clock.now()
            try:
                await self._attend(module, wake)
            except* Exception as errors:  # noqa: BLE001 - a sidecar must never end the agent
                first = errors.exceptions[0]
                reason = "it hung" if isinstance(first, TimeoutError) else str(first)[:300]
                self._state.events.emit("sidecar_ended", process=module, reason=reason)
            was_steady = clock.now() - began > LONGEST_PAUSE_S
            pause = 0.0 if was_steady else min(2 * pause + 0.5, LONGEST_PAUSE_S)
            await clock.sleep(pause)

    async def _attend(self, module: str, wake: asyncio.Event) -> None:
        """Start the process and serve it. Raises when it ends or hangs."""
        ours, theirs = socket.socketpair()
        with ours:
            with theirs:
                process = await asyncio.create_subprocess_exec(
                    sys.executable, "-m", module, stdin=theirs.fileno(), start_new_session=True
                )
            try:
                reader, writer = await asyncio.open_connection(sock=ours.dup(), limit=LINE_LIMIT)
                try:
                    async with asyncio.TaskGroup() as tasks:
                        tasks.create_task(self._inform(writer, wake))
                        tasks.create_task(self._answer(reader, writer))
                finally:
                    writer.transport.abort()
            finally:
                with suppress(ProcessLookupError, TimeoutError):
                    process.kill()
                    await asyncio.wait_for(process.wait(), 1.0)

    async def _inform(self, writer: asyncio.StreamWriter, wake: asyncio.Event) -> None:
        specs, outlook = None, None
        while True:
            wake.clear()
            snapshot = self._state.snapshot()
            if snapshot is not None and (now := self._outlook(snapshot)) != outlook:
                outlook = now
                writer.write(json_lines.encode({"outlook": now.model_dump(mode="json")}))
            if snapshot is not None and snapshot.specs is not specs:
                specs = snapshot.specs
                setup = self._setup(specs).model_dump(mode="json", by_alias=True)
                writer.write(json_lines.encode({"setup": setup}))
            await writer.drain()
            await wait_for(self._state, wake, LOOK_S)
            await self._state.clock.sleep(SETTLE_S)

    def _setup(self, specs: Specs) -> Setup:
        return Setup(
            config=self._config,
            revision=specs.revision,
            listeners={name: one.spec for name, one in specs.listeners.items()},
            notifiers={name: one.spec for name, one in specs.notifiers.items()},
            servers={name: one.spec for name, one in specs.servers.items()},
            groups={name: one.spec.group for name, one in specs.resources.items()},
        )

    def _outlook(self, snapshot: Snapshot) -> Outlook:
        if not snapshot.specs.notifiers:
            return Outlook()
        found = {name: standing(snapshot, name) for name in sorted(snapshot.specs.servers)}
        return Outlook(
            online=tuple(n for n in found if found[n] in (Standing.ONLINE, Standing.SUSPECT)),
            troubled=tuple(
                name
                for name, where in found.items()
                if (where in _DEAD and not is_leaving(snapshot, name)) or illness_of(snapshot, name)
            ),
            fencing=next((name for name in found if named_in_slot(snapshot, name)), ""),
            unstored=self._journal.unstored(UNSTORED_AFTER_S),
        )

    async def _answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        answers: Mapping[str, Callable[..., object]] = {
            "alive": lambda: None,
            "emit": self._emit,
            "notified": self._journal.mark_notified,
            "serving": self._serving,
            "gauges": self._gauges,
        }
        while True:
            async with asyncio.timeout(SILENT_S):
                question = await json_lines.receive(reader)
                answer = answers[question.pop("ask")](**question)
                writer.write(json_lines.encode({"answer": answer}))
                await writer.drain()

    def _emit(self, name: str, fields: Mapping[str, Any]) -> None:
        self._journal.emit(name, **fields)

    def _serving(self, groups: list[str]) -> dict[str, str | None] | None:
        if (snapshot := self._state.snapshot()) is None:
            return None
        return {g: why_not_serving(snapshot, g) for g in groups if g in snapshot.specs.groups}

    def _gauges(self) -> dict[str, Any] | None:
        if (snapshot := self._state.snapshot()) is None:
            return None
        return Gauges(
            version=self._version,
            session=session_proven(snapshot),
            pulse=snapshot.peers.pulse_alive,
            pulse_late_s=snapshot.peers.late_ms / 1000,
            healthy=illness_of(snapshot, snapshot.me) is None,
            heard={
                name: {p: v.heard_at is not None and v.missed < 2 for p, v in peer.paths.items()}
                for name, peer in snapshot.peers.peers.items()
                if peer.silent or not peer.distant
            },
            serving={g: why_not_serving(snapshot, g) is None for g in snapshot.specs.groups},
            events=self._journal.counts,
        ).model_dump()
