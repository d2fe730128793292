"""The agent's connection to the heartbeat daemon (`ports.peers.Peers`).

The agent creates one and runs `run()`.

It connects, configures the daemon, and repeats everything after a reconnect. It starts a daemon if
there is none, and replaces one that hangs or is too old for a pair. Closing it leaves the daemon
running, so that this server's heartbeats continue while the agent restarts.
"""

import asyncio
import json
import math
import os
import secrets
import socket
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from reconciler.adapters.peers.configuration import KillEntry, PulseConfiguration
from reconciler.adapters.peers.spawn import (
    has_ended,
    is_running,
    kill_pulse,
    lock_holder,
    pulse_pid,
    spawn_pulse,
    try_connect,
)
from reconciler.adapters.peers.view import (
    PulseStatus,
    is_heard_again,
    parse_status,
    parse_view,
    waking_parts,
)
from reconciler.adapters.ticks import until_tick
from reconciler.decide.hearing import PeersView
from reconciler.ports.clock import Clock
from reconciler.ports.events import Events
from reconciler.pulse.link import receive_message

_CHECK_EVERY_S = 0.25
_RETRY_S = 0.1
_START_S = 5.0
_MAX_BACKOFF_S = 2.0
_REARM_S = 0.5
_FRESH_PROOF_S = 1.0
_HANG_FACTOR = 2  # a pulse that is silent for twice as long as promised will not recover


class PulseError(Exception):
    """Raised when the heartbeat daemon cannot be started, or refuses a message."""


class LentWatchdog:
    """Passes the open watchdog descriptor from a running heartbeat daemon to a restarted agent.

    `asked` is set once this connection has sent its request.
    """

    def __init__(self) -> None:
        self._descriptors: list[int] = []
        self.asked = False

    def keep(self, descriptors: Sequence[int]) -> None:
        """Take over the descriptors that arrived with a message."""
        for descriptor in descriptors:
            os.set_inheritable(descriptor, False)  # Python makes received ones inheritable
            self._descriptors.append(descriptor)

    def take(self) -> int | None:
        """Return the received watchdog descriptor, or None. The caller must close it."""
        return self._descriptors.pop() if self._descriptors else None

    def forget(self) -> None:
        """Close unclaimed descriptors, because the connection has ended."""
        while (descriptor := self.take()) is not None:
            os.close(descriptor)
        self.asked = False


