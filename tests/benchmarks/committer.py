"""Commits a row to PostgreSQL every 10 ms, and reports each outage as the demo's client does.

Run as `python3 -S committer.py ADDRESS GAP_MS` on the lab's client, until standard input is closed.
"""

import json
import select
import socket
import struct
import sys
import time
from typing import BinaryIO

EVERY_S = 0.01
CONNECT_S = 0.05
ANSWER_S = 1.0
PROTOCOL = 3 << 16
LOGIN = b"user\0postgres\0synchronous_commit\0local\0\0"
"""A commit that waited for a replica would measure PostgreSQL's timers for reconnecting."""
INSERT = b"insert into commits values (1) returning pg_read_file('/proc/sys/kernel/hostname')\0"


def _answer(stream: BinaryIO) -> str:
    """Read until the server is ready for a query. Return the value of its row, if any."""
    value = ""
    while True:
        kind, length = struct.unpack("!cI", stream.read(5))
        body = stream.read(length - 4)
        if kind == b"E":
            raise ConnectionError(body)
        if kind == b"D":
            value = body[6:].decode().strip()
        if kind == b"Z":
            return value


class Committer:
    def __init__(self, address: str, gap_s: float) -> None:
        self._address, self._gap_s = address, gap_s
        self._last: tuple[float, str] | None = None

    def run(self) -> None:
        while _goes_on():
            try:
                self._connection()
            except (OSError, struct.error):
                continue

    def _connection(self) -> None:
        with (
            socket.create_connection((self._address, 5432), CONNECT_S) as connection,
            connection.makefile("rb") as stream,
        ):
            connection.settimeout(ANSWER_S)
            connection.sendall(struct.pack("!II", 8 + len(LOGIN), PROTOCOL) + LOGIN)
            _answer(stream)
            while _goes_on():
                connection.sendall(struct.pack("!cI", b"Q", 4 + len(INSERT)) + INSERT)
                self._committed(_answer(stream))

    def _committed(self, by: str) -> None:
        now, ended = time.monotonic(), time.time()
        if self._last is None:
            print(json.dumps({"event": "ready"}), flush=True)
        elif (missed := now - self._last[0]) > self._gap_s or by != self._last[1]:
            outage = {"ms": round(missed * 1000, 1), "began": ended - missed, "ended": ended}
            servers = {"before": self._last[1], "after": by}
            print(json.dumps({"event": "outage", **outage, **servers}), flush=True)
        self._last = (now, by)


def _goes_on() -> bool:
    return not select.select([sys.stdin], [], [], EVERY_S)[0]


if __name__ == "__main__":
    Committer(sys.argv[1], float(sys.argv[2]) / 1000).run()
