"""The supervisor's main loop: starts one workload, detects its exit, and stops all of it.

`entry.py` runs this loop. Once the workload runs, the supervisor no longer depends on the agent. It
answers `watch` and `stop` requests on its own socket.
"""

import os
import select
import signal
import socket
import time
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

from reconciler import json_lines
from reconciler.runner import cgroup, launch, tree
from reconciler.runner import record as records
from reconciler.runner.output import CHUNK, OutputLog

CLIENT_LIMIT = 64
LINE_LIMIT = 1 << 20
_KILL_PAUSE_S = 0.01
_DEFAULT_GRACE_S = 20.0
_POLL_S = 0.5
_LATE_S = 0.25


@dataclass
class Client:
    """One client connection to the supervisor.

    The client waits either for the workload's state to differ from `seen`, or for a stop to finish.
    """

    connection: socket.socket
    lines: json_lines.LineBuffer = field(default_factory=lambda: json_lines.LineBuffer(LINE_LIMIT))
    seen: str | None = None
    waits_for_stop: bool = False


@dataclass
class Stop:
    """The progress of stopping a workload.

    First the stop command runs. Then the stop signal is sent to the main process, and after that to
    the remaining processes. After a successful command the signal is delayed until the time
    `patience`, because many commands return before the workload has stopped. `killing_since` is set
    when the final step, SIGKILL, begins.
    """

    command: list[str]
    signal: int
    patience: float
    deadline: float
    must_succeed: bool
    command_pid: int | None = None
    command_code: int | None = None
    main_signalled: bool = False
    rest_signalled: bool = False
    killing_since: float | None = None
    credit_s: float = 120.0  # no more than the agent grants, which must wait longer

    def skip_stall(self, waited_s: float, planned_s: float) -> None:
        """Extend the stop's deadlines by the time for which the whole machine has stalled."""
        if waited_s - planned_s > _LATE_S:
            stalled_s = min(waited_s - planned_s, self.credit_s)
            self.credit_s -= stalled_s
            self.patience += stalled_s
            self.deadline += stalled_s
            if self.killing_since is not None:
                self.killing_since += stalled_s

    @property
    def failed(self) -> bool:
        """Whether the stop command was required to succeed, and has failed."""
        return self.must_succeed and self.command_pid is None and self.command_code not in (None, 0)


