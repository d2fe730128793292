"""Runs the HTTP and notification processes (sidecars), each only while it has work.

They run at normal priority and exit with the agent; the HTTP process first keeps answering load
balancers while the agent restarts. They isolate the agent from clients and receivers: the agent
only answers their requests.
"""

import asyncio
import socket
import subprocess
import threading
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from contextlib import ExitStack, asynccontextmanager, suppress
from typing import Any

from reconciler import children, json_lines
from reconciler.adapters.journal import Journal
from reconciler.config import AgentConfig
from reconciler.decide.local.serving import is_being_adopted, valid_without_agent, why_not_serving
from reconciler.decide.records.notices import ListenerStatus
from reconciler.decide.servers.drain import is_leaving
from reconciler.decide.servers.health import illness_of
from reconciler.decide.servers.membership import Standing, named_in_slot, session_proven, standing
from reconciler.decide.snapshot import Snapshot, Specs
from reconciler.loops.act import wait_for
from reconciler.loops.state import AgentState
from reconciler.ports.store import Delete, Put, StoreError, Transaction
from reconciler.sidecar_messages import LINE_LIMIT, Gauges, Outlook, Setup
from specs.instances import is_instance

WEB, NOTICES = "clusterctl.web", "clusterctl.notices"
API_SOCKET = "api.sock"

SILENT_S = 60.0
"""A sidecar that sends nothing for this long is killed. Normally it asks every few seconds."""

SETTLE_S = 0.1
POLL_S = 1.0
MAX_BACKOFF_S = 60.0
UNSTORED_AFTER_S = 3.0
_DEAD = (Standing.FENCED, Standing.OFFLINE)


