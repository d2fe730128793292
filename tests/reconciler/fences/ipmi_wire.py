"""An IPMI request times out at once if the simulated BMC does not answer it, and else never."""

import socket
from queue import SimpleQueue
from types import SimpleNamespace

import pytest
from pyipmi.interfaces import rmcp

from tests.reconciler.fences.ipmi_bmc import Bmc

DEADLINE_S = 60.0


def connect(bmc: Bmc, monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """Return a list that gains the timeouts that the client would have waited for."""
    outcomes: dict[int, SimpleQueue[bool]] = {}
    waited: list[float] = []

    class Socket(socket.socket):
        answers, timeout_s = 0, 0.0

        def send(self, data, flags=0):
            outcome = outcomes[self.getsockname()[1]] = SimpleQueue()
            sent = super().send(data, flags)
            self.answers += outcome.get(timeout=DEADLINE_S)
            return sent

        def recv(self, size, flags=0):
            if not self.answers:
                waited.append(self.timeout_s)
                raise TimeoutError
            self.answers -= 1
            return super().recv(size, flags)

    def set_timeout(interface, seconds):
        interface._sock.timeout_s = seconds
        plain(interface, DEADLINE_S)

    plain = rmcp.Rmcp.set_timeout
    bmc.handled = lambda port, is_answered: outcomes[port].put(is_answered)
    monkeypatch.setattr(rmcp, "socket", SimpleNamespace(**{**vars(socket), "socket": Socket}))
    monkeypatch.setattr(rmcp.Rmcp, "set_timeout", set_timeout)
    return waited
