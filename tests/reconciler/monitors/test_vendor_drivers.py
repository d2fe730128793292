"""The checks of Oracle and Db2 on stand-ins of their drivers, which keep their tables in SQLite."""

import runpy
import sqlite3
import sys
import time
from contextlib import closing
from types import SimpleNamespace
from typing import Any, Self

import pytest

from reconciler.adapters.linux.probes import _sample
from reconciler.ports.probes import Sample
from reconciler.probe.clients.attempt import Attempt
from reconciler.probe.clients.sql import connection_string
from tests.reconciler.monitors.conformance_setup import Asked, site
from tests.support.monitors.watch import spec_of

VIEWS = {
    "dual": "'PRIMARY'",
    "v$dataguard_stats": "'+00 00:00:05', '01/01/2027 00:00:30', '12/31/2026 23:59:30'",
    "sysdummy1": "1",
    "MON_GET_HADR": "'CONNECTED', 65",
    "LOCK TIMEOUT": "1",
}
ERRORS = {
    "starting": ("ORA-01033", "SQL1117N"),
    "stopping": ("ORA-01089", "SQL1224N"),
    "read-only": ("ORA-16000", "SQL1773N"),
    "full": ("ORA-01653", "SQL0964C"),
    "busy": ("ORA-00018", "SQL1040N"),
    "locked": ("ORA-30006", "SQL0911N"),
    "denied": ("ORA-01017", "SQL30082N"),
    "misconfigured": ("ORA-00604: recursive SQL\nORA-20001", "SQL1336N"),
    "error": ("ORA-00600", "SQL0902C"),
}


class Connection:
    """It is its own cursor."""

    def __init__(self, tables: sqlite3.Connection) -> None:
        self.tables, self.error, self.is_standby = tables, "", False

    def cursor(self) -> Self:
        return self

    def execute(self, statement: str) -> Self:
        if self.error:
            raise RuntimeError(self.error)
        if self.is_standby and statement.startswith("SELECT") and "WITH UR" not in statement:
            raise RuntimeError("SQL1773N")
        statement = next(
            (f"SELECT {VIEWS[view]}" for view in VIEWS if view in statement), statement
        )
        try:
            rows = self.tables.execute(
                statement.partition(" FOR UPDATE")[0].removesuffix(" WITH UR")
            )
        except sqlite3.OperationalError:
            raise RuntimeError("ORA-00942 SQL0204N SQLSTATE=42704") from None
        self.description, self.fetchmany = rows.description, rows.fetchmany
        return self

    def close(self) -> None: ...


@pytest.mark.parametrize(("product", "driver"), [("oracle", "oracledb"), ("db2", "ibm_db")])
async def test_levels_lag_and_errors(
    product: str, driver: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def result(**more: Any) -> str:
        asked, login = Asked(Sample(True)), {"user": "u", "password": {"file": "/p"}}
        await spec_of({"type": product, "database": "shop", **login, **more}).sample(site(asked))
        return str(check(Attempt(asked.requests[0][1], 10))["result"])

    with closing(sqlite3.connect(":memory:")) as tables:
        connection = Connection(tables)
        module = SimpleNamespace(
            connect=lambda *_, **__: connection,
            AUTH_MODE_DEFAULT=0,
            exec_immediate=Connection.execute,
            fetchmany=lambda cursor, count: cursor.fetchmany(count),
            free_result=Connection.close,
        )
        monkeypatch.setitem(sys.modules, driver, module)
        check = runpy.run_module(f"reconciler.probe.clients.{product}")["check"]
        assert await result(level="read") == "misconfigured"
        assert (await result(maxLag="65s"), await result(maxLag="64s")) == ("ok", "lagging")
        connection.is_standby = product == "db2"
        assert await result(level="read", maxLag="64s") == "lagging"
        connection.is_standby = False
        for view in ("v$dataguard_stats", "MON_GET_HADR"):
            monkeypatch.setitem(VIEWS, view, "1")
        assert await result(maxLag="65s") == "misconfigured"
        tables.execute(
            "CREATE TRIGGER t BEFORE UPDATE ON clusterctl_monitor BEGIN SELECT RAISE(IGNORE); END"
        )
        assert await result() == "unexpected"
        for wanted, codes in ERRORS.items():
            connection.error = f"{codes[product == 'db2']}: words of the server"
            assert await result() == wanted
        connection.error = "ORA-00604: recursive SQL\nORA-01653: SYS.AUD$ SQL0289N"
        assert await result() == "full"


def test_oracle_gets_time_to_register(monkeypatch: pytest.MonkeyPatch) -> None:
    def unregistered(*_: object) -> None:
        raise RuntimeError("ORA-12514")

    monkeypatch.setitem(sys.modules, "oracledb", SimpleNamespace())
    oracle = runpy.run_module("reconciler.probe.clients.oracle")["Oracle"]
    monkeypatch.setattr(oracle, "_open", unregistered)
    attempt = Attempt({"address": "127.0.0.1", "port": 1, "database": "d", "anonymous": True}, 1)
    for now, result in ((0, "starting"), (60, "starting"), (90, "down")):
        monkeypatch.setattr(time, "monotonic", lambda now=now: now)
        assert oracle.check(attempt)["result"] == result
    spec = spec_of({"type": "oracle", "database": "d", "user": "u", "password": {"file": "/p"}})
    assert spec.react(_sample(oracle.check(attempt))).start_grace_s == 600


def test_a_password_adds_no_attribute() -> None:
    assert (
        connection_string({"UID": "u", "PWD": "a};Server=b", "X": None})
        == "UID=u;PWD={a}};Server=b};"
    )
