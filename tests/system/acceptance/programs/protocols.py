"""How the client stores a number in each kind of service, and reads all numbers back.

`write` returns only when the service has acknowledged the number. After any exception the client
closes the connection and opens another. NFS and iSCSI are spoken directly, because the kernel's
clients need modules that a lab may lack, and they hide outages by retrying.
"""

import http.client
import re
import socket
import struct
from abc import ABC, abstractmethod
from contextlib import closing
from typing import Any

CONNECT_TIMEOUT_S = 2.0
TIMEOUT_S = 10.0
ACCOUNT = "ledger"
"""User, password and database of the SQL services."""
SLOT = 512
"""On files and disks, number N is stored in block N, so that no write touches another's data."""
_CHUNK = 64 * 1024


def block(number: int) -> bytes:
    return (b'"%d"\n' % number).ljust(SLOT, b"\0")


def numbers_in(data: bytes) -> set[int]:
    return {int(digits) for digits in re.findall(rb'"(\d+)"', data)}


class Connection(ABC):
    is_at_risk = False
    """Whether the service has said that the last number is not on all its replicas yet."""

    @abstractmethod
    def __init__(self, host: str, port: int) -> None: ...

    @abstractmethod
    def write(self, number: int) -> None: ...

    @abstractmethod
    def read(self, highest: int) -> set[int]:
        """Return the stored numbers; none above `highest` was ever written."""

    @abstractmethod
    def close(self) -> None: ...


def _connect(host: str, port: int) -> socket.socket:
    connection = socket.create_connection((host, port), CONNECT_TIMEOUT_S)
    connection.settimeout(TIMEOUT_S)
    return connection


class Http(Connection):
    def __init__(self, host: str, port: int) -> None:
        self._http = http.client.HTTPConnection(host, port)

    def write(self, number: int) -> None:
        self._request("PUT", f"/{number}")

    def read(self, highest: int) -> set[int]:
        return numbers_in(self._request("GET", "/"))

    def close(self) -> None:
        self._http.close()

    def _request(self, method: str, path: str) -> bytes:
        with closing(self._http):
            self._http.sock = _connect(self._http.host, self._http.port)
            self._http.request(method, path)
            response = self._http.getresponse()
            if response.status >= 300:
                raise OSError(f"HTTP status {response.status}")
            return response.read()


class _Sql(Connection):
    _database: Any

    def write(self, number: int) -> None:
        self._database.cursor().execute("insert into ledger values (%s)", (number,))
        self._database.commit()

    def read(self, highest: int) -> set[int]:
        cursor = self._database.cursor()
        cursor.execute("select n from ledger")
        return {number for (number,) in cursor.fetchall()}

    def close(self) -> None:
        self._database.close()


class Postgres(_Sql):
    def __init__(self, host: str, port: int) -> None:
        import pg8000.dbapi

        self._database = pg8000.dbapi.connect(
            ACCOUNT, host, ACCOUNT, port, ACCOUNT, timeout=TIMEOUT_S
        )


class Mariadb(_Sql):
    def __init__(self, host: str, port: int) -> None:
        import pymysql

        self._database = pymysql.connect(
            host=host,
            port=port,
            user=ACCOUNT,
            password=ACCOUNT,
            database=ACCOUNT,
            connect_timeout=CONNECT_TIMEOUT_S,
            read_timeout=TIMEOUT_S,
            write_timeout=TIMEOUT_S,
        )


class _Stream(Connection):
    def __init__(self, host: str, port: int) -> None:
        self._socket = _connect(host, port)
        self._input = self._socket.makefile("rb")

    def close(self) -> None:
        self._input.close()
        self._socket.close()

    def _receive(self, count: int) -> bytes:
        data = self._input.read(count)
        if len(data) < count:
            raise ConnectionError("the server closed the connection")
        return data


class Redis(Connection):
    """The set `ledger`. The set `servers` names all servers. Without a port, `host` is a socket."""

    _WAIT_MS = 500

    def __init__(self, host: str, port: int) -> None:
        with socket.socket(socket.AF_INET if port else socket.AF_UNIX) as connection:
            connection.settimeout(CONNECT_TIMEOUT_S)
            connection.connect((host, port) if port else host)
            connection.settimeout(TIMEOUT_S if port else CONNECT_TIMEOUT_S)
            self._file = connection.makefile("rwb")  # it keeps the connection open

    def write(self, number: int) -> None:
        self.call("sadd", "ledger", number)
        replicas = self.call("scard", "servers") - 1
        self.is_at_risk = self.call("wait", replicas, self._WAIT_MS) < replicas

    def read(self, highest: int) -> set[int]:
        return set(map(int, self.call("smembers", "ledger")))

    def close(self) -> None:
        self._file.close()

    def call(self, *words: object) -> Any:
        self._file.write(" ".join(map(str, words)).encode() + b"\r\n")
        self._file.flush()
        return self._reply()

    def _reply(self) -> Any:
        line = self._file.readline()
        kind, text = line[:1], line[1:-2]
        if kind not in (b":", b"$", b"*") or not line.endswith(b"\r\n"):
            raise ConnectionError(f"Redis answers {line!r}")
        if kind == b"*":
            return [self._reply() for _ in range(int(text))]
        return int(text) if kind == b":" else self._file.read(int(text) + 2)[:-2]


