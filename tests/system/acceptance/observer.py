"""Watches a lab from outside: where each row's processes are, and what `status` claims.

    python -m tests.system.acceptance.observer LAB LOG ROW...

A floating address leads the client to one server only, so a second instance is found in this
machine's process table, which contains the processes of all servers.
"""

import json
import sys
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

from clusterctl.lab import plan
from reconciler.files import replace_file
from tests.support.lab.lab_under_test import in_process
from tests.support.processes import pids_of
from tests.system.acceptance.evidence import Log, Running, Shutdown, Status
from tests.system.acceptance.rows import ROWS

SCAN_INTERVAL_S = 0.2
STATUS_INTERVAL_S = 1.5
STATUS_FILE = "status.json"


def row_of(name: str) -> str:
    """Return the row of an object such as `resource/web-r1-server`."""
    return name.rpartition("/")[2].partition("-")[0]


def green_rows(status: dict[str, Any]) -> list[str]:
    """Judge each row alone, so that a warning about one row does not excuse the others."""
    online = {row_of(one["name"]) for one in status.get("groups", ()) if one["phase"] == "online"}
    flagged = {row_of(item["object"]) for item in status.get("attention", ()) if _excuses(item)}
    return [] if "cluster" in flagged else sorted(online - flagged)


def lacks_replica(item: dict[str, str]) -> bool:
    return item.get("text", "").startswith("no replica is known to run")


def _excuses(item: dict[str, str]) -> bool:
    """A missing replica excuses no row that must accept writes without one."""
    return not lacks_replica(item) or ROWS[row_of(item["object"])].waits_for_replica


def shutdowns(server: str, history: Iterable[dict[str, Any]]) -> Iterator[Shutdown]:
    """Turn the power history that the lab keeps of a server into one record per ended boot."""
    down: list[dict[str, Any]] = []
    for entry in (*history, {"power": "on"}):
        if entry["power"] != "on":
            down.append(entry)
        elif down:
            yield Shutdown(server, down[0]["t"], any(one["power"] == "off" for one in down))
            down = []


def scan(lab: plan.Plan, rows: Sequence[str]) -> set[tuple[str, str, str]]:
    """Return the row, server and pid of each process of a workload, without replicas."""
    found = pids_of(lab, "|".join(f"(?P<{row}>{ROWS[row].process})" for row in rows))
    return {(row, server, pid) for row, server, pid in found if _is_primary(row, pid)}


def _is_primary(row: str, pid: str) -> bool:
    ask = ROWS[row].is_primary
    try:
        return ask is None or ask(Path("/proc", pid))
    except OSError:
        return False  # the process has ended, or does not serve yet


def _watch_processes(lab: plan.Plan, log: Log, rows: Sequence[str]) -> None:
    before = scan(lab, rows)
    while True:
        at = time.monotonic()
        time.sleep(SCAN_INTERVAL_S)
        until, now = time.monotonic(), scan(lab, rows)
        # A scan takes time. Only processes that two scans found provably existed together.
        servers: dict[str, list[str]] = {}
        for row, server in sorted({process[:2] for process in before & now}):
            servers.setdefault(row, []).append(server)
        log.append(Running(at, until, servers))
        before = now


def _watch_status(log: Log) -> None:
    while True:
        at = time.monotonic()
        code, output, errors = in_process("status", "-o", "json")
        status = {"error": errors} if code else json.loads(output)
        log.append(Status(at, green_rows(status)))
        replace_file(log.path.with_name(STATUS_FILE), json.dumps({**status, "at": at}))
        time.sleep(STATUS_INTERVAL_S)


if __name__ == "__main__":
    evidence = Log(Path(sys.argv[2]))
    arguments = (plan.load(Path(sys.argv[1])), evidence, sys.argv[3:])
    threading.Thread(target=_watch_processes, args=arguments, daemon=True).start()
    _watch_status(evidence)
