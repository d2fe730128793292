"""Reads the journal entries of systemd units, including systemd's own messages about them."""

import fcntl
import json
import os
import subprocess
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from reconciler.diagnostics.log_file import Line, shortened

SYSTEMD_RUNS = Path("/run/systemd/system")
TIMEOUT_S = 8.0
_PIPE_BYTES = 2**20


class Journal:
    """Reads the journal of some systemd units, with the same interface as `LogFile`.

    `units` maps each unit to the source label of its lines. On a server without systemd, no lines
    are returned.
    """

    def __init__(self, units: Mapping[str, str]) -> None:
        self._units = units if SYSTEMD_RUNS.is_dir() else {}
        self._began = time.time()
        self._follower: subprocess.Popen[bytes] | None = None
        self._rest = b""
        self.problem = ""

    @property
    def has_failed(self) -> bool:
        return bool(self.problem)

    def _command(self, since: float, *more: str) -> list[str]:
        output = ("--quiet", "--all", "--output=json", "--output-fields=MESSAGE,UNIT,_SYSTEMD_UNIT")
        units = (f"--unit={unit}" for unit in self._units)
        return ["journalctl", *output, f"--since=@{max(since, 0):.6f}", *units, *more]

    def tail(self, count: int, since: float, until: float) -> list[Line]:
        until = min(until, self._began)
        if not self._units or not count or since > until:
            return []
        command = self._command(since, f"--until=@{until:.6f}", "--reverse", f"--lines={count}")
        try:
            done = subprocess.run(command, capture_output=True, timeout=TIMEOUT_S, check=False)
        except subprocess.TimeoutExpired:
            self.problem = f"journalctl did not finish within {TIMEOUT_S:g} s"
            return []
        if done.returncode:
            self.problem = f"journalctl: {done.stderr.decode(errors='replace').strip()[:200]}"
        return list(self._lines(reversed(done.stdout.splitlines())))

    def news(self) -> list[Line]:
        if not self._units:
            return []
        if self._follower is None:
            self._output, write = os.pipe()
            os.set_blocking(self._output, False)
            with suppress(PermissionError):
                fcntl.fcntl(write, fcntl.F_SETPIPE_SZ, _PIPE_BYTES)
            command = self._command(self._began, "--follow", "--no-tail")
            self._follower = subprocess.Popen(command, stdout=write, stderr=subprocess.DEVNULL)
            os.close(write)
        self.problem = "" if self._follower.poll() is None else "journalctl exited unexpectedly"
        with suppress(BlockingIOError):
            self._rest += os.read(self._output, _PIPE_BYTES)
        *entries, self._rest = self._rest.split(b"\n")
        return list(self._lines(entries))

    def _lines(self, entries: Iterable[bytes]) -> Iterator[Line]:
        for entry in map(json.loads, entries):
            unit = str(entry.get("UNIT") or entry.get("_SYSTEMD_UNIT", ""))
            source = self._units.get(unit) or unit.removesuffix(".service")
            message = entry.get("MESSAGE", "")
            with suppress(TypeError):  # what is not printable comes as a list of numbers
                message = bytes(message).decode(errors="replace")
            for text in str(message).split("\n"):
                yield int(entry["__REALTIME_TIMESTAMP"]) / 1e6, source, shortened(text)

    def close(self) -> None:
        if self._follower is not None:
            self._follower.kill()
            self._follower.wait()
            os.close(self._output)