@dataclass
class Holder:
    """The supervisor of one workload.

    `job` is what the agent sent; see `adapters.linux.runners`.
    """

    job: dict[str, Any]
    record: records.Record
    listener: socket.socket
    lock: int
    wake: int
    log: OutputLog
    output: tuple[int, int]
    who: launch.Identity
    clients: list[Client] = field(default_factory=list)
    stop: Stop | None = None
    finished: bool = False

    @property
    def directory(self) -> str:
        return str(self.job["directory"])

    def launch(self, command: list[str]) -> int:
        environment = {**self.job["environment"], records.TOKEN_VARIABLE: self.record.token}
        place = str(self.job["cwd"])
        return launch.launch(
            command, environment, place, self.who, self.output[1], self.record.cgroup
        )

    def start(self) -> None:
        """Start the workload.

        The record is written before the fork, so a crash in between leaves a record without a
        process.
        """
        self._note(state=records.STARTING)
        try:
            pid = self.launch(list(self.job["command"]))
        except launch.LaunchError:
            self._forget()
            raise
        main = records.identify(pid) or records.Process(pid, 0)
        self._note(state=records.RUNNING, main=main, started_wall=time.time())

    def run(self) -> None:
        """Run until the workload has ended and there is nothing left to supervise."""
        poller = select.poll()
        while not self.finished:
            listening = {self.wake: None, self.listener.fileno(): None, self.output[0]: None}
            watched = listening | {c.connection.fileno(): c for c in self.clients}
            for number in watched:
                poller.register(number, select.POLLIN)
            pause_ms, since = self._pause_ms(), time.monotonic()
            ready = [number for number, _ in poller.poll(pause_ms)]
            if self.stop is not None and pause_ms is not None:
                self.stop.skip_stall(time.monotonic() - since, pause_ms / 1000)
            for number in watched:
                poller.unregister(number)
            for number in ready:
                self._serve(number, watched[number])
            self._reap()
            self._advance()

    def _pause_ms(self) -> float | None:
        if self.stop is None:
            return _KILL_PAUSE_S * 1000 if self._is_clearing else None
        if self.stop.killing_since is not None:
            return _KILL_PAUSE_S * 1000
        now = time.monotonic()
        until = self.stop.patience if now < self.stop.patience else self.stop.deadline
        return min(max(0.0, until - now), _POLL_S) * 1000 + 1

    @property
    def _is_clearing(self) -> bool:
        """Whether the workload's main process has exited and its children must now be stopped."""
        return self.record.state == records.EXITED and not self.job["keep_after_exit"]

    def _serve(self, number: int, client: Client | None) -> None:
        if client is not None:
            self._receive(client)
        elif number == self.wake:
            with suppress(BlockingIOError):
                self._on_signals(os.read(self.wake, CHUNK))
        elif number == self.output[0]:
            self._drain()
        else:
            with suppress(BlockingIOError):
                connection, _ = self.listener.accept()
                connection.setblocking(False)
                if len(self.clients) >= CLIENT_LIMIT:
                    connection.close()
                else:
                    self.clients.append(Client(connection))

    def _on_signals(self, numbers: bytes) -> None:
        """Stop the workload gracefully on SIGTERM, which means that the machine shuts down."""
        if signal.SIGTERM in numbers and self.stop is None:
            self._begin_stop({})

    def _drain(self) -> None:
        with suppress(BlockingIOError):
            self.log.write(os.read(self.output[0], CHUNK))

    def _receive(self, client: Client) -> None:
        lines = client.lines.read(client.connection)
        if lines is None:
            self.clients.remove(client)
            client.connection.close()
            return
        for line in lines:
            try:
                self._obey(client, json_lines.decode(line))
            except (ValueError, KeyError, TypeError) as error:
                json_lines.try_send(client.connection, {"error": f"not understood: {error}"})

    def _obey(self, client: Client, request: dict[str, Any]) -> None:
        if request["do"] == "watch":
            client.seen = str(request["seen"])
            self._tell_watchers()
        elif request["do"] == "stop":
            if self.record.epoch > int(request["epoch"]):
                json_lines.try_send(client.connection, {"newer": self.record.epoch})
                return
            client.waits_for_stop = True
            json_lines.try_send(client.connection, {"accepted": True})
            self._begin_stop(request)

    def _begin_stop(self, request: dict[str, Any]) -> None:
        """Begin a stop.

        A second request may shorten a stop that is under way, but never prolongs it.
        """
        grace = float(request.get("grace_s", _DEFAULT_GRACE_S))
        deadline = time.monotonic() + grace
        if self.stop is not None:
            self.stop.deadline = min(self.stop.deadline, deadline)
            return
        end = [] if request.get("settled") else list(self.job.get("end", ()))
        self.stop = Stop(
            command=list(request.get("command", ())) or end,
            signal=int(request.get("signal", signal.SIGTERM)),
            patience=deadline - grace / 2,
            deadline=deadline,
            must_succeed=bool(request.get("must_succeed", False)) or bool(end),
        )
        if self.stop.command:
            try:
                self.stop.command_pid = self.launch(self.stop.command)
            except launch.LaunchError as error:
                self.stop.command_code = 127
                self.log.write(f"cannot run the stop command: {error}\n".encode())
        if self.record.state != records.EXITED:
            self._note(state=records.STOPPING)

    def _reap(self) -> None:
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return
            if pid == 0:
                return
            code = os.waitstatus_to_exitcode(status)
            if self.record.main is not None and pid == self.record.main.pid:
                self._on_main_exit(code)
            elif self.stop is not None and pid == self.stop.command_pid:
                self.stop.command_pid, self.stop.command_code = None, code

    def _on_main_exit(self, code: int) -> None:
        self._drain()
        self.log.settle()
        stopping = self.stop is not None
        state = records.STOPPING if stopping else records.EXITED
        self._note(state=state, exit_code=code)

    def _advance(self) -> None:
        """Do the next step of stopping the workload, or the processes that it left behind."""
        if self.stop is not None:
            self._advance_stop(self.stop)
        elif self._is_clearing:
            if _has_children():
                self._kill()
            else:
                self._end()
                with suppress(OSError):  # then the agent searches
                    records.note_emptied(self.directory, self.record)

    def _advance_stop(self, stop: Stop) -> None:
        now = time.monotonic()
        if stop.failed and (stop.killing_since is None or not _has_children()):
            self._give_up(f"stop command ended with code {stop.command_code}")
        elif not _has_children():
            self._forget()
            self._end()
            self._answer({"stopped": True, "killed": stop.killing_since is not None})
        elif stop.killing_since is not None:
            self._kill()
            if now - stop.killing_since > tree.KILL_LIMIT_S:
                left = ", ".join(map(str, sorted(tree.below(os.getpid()))))
                self._give_up(f"processes survived SIGKILL: {left}")
        elif now >= stop.deadline:
            stop.killing_since = now
            self._kill()
        elif stop.command_pid is None:
            self._signal(stop)

    def _signal(self, stop: Stop) -> None:
        """Signal the main process first, because it knows how to end its children."""
        main = self.record.main
        if main is not None and records.is_alive(main):
            asked = stop.command_code == 0 and time.monotonic() < stop.patience
            if not asked and not stop.main_signalled:
                stop.main_signalled = True
                tree.signal_all({main.pid}, stop.signal)
        elif not stop.rest_signalled:
            stop.rest_signalled = True
            tree.signal_all(tree.below(os.getpid()), stop.signal)

    def _give_up(self, problem: str) -> None:
        """Report to the waiting clients that the stop has failed. They may request it again."""
        if self.stop is not None and self.stop.command_pid is not None:
            tree.signal_all({self.stop.command_pid}, signal.SIGKILL)
        self.stop = None
        main_lives = records.is_alive(self.record.main)
        self._note(state=records.RUNNING if main_lives else records.EXITED)
        self._answer({"error": problem})

    def _kill(self) -> None:
        if self.record.cgroup is not None:
            cgroup.kill(self.record.cgroup)
        tree.signal_all(tree.below(os.getpid()), signal.SIGKILL)

    def _note(self, **changes: Any) -> None:
        self.record = replace(self.record, **changes)
        try:
            records.write(self.directory, self.record)
        except OSError:
            # A stop ends by removing the record. A full disk must not turn it into a kill.
            if self.stop is None:
                raise
        self._tell_watchers()

    def _tell_watchers(self) -> None:
        for client in self.clients:
            if client.seen is not None and client.seen != self.record.state:
                client.seen = None
                json_lines.try_send(client.connection, {"state": self.record.state})

    def _answer(self, answer: dict[str, Any]) -> None:
        for client in self.clients:
            if client.waits_for_stop:
                client.waits_for_stop = False
                json_lines.try_send(client.connection, answer)

    def _forget(self) -> None:
        with suppress(FileNotFoundError):
            os.unlink(os.path.join(self.directory, records.RECORD))

    def _end(self) -> None:
        """Release the runner's directory, so that the next supervisor can use it.

        This is done before any client sees this supervisor exit.
        """
        self._drain()
        self.log.settle()
        self.finished = True
        self.discard()

    def discard(self) -> None:
        """Remove this supervisor's cgroup and socket, and release its lock."""
        if self.record.cgroup is not None:
            cgroup.remove(self.record.cgroup)
        with suppress(FileNotFoundError):
            os.unlink(records.SOCKET)
        os.close(self.lock)


def _has_children() -> bool:
    """Return whether any process of the workload is left.

    Checking for child processes is enough, because the supervisor adopts all orphans.
    """
    try:
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return False
    return True
