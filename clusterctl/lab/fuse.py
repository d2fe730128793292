"""Aborts the FUSE connections of a lab server when that server is stopped.

A FUSE program, such as a mirror's engine, may be the last process in its mount namespace. When it
exits, the kernel unmounts the file system that is stored in the program's file, and flushes the
data to the exiting program. This deadlocks, and also blocks every later `sync` on the host.

Called by power.py and down.py. Standard library only.
"""

import os
from collections.abc import Callable, Collection
from contextlib import suppress
from pathlib import Path

from clusterctl.lab import kernel

_CONTROL = Path("/sys/fs/fuse/connections")


def connections(pid: int, outside: int = 0) -> set[int]:
    """Return the FUSE connections of the process `pid` that the process `outside` does not have.

    The result is empty if the process `pid` has exited.
    """
    mine = _numbers(pid)
    return mine - _numbers(outside) if mine and outside else mine


def _numbers(pid: int) -> set[int]:
    found = set()
    with suppress(OSError):  # it has ended: its mounts go, too
        for line in Path(f"/proc/{pid}/mountinfo").read_text().splitlines():
            kind = line.partition(" - ")[2].split(" ")[0]
            if kind == "fuse" or kind.startswith("fuse."):
                found.add(int(line.split(" ")[2].partition(":")[2]))
    return found


def abort(numbers: Collection[int], *, first: Callable[[], object] = lambda: None) -> None:
    """Make all further requests on these FUSE connections fail. Closed connections are ignored.

    If there are any, `first` runs before, in a child process. It may end the connections: new ones
    that reuse their numbers are not aborted.
    """
    if not numbers:
        return
    child = os.fork()
    if child == 0:
        status = 1
        try:  # in a mount namespace of its own: nothing of it can be left
            kernel.unshare(kernel.CLONE_NEWNS)
            kernel.mount("none", "/", flags=kernel.MS_REC | kernel.MS_PRIVATE)
            kernel.mount("none", str(_CONTROL), "fusectl")
            controls = []
            for number in numbers:
                with suppress(OSError):
                    controls.append(os.open(_CONTROL / str(number) / "abort", os.O_WRONLY))
            first()
            for control in controls:
                with suppress(OSError):
                    os.write(control, b"1")
            status = 0
        finally:
            os._exit(status)
    os.waitpid(child, 0)
