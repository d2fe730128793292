"""Connects two lab servers by a serial line, for heartbeats beside the networks.

The line is two pseudo terminals, joined by the lab's daemon. The servers find their ends as
/srv/serial-n1 and /srv/serial-n2.

Whatever nobody reads is lost, as on a real line. The networks may be cut as they like: only the
power of a server, or the end of the daemon, silences it.
"""

import asyncio
import contextlib
import os
import tty
from pathlib import Path

from clusterctl.lab import plan

_READ = 65536
# where a server with systemd, which has a /dev/pts of its own, sees its end
OWN_TERMINALS = "/run/serial"


class SerialLine:
    """Joins two servers until the daemon ends.

    `shared` is the directory that both have as /srv. `terminals` is where servers see the terminals
    of this machine.
    """

    def __init__(self, shared: Path, servers: tuple[str, str], terminals: str = "/dev/pts") -> None:
        self._shared, self._servers, self._terminals = shared, servers, terminals
        self._open: list[int] = []

    def join(self) -> None:
        """Create both ends, and forward data between them from now on. Raises `OSError`."""
        ends = [self._end(server) for server in self._servers]
        loop = asyncio.get_running_loop()
        for here, there in ((ends[0], ends[1]), (ends[1], ends[0])):
            loop.add_reader(here, _pass_on, here, there)

    def _end(self, server: str) -> int:
        """Open one end and return the daemon's side of it.

        The other side stays open here as well, since a terminal that nobody holds open would hang
        up.
        """
        ours, theirs = os.openpty()
        self._open += [ours, theirs]
        tty.setraw(theirs)  # no echo before a pulse has opened it
        os.set_blocking(ours, False)
        link = self._shared / plan.serial_name(server)
        link.unlink(missing_ok=True)
        link.symlink_to(f"{self._terminals}/{Path(os.ttyname(theirs)).name}")
        return ours

    def close(self) -> None:
        loop = asyncio.get_running_loop()
        while self._open:
            descriptor = self._open.pop()
            loop.remove_reader(descriptor)
            os.close(descriptor)


def _pass_on(here: int, there: int) -> None:
    with contextlib.suppress(OSError):  # full, because nobody reads there: lost
        os.write(there, os.read(here, _READ))
