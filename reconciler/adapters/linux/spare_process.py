"""Starts and stops a pair's spare member through the files of `reconciler.spare`."""

import asyncio
import fcntl
import os
import signal
from contextlib import suppress
from pathlib import Path

from reconciler import syscalls
from reconciler.adapters.linux.atomic_file import is_there
from reconciler.procfs import PROC, process_directories
from reconciler.spare import MODULE, SparePaths, read_text

STOP_TIMEOUT_S = 2.0
POLL_S = 0.01


class SpareProcess:
    """The launcher on this server, which becomes the spare."""

    def __init__(self, paths: SparePaths) -> None:
        self._paths = paths

    def is_asleep(self) -> bool:
        return is_there(self._paths.asleep)

    def is_running(self) -> bool:
        """Return whether the spare runs or is about to. If that is unknown, it may."""
        try:
            lock = os.open(self._paths.own("lock"), os.O_RDONLY | os.O_CLOEXEC)
        except FileNotFoundError:  # it has never run, or somebody has removed its folder
            try:
                return bool(self._search())
            except OSError:
                return True
        except OSError:
            return True
        try:
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except OSError:
            return True
        finally:
            os.close(lock)
        return False

    def is_waiting(self, *, nudge: bool = False) -> bool:
        """Return whether a launcher waits. With `nudge`, it checks the holder file at once."""
        try:
            fifo = os.open(self._paths.own("wake"), os.O_WRONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        except OSError:
            return False
        with suppress(OSError):
            os.write(fifo, b"!" if nudge else b"")
        os.close(fifo)
        return True

    def wake(self) -> None:
        """Let the launcher start the spare at once. Raises `OSError`."""
        self._paths.asleep.unlink(missing_ok=True)
        self.is_waiting(nudge=True)

    async def sleep(self) -> bool:
        """Keep the spare from starting, end it, and return whether it has ended."""
        try:
            self._paths.asleep.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            self._paths.asleep.touch(mode=0o600)
        except OSError:
            return False
        return await self.end()

    async def end(self) -> bool:
        """End the spare's process, and return whether it has ended."""
        for number in (signal.SIGTERM, signal.SIGKILL):
            if not self.is_running():
                return True
            noted = read_text(self._paths.own("lock")).strip()
            with suppress(OSError):
                for pid in [int(noted)] if noted.isdecimal() else self._search():
                    self._signal(pid, number)
            for _ in range(round(STOP_TIMEOUT_S / POLL_S)):
                if not self.is_running():
                    return True
                await asyncio.sleep(POLL_S)
        return False

    def _search(self) -> list[int]:
        """Return the pids of this server's spare, without the help of the lock file."""
        found, network = [], (PROC / "self/ns/net").readlink()
        for process in process_directories():
            with suppress(OSError):
                # The name comes first: reading the command line of a hung process can block.
                if not (process / "comm").read_text().startswith("etcd"):
                    continue
                is_here = (process / "ns/net").readlink() == network  # labs share their paths
                if is_here and str(self._paths.own("etcd.yaml")) in _words(int(process.name)):
                    found.append(int(process.name))
        return found

    def _signal(self, pid: int, number: int) -> None:
        with suppress(OSError):
            descriptor = syscalls.pidfd_open(pid)
            try:
                # Read after the descriptor was opened, so the pid cannot belong to another process.
                words = _words(pid)
                if MODULE in words or str(self._paths.own("etcd.yaml")) in words:
                    syscalls.pidfd_send_signal(descriptor, number)
            finally:
                os.close(descriptor)


def _words(pid: int) -> list[str]:
    return os.fsdecode(Path(f"/proc/{pid}/cmdline").read_bytes()).split("\0")