class Sidecars:
    """Supervises the agent's HTTP and notification processes, and answers their requests."""

    def __init__(
        self, state: AgentState, config: AgentConfig, journal: Journal, version: str
    ) -> None:
        self._state, self._config, self._journal, self._version = state, config, journal, version
        self._api_socket: socket.socket | None = None
        self._informed: set[str] = set()
        self._unsaved: dict[str, ListenerStatus] = {}
        self._web_wanted = state.new_spec_wake()

    async def run(self) -> None:
        changed, for_notices = self._state.new_spec_wake(), self._state.new_wake()
        notices: asyncio.Task[None] | None = None
        before = None
        async with self._listening(), asyncio.TaskGroup() as tasks:
            tasks.create_task(self._keep(WEB, self._state.new_wake()))
            while True:
                changed.clear()
                specs = self._state.specs
                if specs is not None and specs.notifiers and not self._is_witness():
                    notices = notices or tasks.create_task(self._keep(NOTICES, for_notices))
                elif notices is not None:
                    notices.cancel()
                    notices = None
                if before is not None and specs is not None:
                    await self._forget(before, specs)
                before = specs
                await changed.wait()

    def _is_witness(self) -> bool:
        """Return whether this is a witness, which lacks secrets and shares its machine's ports."""
        return self._state.specs is not None and self._state.me in self._state.specs.witnesses

    def _has_listeners(self) -> bool:
        return bool(self._state.specs and self._state.specs.listeners) and not self._is_witness()

    @asynccontextmanager
    async def _listening(self) -> AsyncIterator[None]:
        """Listen on the API socket.

        The agent does not accept connections itself. When a client connects, it starts the HTTP
        process.
        """
        path = self._config.run_directory / API_SOCKET
        with socket.socket(socket.AF_UNIX) as listening:
            try:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.unlink(missing_ok=True)
                listening.bind(str(path))
                path.chmod(0o600)
                listening.listen()
                self._api_socket = listening
            except OSError as error:
                self._state.events.emit("listener_failed", listener=API_SOCKET, reason=str(error))
            yield

    async def _until_web_is_wanted(self) -> None:
        """Wait until the specs contain a Listener, or a client connects to the API socket."""
        loop, has_client = asyncio.get_running_loop(), asyncio.Event()

        def on_client() -> None:
            has_client.set()
            self._web_wanted.set()

        with ExitStack() as stack:
            if self._api_socket is not None:
                loop.add_reader(self._api_socket, on_client)
                stack.callback(loop.remove_reader, self._api_socket)
            while not (has_client.is_set() or self._has_listeners()):
                self._web_wanted.clear()
                await self._web_wanted.wait()

    async def _forget(self, before: Specs, specs: Specs) -> None:
        """Delete the records of deleted objects, so that a reused name inherits no state."""
        keys, me = self._state.keys, self._state.me
        gone = [keys.delivery(name) for name in before.notifiers if name not in specs.notifiers]
        gone += [keys.listener_status(me, n) for n in before.listeners if n not in specs.listeners]
        with suppress(StoreError):  # a record without its object is never shown
            for key in gone:
                await self._state.store.commit(Transaction((), (Delete(key),)))

    async def _keep(self, module: str, wake: asyncio.Event) -> None:
        clock, pause = self._state.clock, 0.0
        while True:
            if module == WEB:
                await self._until_web_is_wanted()
            began = clock.now()
            try:
                await self._attend(module, wake)
            except* Exception as errors:  # noqa: BLE001 - a sidecar must never end the agent
                first = errors.exceptions[0]
                hung = isinstance(first, TimeoutError)
                reason = "the process stopped responding" if hung else str(first)[:300]
                self._state.events.emit("sidecar_ended", process=module, reason=reason)
            was_steady = clock.now() - began > MAX_BACKOFF_S
            pause = 0.0 if was_steady else min(2 * pause + 0.5, MAX_BACKOFF_S)
            await clock.sleep(pause)

    async def _attend(self, module: str, wake: asyncio.Event) -> None:
        """Start the sidecar and answer its requests. Raises if it hangs or exits prematurely."""
        fd = self._api_socket.fileno() if self._api_socket and module == WEB else None
        self._informed.discard(module)
        ours, theirs = socket.socketpair()
        with ours:
            with theirs:
                # Not an asyncio subprocess, which would be killed when the agent exits.
                process = subprocess.Popen(  # noqa: ASYNC220
                    children.command(module, site=True),
                    stdin=theirs.fileno(),
                    start_new_session=True,
                    pass_fds=() if fd is None else (fd,),
                )
            try:
                reader, writer = await asyncio.open_connection(sock=ours.dup(), limit=LINE_LIMIT)
                try:
                    async with asyncio.TaskGroup() as tasks:
                        informing = tasks.create_task(self._inform(module, fd, writer, wake))
                        await self._answer(module, reader, writer, wake)
                        informing.cancel()
                finally:
                    writer.transport.abort()
            except asyncio.CancelledError:
                if module == WEB:  # it ends by itself once its socket is closed
                    threading.Thread(target=process.wait, daemon=True).start()
                else:
                    await _kill(process)
                raise
            except BaseException:
                await _kill(process)
                raise
            await _kill(process)

    async def _inform(
        self, module: str, fd: int | None, writer: asyncio.StreamWriter, wake: asyncio.Event
    ) -> None:
        specs, outlook = None, None
        while True:
            wake.clear()
            snapshot = self._state.snapshot() if module == NOTICES else None
            if snapshot is not None and (now := self._outlook(snapshot)) != outlook:
                outlook = now
                writer.write(json_lines.encode({"outlook": now.model_dump(mode="json")}))
            # The API is also for a cluster without specs, and for one without a quorum.
            is_known = snapshot is not None or module == WEB
            if is_known and (module not in self._informed or self._state.specs is not specs):
                self._informed.add(module)
                specs = self._state.specs
                setup = self._setup(specs, fd).model_dump(mode="json", by_alias=True)
                writer.write(json_lines.encode({"setup": setup}))
            await writer.drain()
            if module == WEB:
                await self._save_listeners()
            await wait_for(self._state, wake, POLL_S)
            await self._state.clock.sleep(SETTLE_S)

    async def _save_listeners(self) -> None:
        state = self._state
        with suppress(StoreError):  # tried again at the next check
            for name, status in tuple(self._unsaved.items()):
                if state.specs is not None and name in state.specs.listeners:
                    put = Put(state.keys.listener_status(state.me, name), status.to_bytes())
                    await state.store.commit(Transaction((), (put,)))
                if self._unsaved[name] is status:
                    del self._unsaved[name]

    def _setup(self, specs: Specs | None, api_socket: int | None) -> Setup:
        if specs is None:
            return Setup(config=self._config, revision=0, api_socket=api_socket)
        return Setup(
            api_socket=api_socket,
            config=self._config,
            revision=specs.revision,
            listeners={
                name: one.spec for name, one in specs.listeners.items() if self._has_listeners()
            },
            notifiers={name: one.spec for name, one in specs.notifiers.items()},
            servers={name: one.spec for name, one in specs.servers.items()},
            groups={name: one.spec.group for name, one in specs.resources.items()},
        )

    def _outlook(self, snapshot: Snapshot) -> Outlook:
        if not snapshot.specs.notifiers:
            return Outlook()
        found = {name: standing(snapshot, name) for name in sorted(snapshot.specs.servers)}
        senders = snapshot.specs.workers
        return Outlook(
            online=tuple(n for n in senders if found[n] in (Standing.ONLINE, Standing.SUSPECT)),
            troubled=tuple(
                name
                for name, where in found.items()
                if (where in _DEAD and not is_leaving(snapshot, name)) or illness_of(snapshot, name)
            ),
            fencing=next((name for name in found if named_in_slot(snapshot, name)), ""),
            unstored=self._journal.unstored(UNSTORED_AFTER_S),
        )

    async def _answer(
        self,
        module: str,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        wake: asyncio.Event,
    ) -> None:
        """Answer a sidecar process's requests until it reports that it has finished."""

        def anew() -> str:
            self._informed.discard(module)
            wake.set()
            return "anew"

        def listening(name: str, status: object) -> None:
            self._unsaved[name] = ListenerStatus.model_validate(status)
            wake.set()

        answers: Mapping[str, Callable[..., object]] = {
            "alive": lambda: None,
            "anew": anew,
            "listening": listening,
            "emit": self._emit,
            "notified": self._journal.mark_notified,
            "serving": self._serving,
            "grants": self._grants,
            "gauges": self._gauges,
        }
        while True:
            async with asyncio.timeout(SILENT_S):
                question = await json_lines.receive(reader)
                if question["ask"] == "done":
                    return
                answer = answers[question.pop("ask")](**question)
                writer.write(json_lines.encode({"answer": answer}))
                await writer.drain()

    def _emit(self, name: str, fields: Mapping[str, Any]) -> None:
        self._journal.emit(name, **fields)

    def _serving(self, groups: list[str]) -> dict[str, str | None] | None:
        if (snapshot := self._state.snapshot()) is None:
            return None
        return {group: why_not_serving(snapshot, group) for group in user_groups(snapshot, groups)}

    def _grants(self, groups: list[str]) -> dict[str, Any] | None:
        if (snapshot := self._state.snapshot()) is None:
            return None
        known = user_groups(snapshot, groups)
        until = {group: valid_without_agent(snapshot, group) for group in known}
        return {
            "granted": {g: (snapshot.local_groups[g].epoch, at) for g, at in until.items() if at},
            "adopting": [group for group in known if is_being_adopted(snapshot, group)],
        }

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
            serving={
                g: why_not_serving(snapshot, g) is None
                for g in user_groups(snapshot, snapshot.specs.groups)
            },
            events=self._journal.counts,
        ).model_dump()


async def _kill(process: "subprocess.Popen[bytes]") -> None:
    process.kill()
    with suppress(subprocess.TimeoutExpired):
        await asyncio.to_thread(process.wait, 1.0)


def user_groups(snapshot: Snapshot, groups: Iterable[str]) -> list[str]:
    """Return those of the groups that are in the specs, without the derived ones of instances."""
    return [group for group in groups if group in snapshot.specs.groups and not is_instance(group)]