class PulsePeers:
    """The connection to the heartbeat daemon.

    `socket_path` is the daemon's socket, and `state_path` its state file. `log_path` is its log; by
    default it uses our standard error. `heard_again` is called when a server's heartbeats resume on
    a path.
    """

    def __init__(
        self,
        socket_path: Path,
        *,
        clock: Clock,
        state_path: Path | None = None,
        log_path: Path | None = None,
        events: Events | None = None,
        heard_again: Callable[[], None] = lambda: None,
    ) -> None:
        self._socket_path = socket_path
        self._state_path = state_path
        self._log_path = log_path
        self._clock = clock
        self._events = events
        self._heard_again = heard_again
        self._socket: socket.socket | None = None
        self._lost: asyncio.Future[None]  # made with each connection
        self._child: int | None = None
        self._configuration: PulseConfiguration | None = None
        self._kill_list: list[KillEntry] | None = None
        self._kill_serial, self._is_registered = 0, False
        self._report: dict[str, Any] | None = None
        self._watchdog: tuple[int, float, float] | None = None
        self._armed_as: tuple[float, float] | None = None  # requested and actual timeout
        self._watchdog_sent_at = clock.now()
        self._lent = LentWatchdog()
        self._hold: bool | None = None
        self._pair: dict[str, Any] | None = None
        self._view = PeersView(taken_at=clock.now())
        self._status = PulseStatus()
        self._waking = waking_parts(self._view, self._status)
        self._was_alive = self._was_reporting = self._is_reconfigured = self._has_replaced = False
        self._sign_at = clock.now()  # time of the last message, or since when one is due
        self._generation = 0
        self._returned = 0
        self._waiters: set[asyncio.Future[None]] = set()
        self._configured = asyncio.Event()
        self._refusal: str | None = None

    # -- the port -------------------------------------------------------------------------------

    def view(self) -> PeersView:
        """Return the daemon's latest view of the peers, and whether the daemon is alive now."""
        alive, paused = self._is_alive(), self._status.paused
        if (alive, paused) != (self._view.pulse_alive, self._view.paused):
            self._view = replace(self._view, pulse_alive=alive, paused=paused)
        return self._view

    async def changed(self) -> None:
        """Wait until the view of the peers has changed since the last call of this method."""
        while self._returned == self._generation:
            waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
            self._waiters.add(waiter)
            try:
                await waiter
            finally:
                self._waiters.discard(waiter)
        self._returned = self._generation

    def report(self, *, store: str, proven_at: float | None, generation: int = 0) -> None:
        """Send the store session's state to the heartbeat daemon; see `ports.peers.Peers.report`.

        Call this at each renewal, and at least once a second.
        """
        self._report = {"op": "report", "store": store, "proven_at": proven_at}
        self._report["generation"] = generation
        self._send(self._report)

    def stretch(self, hold: str, until: float) -> None:
        """Tell the heartbeat daemon about an `agent hold`; see `ports.peers.Peers.stretch`.

        The message is not resent after a reconnect, because the daemon's next view shows whether it
        is still needed.
        """
        self._send({"op": "stretch", "hold": hold, "until": until})

    def confirm(self, groups: Sequence[str], sent_at: float) -> None:
        """Report that the store confirmed we own these groups; see `ports.peers.Peers.confirm`.

        The confirmation is valid only briefly, so it is not resent after a reconnect.
        """
        self._send({"op": "confirm", "groups": list(groups), "sent_at": sent_at})

    def end_frozen(self, groups: Sequence[str]) -> None:
        """Ask the heartbeat daemon to kill frozen groups; see `ports.peers.Peers.end_frozen`.

        The request is not resent after a reconnect, because the daemon's next view shows which
        groups are still frozen.
        """
        self._send({"op": "end-frozen", "groups": list(groups)})

    def tell_pair(self, word: str, *, keeps: bool) -> None:
        """See `ports.peers.Peers.tell_pair`. This is repeated after each reconnect."""
        self._pair = {"op": "pair", "word": word, "keeps": keeps}
        self._send(self._pair)

    # -- beyond the port ------------------------------------------------------------------------

    def configure(self, configuration: PulseConfiguration) -> None:
        """Configure the heartbeat daemon. This is repeated after each reconnect."""
        same = configuration == self._configuration and self._refusal is None
        if same and self._configured.is_set():
            return  # otherwise each `apply` would make the pulse look dead for a moment
        self._configuration = configuration
        self._configured.clear()
        self._refusal, self._is_reconfigured = None, True
        self._send(configuration.message())

    def register(self, entries: Sequence[KillEntry]) -> None:
        """Replace the kill list of the dead-man switch (see `configuration.kill_*`)."""
        self._kill_list = list(entries)
        self._send_kill_list()

    def is_registered(self) -> bool:
        """Return whether a running daemon has confirmed the newest kill list."""
        return self._is_registered and self._socket is not None and self._is_alive()

    def _send_kill_list(self) -> None:
        self._kill_serial, self._is_registered = self._kill_serial + 1, False
        self._send({"op": "register-kill", "entries": self._kill_list, "serial": self._kill_serial})

    def arm(self, descriptor: int, timeout_s: float, stall_s: float = 0.0) -> None:
        """Let the heartbeat daemon feed this watchdog. This is repeated after each reconnect.

        The descriptor remains ours: while we hold it, the device stays open even if the daemon
        exits.
        """
        self._watchdog = descriptor, timeout_s, stall_s
        self._send_watchdog()

    def borrow_watchdog(self) -> int | None:
        """Return the watchdog that the daemon feeds, as a descriptor that the caller owns.

        Return None if the daemon has not responded yet, or if it has no watchdog. The caller should
        try again at its next poll.
        """
        if not self._lent.asked and self._socket is not None:
            self._lent.asked = True
            self._send({"op": "lend-watchdog"})
        return self._lent.take()

    def hold(self, wanted: bool) -> None:
        """Send `ports.peers.Peers.hold` to the daemon. This is repeated after each reconnect."""
        self._hold = wanted
        self._send({"op": "hold", "hold": wanted})

    def set_self_fencing(self, wanted: bool) -> None:
        """Turn self-fencing on or off; see `ports.peers.Peers.set_self_fencing`.

        The setting is not resent after a reconnect, because a new heartbeat daemon inherits it.
        """
        self._send({"op": "self-fencing", "wanted": wanted})

    def status(self) -> PulseStatus:
        """Return what the heartbeat daemon last reported about itself."""
        return self._status

    async def ready(self, timeout_s: float = _START_S) -> None:
        """Wait until the heartbeat daemon has applied our configuration.

        `run()` must be running in another task. Raises `PulseError`.
        """
        try:
            async with asyncio.timeout(timeout_s):
                await self._configured.wait()
        except TimeoutError:
            raise PulseError(
                f"no heartbeat daemon answered on {self._socket_path} in {timeout_s} s"
            ) from None
        if self._refusal is not None:
            raise PulseError(f"the heartbeat daemon refused its configuration: {self._refusal}")

    # -- supervision ----------------------------------------------------------------------------

    async def run(self) -> None:
        """Stay connected to a working daemon until cancelled. The daemon then keeps running."""
        pause = _RETRY_S
        try:
            while True:
                try:
                    await self._connect()
                    pause = _RETRY_S
                    await self._supervise()
                except OSError as error:
                    self._emit("pulse_unreachable", reason=str(error))
                    pause = min(pause * 2, _MAX_BACKOFF_S)
                self._disconnect()
                self._notice()
                await asyncio.sleep(pause * secrets.SystemRandom().uniform(0.5, 1.0))
        finally:
            self._disconnect()

    async def stop_pulse(self, timeout_s: float = _START_S) -> None:
        """Stop the heartbeat daemon because this server leaves the cluster.

        Call this after cancelling `run()`.
        """
        try:
            sock = try_connect(self._socket_path)
        except OSError:
            return
        with sock:
            pid = pulse_pid(sock)
            with suppress(OSError):
                sock.send(b'{"op":"stop"}')
            deadline = self._clock.now() + timeout_s
            while is_running(pid):
                if self._clock.now() > deadline:
                    kill_pulse(pid)
                    break
                await asyncio.sleep(0.02)
        self._reaped()

    async def _connect(self) -> None:
        """Connect, starting a heartbeat daemon first if none listens. Raises `OSError`."""
        deadline = self._clock.now() + _START_S
        self._reaped()
        while True:
            try:
                sock = try_connect(self._socket_path)
                break
            except (FileNotFoundError, ConnectionRefusedError):
                if self._clock.now() > deadline:
                    raise
            except BlockingIOError:  # the pulse hangs, and its queue is full
                self._kill_hung(lock_holder(self._socket_path))
                raise
            if self._child is None or self._reaped():
                self._child = spawn_pulse(self._socket_path, self._state_path, self._log_path)
                self._emit("pulse_started", pid=self._child)
            await asyncio.sleep(0.02)
        self._socket = sock
        self._lost = asyncio.get_running_loop().create_future()
        self._configured.clear()
        self._armed_as, self._is_reconfigured = None, False
        self._sign_at = self._clock.now()
        asyncio.get_running_loop().add_reader(sock.fileno(), self._readable)
        self._send_watchdog()
        if self._pair is not None:
            self._send(self._pair)
        if self._configuration is not None:
            self._send(self._configuration.message())
        if self._hold is not None:
            self._send({"op": "hold", "hold": self._hold})
        # Send the proof before the kill list, whose entries are judged by the newest proof.
        if self._report is not None:
            self._send(self._report)
        if self._kill_list is not None:
            self._send_kill_list()

    async def _supervise(self) -> None:
        """Return when the connection is gone. Kill a heartbeat daemon that hangs."""
        checked_at = self._clock.now()
        while self._socket is not None:
            await asyncio.wait({self._lost}, timeout=until_tick(checked_at, _CHECK_EVERY_S))
            self._notice()
            now = self._clock.now()
            if now - checked_at > 2 * _CHECK_EVERY_S:
                self._sign_at = now  # this process was late itself, so restart the pulse's time
            checked_at = now
            if self._socket is None:
                return
            if now - self._sign_at > _HANG_FACTOR * self._promise():
                self._kill_hung(pulse_pid(self._socket))
                return
            if self._should_replace(now) and kill_pulse(pid := pulse_pid(self._socket)):
                self._has_replaced = True
                self._emit("pulse_replaced", pid=pid)
                return

    def _should_replace(self, now: float) -> bool:
        """Return whether the daemon is too old for a pair, and a new one can be started now.

        That is the same as a crash of the daemon: the new one inherits its deadlines. Meanwhile the
        store shows that this server is alive, and our descriptor keeps the watchdog open.
        """
        view, report = self.view(), self._report or {}
        if view.carries_pair or self._has_replaced or not (self._pair and self._pair["word"]):
            return False
        proven_at = report.get("proven_at") if report.get("store") == "quorum" else None
        return (
            view.pulse_alive
            and self._configured.is_set()
            and proven_at is not None
            and now - proven_at <= _FRESH_PROOF_S
            and not (view.paused or view.condemned or view.frozen or view.asks)
            and not any(peer.suspect or peer.silent for peer in view.peers.values())
            and (self._watchdog is not None or not view.watchdog_s)
        )

    def _kill_hung(self, pid: int | None) -> None:
        killed = pid is not None and kill_pulse(pid)
        self._emit("pulse_hung", pid=pid, killed=killed)

    def _reaped(self) -> bool:
        if self._child is not None and has_ended(self._child):
            self._child = None
            return True
        return False

    def _disconnect(self) -> None:
        sock, self._socket = self._socket, None
        self._lent.forget()
        if sock is not None:
            asyncio.get_running_loop().remove_reader(sock.fileno())
            sock.close()
            self._lost.set_result(None)

    # -- messages -------------------------------------------------------------------------------

    def _send(self, message: dict[str, Any]) -> None:
        if self._socket is None:
            return  # everything is repeated after a reconnect
        try:
            self._socket.send(json.dumps(message, separators=(",", ":")).encode())
        except OSError as error:
            if message["op"] == "report" and isinstance(error, BlockingIOError):
                return  # the next report repeats everything
            self._disconnect()

    def _send_watchdog(self) -> None:
        if self._socket is None or self._watchdog is None:
            return
        descriptor, timeout, stall = self._watchdog
        self._watchdog_sent_at = self._clock.now()
        message = json.dumps({"op": "watchdog", "timeout": timeout, "stall": stall}).encode()
        try:
            socket.send_fds(self._socket, [message], [descriptor])
        except OSError:
            self._disconnect()

    def _readable(self) -> None:
        while self._socket is not None:
            try:
                raw, lent = receive_message(self._socket, 1)
            except BlockingIOError:
                return
            except OSError:
                raw, lent = b"", []
            if not raw:
                self._disconnect()
                return
            self._lent.keep(lent)
            self._take(json.loads(raw))

    def _take(self, message: dict[str, Any]) -> None:
        op = message.get("op")
        self._sign_at = self._clock.now()
        if op == "view":
            if "paused" in message:  # else it is not configured yet, and knows no peers
                self._take_view(message)
        elif op == "hello":
            self._status = PulseStatus(
                pid=message["pid"],
                realtime=message["realtime"],
                locked=message["locked"],
                warnings=tuple(message["warnings"]),
            )
            self._warn(())
        elif op == "configured":
            self._configured.set()
            self._notice()
        elif op == "registered":  # daemons before 0.3.0 do not repeat the serial number
            self._is_registered = message.get("serial", self._kill_serial) == self._kill_serial
        elif op == "watchdog-armed":
            self._take_armed(message)
        elif op == "watchdog-failed":
            self._emit("watchdog_failed", error=str(message.get("reason")))
        elif op == "refused" and message.get("what") != "pair":  # see `_should_replace`
            self._emit("pulse_refused", what=message.get("what"), reason=message.get("reason"))
            if message.get("what") == "configure":
                self._refusal = str(message.get("reason"))
                self._configured.set()

    def _take_view(self, message: dict[str, Any]) -> None:
        before, status_before = self._view, self._status
        self._view = parse_view(message, pulse_alive=before.pulse_alive)  # `view` judges it
        self._status = parse_status(message, status_before)
        if self._is_armed_otherwise() and self._clock.now() - self._watchdog_sent_at > _REARM_S:
            self._send_watchdog()  # refused before: not promised yet, or the device failed
        self._warn(status_before.warnings)
        if self._status.pauses > status_before.pauses:
            self._emit("pulse_paused", late_ms=self._view.late_ms)
        if self._status.watchdog_error and not status_before.watchdog_error:
            self._emit("watchdog_failed", error=self._status.watchdog_error)
        if self._status.dead_man_fired > status_before.dead_man_fired:
            self._emit("dead_man_fired", outcomes=self._status.dead_man_outcomes)
        if (waking := waking_parts(self._view, self._status)) != self._waking:
            self._waking = waking
            self._bump()
        misses = self._configuration.misses if self._configuration else 1
        if is_heard_again(before, self._view, misses):
            self._heard_again()
        self._notice()

    def _is_armed_otherwise(self) -> bool:
        """Return whether the watchdog should be armed again to get the requested timeout.

        Return False if arming it with the requested timeout already produced the current value.
        """
        if self._watchdog is None:
            return False
        wanted, is_now = self._watchdog[1], self._status.watchdog_s
        return is_now != math.ceil(wanted) and (wanted, is_now) != self._armed_as

    def _take_armed(self, message: dict[str, Any]) -> None:
        before, timeout = self._armed_as, float(message["timeout"])
        settled, asked = message["settled"], float(message["asked"])
        self._armed_as = (asked, timeout) if settled else None
        if not settled or self._armed_as == before:
            return
        if not timeout:
            self._emit("watchdog_failed", error="the device has no timeout and cannot be disarmed")
            return
        self._emit("watchdog_armed", timeout_s=timeout)
        if asked + 1 <= timeout:
            self._status = replace(self._status, watchdog_least_s=timeout)
            self._emit("watchdog_slow", asked_s=asked, shortest_s=timeout)

    def _warn(self, known: Sequence[str]) -> None:
        for warning in self._status.warnings:
            if warning not in known:
                self._emit("pulse_warned", warning=warning)

    # -- liveness -------------------------------------------------------------------------------

    def _promise(self) -> float:
        configuration = self._configuration
        if configuration is None:
            return 1.0
        return max(1.0, configuration.misses * configuration.interval)

    def _is_alive(self) -> bool:
        """Return whether the heartbeat daemon's last view of the peers arrived recently enough."""
        # A pair's agent that starts without the store relies on its predecessor's configuration.
        is_paired = self._pair is not None and self._pair["word"]
        is_inherited = self._configuration is None and is_paired and self._view.peers
        return self._is_reporting() and (self._configured.is_set() or bool(is_inherited))

    def _is_reporting(self) -> bool:
        fresh = self._clock.now() - self._view.taken_at <= self._promise()
        return fresh and self._status.pid is not None

    def _notice(self) -> None:
        alive = self._is_alive()
        # A daemon that is only applying a new configuration, such as a rotated key, has not failed.
        reporting = alive or (
            self._was_reporting and self._is_reconfigured and self._is_reporting()
        )
        if reporting != self._was_reporting:
            self._was_reporting = reporting
            self._emit("pulse_heard" if reporting else "pulse_lost")
        if alive != self._was_alive:
            self._was_alive = alive
            self._bump()

    def _bump(self) -> None:
        self._generation += 1
        for waiter in self._waiters:
            if not waiter.done():
                waiter.set_result(None)

    def _emit(self, name: str, **fields: Any) -> None:
        if self._events is not None:
            self._events.emit(name, **fields)
