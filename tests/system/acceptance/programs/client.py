"""Writes consecutive numbers to each row's service, and records every outcome.

    python -m tests.system.acceptance.programs.client LOG ROW...

It runs on the lab's client and knows nothing of the cluster. It reads everything back after each
failure, whenever another server answers, and when the runner asks by touching LOG.read.
"""

import contextlib
import itertools
import sys
import threading
import time
from pathlib import Path

from tests.system.acceptance.evidence import Log, Read, Write, as_ranges
from tests.system.acceptance.rows import ROWS
from tests.system.acceptance.rows.row import EXISTING, Row

INTERVAL_S = 0.3


def server_behind(address: str) -> str:
    """Return the server that receives the packets for an address; its number is in its MAC."""
    for line in Path("/proc/net/arp").read_text().splitlines():
        fields = line.split()
        if fields[0] == address and fields[2] != "0x0":
            return f"n{int(fields[3].split(':')[4], 16)}"
    return ""


def use(row: Row, log: Log) -> None:
    connection, verified = None, None
    for number in itertools.count(EXISTING.stop):
        began = time.monotonic()
        try:
            connection = connection or row.protocol(row.address, row.port)
            server = server_behind(row.address)
            connection.write(number)
            if server != server_behind(row.address):
                server = ""
            at_risk = connection.is_at_risk
            log.append(Write(row.name, began, time.monotonic(), number, server, at_risk=at_risk))
            occasion = (server, log.read_request.stat().st_mtime_ns)
            if occasion != verified:
                began = time.monotonic()
                log.append(Read(row.name, began, as_ranges(connection.read(number))))
                verified = occasion
        except Exception as error:  # noqa: BLE001 - each driver has its own; all are recorded
            log.append(Write(row.name, began, time.monotonic(), number, error=repr(error)[:200]))
            if connection is not None:
                with contextlib.suppress(Exception):
                    connection.close()
            connection, verified = None, None
        time.sleep(INTERVAL_S)


if __name__ == "__main__":
    for name in sys.argv[2:]:
        threading.Thread(target=use, args=(ROWS[name], Log(Path(sys.argv[1])))).start()
