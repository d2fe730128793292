"""A small IPMI 2.0 BMC over UDP, for faults that `ipmi_sim` cannot produce.

It loses packets, forgets sessions, refuses with any completion code, and takes its time to switch
off. It packs messages and keys with python-ipmi, like the code under test. The integration tests
use an independent BMC.
"""

import hmac
import os
import socket
import struct
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

from pyipmi.interfaces import rmcpplus

USER, PASSWORD = "admin", "correct-horse"
GUID = "a123456789abcdefa123456789abcde1"
APPLICATION, CHASSIS = 6, 0
CAPABILITIES, PRIVILEGE, CLOSE, SYSTEM_GUID = 0x38, 0x3B, 0x3C, 0x37
STATUS, CONTROL = 1, 2
_RMCP = bytes([6, 0, 0xFF, 7])
_ACCEPTED = (17, 3)


@dataclass
class _Session:
    """One login. `keys` is set once the login is complete."""

    console: bytes
    suite: Any
    client_random: bytes = b""
    own_random: bytes = field(default_factory=lambda: os.urandom(16))
    role: bytes = b""
    keys: Any = None


class Bmc:
    """A simulated BMC.

    `lost`: numbers of received packets, from 1, that never arrive. `codes`: completion codes of the
    next answers to a command. `reads_until_off`: how many reads after the command still say "on".
    """

    def __init__(self) -> None:
        self.power, self.guid = True, bytes.fromhex(GUID)
        self.commands: list[int] = []
        self.lost: set[int] = set()
        self.codes: dict[tuple[int, int], list[int]] = {}
        self.reads_until_off = 0
        self.received = self.logins = self.most_sessions = 0
        self.sessions: dict[bytes, _Session] = {}
        self.handled: Callable[[int, bool], None] = lambda _port, _is_answered: None
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.1", 0))

    def level(self, **changes: object) -> dict[str, Any]:
        """Return an entry of `fencing.levels` for this BMC."""
        return {
            "address": "127.0.0.1",
            "port": self.socket.getsockname()[1],
            "user": USER,
            "passwordFrom": {"env": "BMC_PASSWORD"},
            **changes,
        }

    def serve(self) -> None:
        while True:
            packet, sender = self.socket.recvfrom(4096)
            if not packet:
                return
            self.received += 1
            is_lost = self.received in self.lost or packet[3] != _RMCP[3]
            answer = None if is_lost else self._answer(packet[4:])
            if answer is not None:
                self.socket.sendto(_RMCP + answer, sender)
            self.handled(sender[1], answer is not None)

    # -- sessions ------------------------------------------------------------------------------

    def _answer(self, pdu: bytes) -> bytes | None:
        if pdu[0] != rmcpplus.AUTH_TYPE_RMCP_PLUS:
            said = self._message(pdu[10:], b"")
            return bytes(9) + bytes([len(said)]) + said if said else None
        kind = pdu[1] & rmcpplus.PAYLOAD_TYPE_MASK
        if kind != rmcpplus.PAYLOAD_TYPE_IPMI:
            payload = rmcpplus.unpack_rmcpplus(pdu)[3]
            steps = {0x10: self._opened, 0x12: self._challenged, 0x14: self._proven}
            packed: bytes = rmcpplus.pack_rmcpplus(kind + 1, steps[kind](payload))
            return packed
        session = self.sessions.get(pdu[2:6])
        if session is None or session.keys is None:
            return None  # a BMC ignores packets without a session
        said = self._message(rmcpplus.unpack_rmcpplus(pdu, session.keys)[3], pdu[2:6])
        console = struct.unpack("<I", session.console)[0]
        packed = rmcpplus.pack_rmcpplus(0, said, console, 1, session.keys)
        return packed if said else None

    def _opened(self, asked: bytes) -> bytes:
        wanted = (asked[12], asked[20], asked[28])
        for number in _ACCEPTED:
            suite = rmcpplus.CIPHER_SUITES[number]
            if (suite.authentication, suite.integrity, suite.confidentiality) == wanted:
                own = os.urandom(4)
                self.sessions[own] = _Session(asked[4:8], suite)
                return bytes([asked[0], 0, 4, 0]) + asked[4:8] + own + asked[8:32]
        return bytes([asked[0], 0x11, 0, 0])

    def _challenged(self, asked: bytes) -> bytes:
        own, session = asked[4:8], self.sessions[asked[4:8]]
        session.client_random, session.role = (
            asked[8:24],
            bytes([asked[24], asked[27]]) + asked[28:],
        )
        text = session.console + own + session.client_random + session.own_random + self.guid
        code = self._hmac(session, PASSWORD.encode(), text + session.role)
        head = bytes([asked[0], 0, 0, 0]) + session.console
        return head + session.own_random + self.guid + code

    def _proven(self, asked: bytes) -> bytes:
        own, session = asked[4:8], self.sessions[asked[4:8]]
        expected = session.own_random + session.console + session.role
        if asked[8:] != self._hmac(session, PASSWORD.encode(), expected):
            del self.sessions[own]
            return bytes([asked[0], 0x0F, 0, 0])
        text = session.client_random + session.own_random + session.role
        key = self._hmac(session, PASSWORD.encode(), text)
        session.keys = rmcpplus.SessionKeys(session.suite, key)
        self.logins += 1
        self.most_sessions = max(self.most_sessions, len(self.sessions))
        length = rmcpplus.AUTH_ALGORITHMS[session.suite.authentication][1]
        check = self._hmac(session, key, session.client_random + own + self.guid)[:length]
        return bytes([asked[0], 0, 0, 0]) + session.console + check

    def _hmac(self, session: _Session, key: bytes, text: bytes) -> bytes:
        digest = rmcpplus.AUTH_ALGORITHMS[session.suite.authentication][0]
        return hmac.new(key, text, digest).digest()

    # -- commands ------------------------------------------------------------------------------

    def _message(self, message: bytes, session: bytes) -> bytes:
        """Return the answer to one IPMB message: header, code and data, each with its checksum."""
        function, command = message[1] >> 2, message[5]
        codes = self.codes.get((function, command), [])
        code = codes.pop(0) if codes else 0
        data = b"" if code else self._obey((function, command), message[6:-1], session)
        head = bytes([message[3], (function + 1) << 2])
        rest = bytes([message[0], message[4], command, code]) + data
        return head + _checksum(head) + rest + _checksum(rest)

    def _obey(self, command: tuple[int, int], data: bytes, session: bytes) -> bytes:
        if command == (APPLICATION, CAPABILITIES):
            return bytes([1, 0x80, 4, 2, 0, 0, 0, 0])
        if command == (APPLICATION, PRIVILEGE):
            return data[:1]
        if command == (APPLICATION, CLOSE):
            del self.sessions[session]
        if command == (APPLICATION, SYSTEM_GUID):
            return self.guid
        if command == (CHASSIS, STATUS):
            if self.commands[-1:] == [0] and self.reads_until_off >= 0:
                self.reads_until_off -= 1
                self.power = self.reads_until_off >= 0
            return bytes([int(self.power), 0, 0])
        if command == (CHASSIS, CONTROL):
            self.commands.append(data[0])
            self.power = self.power if data[0] == 0 else data[0] != 2
        return b""


def _checksum(data: bytes) -> bytes:
    return bytes([-sum(data) & 0xFF])


@contextmanager
def running() -> Iterator[Bmc]:
    bmc = Bmc()
    port = bmc.socket.getsockname()[1]
    thread = threading.Thread(target=bmc.serve, daemon=True)
    thread.start()
    try:
        yield bmc
    finally:
        for client in threading.enumerate():
            if client.name.endswith(f":{port}"):
                client.join(10)  # the client still closes its session
        bmc.socket.sendto(b"", ("127.0.0.1", port))
        thread.join()
        bmc.socket.close()
