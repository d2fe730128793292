"""Connects two lab servers by a serial line, as a heartbeat path independent of the networks.

The line is two pseudo terminals, joined by the lab's daemon. The servers find their ends as
/srv/serial-n1 and /srv/serial-n2.

Data that nobody reads is lost, as on a real serial line. Network cuts do not affect the line. It
fails only if a server is powered off or the daemon exits.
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
    """A simulated serial line between two lab servers, which works until the lab's daemon exits.

    `shared` is the directory that both servers see as /srv. `terminals` is the path at which
    servers see the host's pseudo terminals.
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
        """Open the pseudo terminal for one server, and return its master side.

        The server's side is also kept open in this process, because the terminal would hang up
        whenever no process has it open.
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
