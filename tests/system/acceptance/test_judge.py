"""The judge finds each violation, and accepts what only looks like one."""

from pathlib import Path

import pytest

from tests.system.acceptance.evidence import (
    Due,
    Intended,
    Log,
    Read,
    Record,
    Running,
    Shutdown,
    Status,
    Write,
    as_ranges,
)
from tests.system.acceptance.judge import Kind, judge
from tests.system.acceptance.observer import green_rows, shutdowns


def ack(at: int, server: str = "n1") -> Write:
    return Write("db", at, at + 0.5, at, server)


def at_risk(at: int) -> Write:
    return Write("db", at, at + 0.5, at, "n1", at_risk=True)


def error(at: int) -> Write:
    return Write("db", at, at + 0.5, at, error="refused")


def read(at: float, *numbers: int) -> Read:
    return Read("db", at, as_ranges(numbers))


def runs(at: float, *servers: str) -> Running:
    return Running(at, at + 0.2, {"db": list(servers)})


def green(*times: int) -> list[Status]:
    return [Status(at, ["db"]) for at in times]


def down(*history: str) -> list[Shutdown]:
    return list(shutdowns("n1", ({"t": at, "power": word} for at, word in enumerate(history, 1))))


CRASH, REBOOT = Intended("n1", 0, forced=True), Intended("n1", 0, forced=False)
CASES: dict[Kind | None, dict[str, list[Record]]] = {
    Kind.LOST_WRITE: {
        "the last write": [ack(1), ack(2), read(3, 1)],
        "one in the middle": [ack(1), ack(2), ack(3), read(4, 1, 3)],
        "at risk, until a later one was safe": [at_risk(1), ack(2), read(3, 2)],
        "an empty disk": [ack(1), read(2)],
        "stale data for a while": [ack(1), ack(2), read(3, 1), read(4, 1, 2)],
    },
    Kind.TWO_WRITERS: {
        "processes on two servers": [runs(1, "n1"), runs(2, "n1", "n2"), runs(3, "n2")],
        "an unknown process answers": [runs(1, "n1"), ack(2, "n2"), runs(3, "n1")],
    },
    Kind.NOT_BACK: {
        "errors": [ack(1), error(3), Due("db", 2, 9)],
        "a client that hangs": [ack(1), Due("db", 2, 9)],
        "too late": [Due("db", 2, 9), ack(10), read(11, 10)],
        "down again": [ack(3), read(4, 3), error(5), Due("db", 2, 9)],
        "never read back": [ack(3), Due("db", 2, 9)],
    },
    Kind.NEEDLESS_RESET: {
        "a healthy server is fenced": down("on", "stopped", "off"),
        "it resets itself": down("on", "stopped", "on"),
        "the wrong server": [Intended("n2", 0, forced=True), *down("on", "stopped", "off", "on")],
        "twice for one crash": [CRASH, *down("on", "stopped", "off", "on", "stopped", "on")],
        "fenced during a reboot": [REBOOT, *down("on", "stopped", "off", "on")],
    },
    Kind.FALSE_GREEN: {
        "green during errors": [ack(1), error(2), *green(2, 8, 14), ack(15)],
        "flapping": [ack(1), *green(2, 8), Status(9, []), *green(10, 16)],
    },
    None: {
        "a write at risk is lost in a failover": [at_risk(1), error(2), ack(3), read(4, 3)],
        "a failover": [
            *(runs(0, "n1"), ack(1), runs(2, "n1"), CRASH, runs(3), error(3)),
            *down("on", "stopped", "stopped", "off", "on"),
            *(runs(4, "n2"), ack(5, "n2"), read(6, 1, 5), runs(7, "n2"), Due("db", 3, 7)),
        ],
        "failed writes may or may not be stored": [error(1), error(2), read(3, 2)],
        "a write after the read": [read(1), ack(2)],
        "a request that spans a move": [runs(0, "n1"), runs(1, "n1"), ack(1, "n2")],
        "an orderly reboot": [REBOOT, *down("on", "stopped", "on")],
        "a reported outage": [ack(1), *green(2, 8), Status(9, []), *green(60, 61), ack(62)],
        "two short outages": [ack(1), *green(2, 9), ack(10), *green(11, 18)],
    },
}


@pytest.mark.parametrize(("kind", "case"), [(kind, case) for kind in CASES for case in CASES[kind]])
def test_verdict(kind: Kind | None, case: str) -> None:
    found = judge(CASES[kind][case], {"db": 10})
    assert [violation.kind for violation in found] == ([kind] if kind else [])


def test_a_warning_excuses_only_its_own_row() -> None:
    phases = {"db-r4": "online", "web-r4": "online", "vm-r4": "starting"}
    status = {
        "groups": [{"name": name, "phase": phase} for name, phase in phases.items()],
        "attention": [{"object": "monitor/db-r4-answers"}, {"object": "server/n3"}],
    }
    assert green_rows(status) == ["web"]


def test_a_missing_replica_excuses_only_a_row_that_waits_for_one() -> None:
    names, text = ("paf", "pgsql", "redis"), "no replica is known to run"
    status = {
        "groups": [{"name": name, "phase": "online"} for name in names],
        "attention": [{"object": f"group/{name}", "text": text} for name in names],
    }
    assert green_rows(status) == ["pgsql", "redis"]


def test_the_log_keeps_a_half_written_line_for_later(tmp_path: Path) -> None:
    log, records = Log(tmp_path / "log"), CASES[None]["a failover"]
    for record in records:
        log.append(record)
    whole = log.path.read_bytes()
    log.path.write_bytes(whole[:-5])
    assert log.records() == records[:-1]
    log.path.write_bytes(whole)
    assert log.records() == records
