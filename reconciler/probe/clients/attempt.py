"""The state of one running database, DNS or FTP check: settings, current step and connections."""

import socket
from contextlib import suppress

from reconciler.probe.answer import Answer
from reconciler.probe.result import Result, Settings, found, no_connection


class Attempt:
    """One running check.

    `stage` names the current step, such as "logging in", for use in the timeout message.
    """

    def __init__(self, settings: Settings, timeout_s: float) -> None:
        self.settings, self.timeout_s = settings, timeout_s
        self.stage = "connecting"
        self._sockets: list[socket.socket] = []

    def connect(self) -> socket.socket:
        """Open a connection that is closed at the timeout. Raises `Finding`."""
        try:
            if path := self.settings.get("socket"):
                made = self._keep(socket.socket(socket.AF_UNIX))
                made.connect(path)
                return made
            place = (self.settings["address"], self.settings["port"])
            made = self._keep(socket.create_connection(place, self.timeout_s + 0.5))
            made.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            made.settimeout(None)
        except OSError as error:
            raise no_connection(self.settings, error) from None
        return made

    def _keep(self, connection: socket.socket) -> socket.socket:
        """Remember a connection, so that `cut` can shut it down at the timeout.

        The socket is duplicated, because TLS takes over the original.
        """
        self._sockets += [connection.dup(), connection]
        return connection

    def late(self) -> Answer:
        """Return the result of a check that has timed out."""
        return found(Result.TIMEOUT, f"no answer in time while {self.stage}")

    def cut(self) -> None:
        """Shut down the check's connections, which unblocks its thread."""
        for connection in self._sockets:
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        for connection in self._sockets:
            connection.close()