class Guest(_Stream):
    """The serial port of the virtual machine; `guest-init` is the other end."""

    def write(self, number: int) -> None:
        self._request(b"write %d" % number)

    def read(self, highest: int) -> set[int]:
        return numbers_in(self._request(b"read %d" % highest))

    def _request(self, request: bytes) -> bytes:
        self._socket.sendall(request + b"\n")
        lines = []
        for line in self._input:
            if line == b"done " + request + b"\n":
                return b"".join(lines)
            lines.append(line)
        raise ConnectionError("the machine closed the connection")


def _padded(data: bytes) -> bytes:
    return data + bytes(-len(data) % 4)


def _words(*numbers: int) -> bytes:
    return struct.pack(f">{len(numbers)}I", *numbers)


def _opaque(data: bytes) -> bytes:
    return _words(len(data)) + _padded(data)


class Nfs(_Stream):
    """NFS 4.0 (RFC 7530) on the file /nfs/ledger, with the anonymous state id."""

    _LOOKUP, _PUTROOTFH, _READ, _WRITE = 15, 24, 25, 38
    _FILE_SYNC = 2
    _LAST_FRAGMENT = 1 << 31
    _xid = 0

    def write(self, number: int) -> None:
        arguments = _words(self._FILE_SYNC) + _opaque(block(number))
        result = self._call(self._WRITE, number * SLOT, arguments)
        if result[:8] != _words(SLOT, self._FILE_SYNC):
            raise OSError("the write was short or not stable")

    def read(self, highest: int) -> set[int]:
        offsets = range(0, (highest + 1) * SLOT, _CHUNK)
        return numbers_in(
            b"".join(self._call(self._READ, at, _words(_CHUNK))[8:] for at in offsets)
        )

    def _call(self, operation: int, offset: int, arguments: bytes) -> bytes:
        self._xid += 1
        call = _words(self._xid, 0, 2, 100003, 4, 1)  # RPC 2 calls COMPOUND of NFS 4
        call += _words(1) + _opaque(bytes(20)) + _words(0, 0)  # AUTH_SYS as root, no verifier
        call += _words(0, 0, 4, self._PUTROOTFH)  # no tag, minor version 0, four operations
        call += b"".join(_words(self._LOOKUP) + _opaque(name) for name in (b"nfs", b"ledger"))
        call += _words(operation) + struct.pack(">16xQ", offset) + arguments
        self._socket.sendall(_words(self._LAST_FRAGMENT | len(call)) + call)
        reply, mark = b"", 0
        while not mark & self._LAST_FRAGMENT:
            mark = int.from_bytes(self._receive(4))
            reply += self._receive(mark & ~self._LAST_FRAGMENT)
        if reply[:28] != _words(self._xid, 1, 0, 0, 0, 0, 0):
            raise OSError(f"NFS status {int.from_bytes(reply[24:28])}")
        return reply[68:]  # what follows the status of the fourth operation


class Iscsi(_Stream):
    """An initiator (RFC 7143) for LUN 1. It never flushes: the recipe promises no write cache."""

    TARGET = "iqn.2026-01.org.example:iscsi"
    _TEST_UNIT_READY, _READ, _WRITE = 0x00, 0x28, 0x2A
    _RESPONSE, _DATA_IN = 0x21, 0x25

    def __init__(self, host: str, port: int) -> None:
        super().__init__(host, port)
        self._sequence, self._status_sequence = 0, 0
        keys = (
            f"InitiatorName=iqn.2026-01.org.example:client\0TargetName={self.TARGET}\0"
            "SessionType=Normal\0ImmediateData=Yes\0"
        )
        # One login request goes from the operational stage to the full feature phase.
        self._send(b"\x43\x87", b"\x80".ljust(40, b"\0"), keys.encode())
        header, _ = self._next()
        if header[36]:
            raise OSError(f"iSCSI login status {header[36:38].hex()}")
        self._command(self._TEST_UNIT_READY, 0, 0)  # takes the new session's unit attention

    def write(self, number: int) -> None:
        self._command(self._WRITE, number * SLOT, SLOT, block(number))

    def read(self, highest: int) -> set[int]:
        offsets = range(0, (highest + 1) * SLOT, _CHUNK)
        return numbers_in(b"".join(self._command(self._READ, at, _CHUNK) for at in offsets))

    def _command(self, code: int, offset: int, length: int, data: bytes = b"") -> bytes:
        flags = 0x81 | {self._READ: 0x40, self._WRITE: 0x20}.get(code, 0)
        fields = struct.pack(">H6x", 1)
        fields += _words(self._sequence, length, self._sequence, self._status_sequence)
        fields += struct.pack(">BxIxH7x", code, offset // SLOT, length // SLOT)
        self._send(bytes((0x01, flags)), fields, data)
        self._sequence += 1
        result = b""
        while True:
            header, segment = self._next()
            if header[0] not in (self._RESPONSE, self._DATA_IN):
                raise OSError(f"unexpected iSCSI opcode {header[0]:#x}")
            result += segment
            if header[0] == self._RESPONSE or header[1] & 1:  # it carries the status
                if any(header[2:4]) and code != self._TEST_UNIT_READY:
                    raise OSError(f"SCSI status {header[2:4].hex()}")
                return result

    def _send(self, opcode_and_flags: bytes, fields: bytes, data: bytes) -> None:
        head = opcode_and_flags + struct.pack(">2xI", len(data))
        self._socket.sendall(head + fields + _padded(data))

    def _next(self) -> tuple[bytes, bytes]:
        header = self._receive(48)
        self._status_sequence = int.from_bytes(header[24:28]) + 1
        length = int.from_bytes(header[5:8])
        return header, self._receive(length + -length % 4)[:length]
