"""Any data source of unixODBC, through pyodbc. Settings: source."""

import math
import re
from collections.abc import Mapping
from contextlib import suppress

import pyodbc

from reconciler.probe.clients.sql import (
    POSTGRESQL_STATES,
    Database,
    by_state,
    connection_string,
    look_up,
)
from reconciler.probe.result import Result

pyodbc.pooling = False  # a pooled connection would say nothing about new ones

SQL_SERVER_ERRORS: Mapping[Result, str] = {
    Result.DOWN: "942 20009",
    Result.ERROR: "823 824 926 945 9001",
    Result.STARTING: "921 922 927 983 17187 18401",
    Result.STOPPING: "6005 6006",
    Result.READ_ONLY: "976 978 3906",
    Result.FULL: "1101 1105 9002",
    Result.BUSY: "924 10928 17142 17809 18461",
    Result.LOCKED: "1205 1222",
    Result.DENIED: "17892 18452 18456 18470 18486 18487 18488",
    Result.MISCONFIGURED: "4060 4064",
}
_SQLITE_ERRORS = {Result.LOCKED: "5 6", Result.READ_ONLY: "8", Result.FULL: "13"}
_STATES = {Result.TIMEOUT: "HYT00 HYT01", Result.MISCONFIGURED: "01000 HYC00"}
_BY_TEXT = {
    # The drivers of PostgreSQL, MySQL, Oracle and SQLite give these the code of any other failure.
    "authentication failed": "28000",
    "no password supplied": "28000",
    "pg_hba.conf": "28000",
    'FATAL:  role "': "28000",
    "Access denied for user": "28000",
    "ORA-28000": "28000",
    "ORA-28001": "28000",
    "permission denied for database": "42501",
    "Too many connections": "53300",
    "system is shutting down": "57P01",
    "the database system is": "57P03",
    'FATAL:  database "': "3D000",
    "too many c": "53300",
    "connection slots": "53300",
    "no such table": "42S02",
    "no such column": "42S22",
}


class Odbc(Database):
    no_table = "42S02 42P01 42704 S0002"

    def attributes(self) -> dict[str, object]:
        return {"DSN": self.settings["source"]}

    def connect(self) -> None:
        self._log_in(self.settings.get("user"), self.settings.get("password"))
        product, wait_ms = self.product(), round(self.lock_wait_s * 1000)
        if product == "PostgreSQL":
            self.run(f"SET lock_timeout = {wait_ms}")
            self.run("SET synchronous_commit = local")  # or a missing standby looks like a hang
        elif product == "SQLite":
            self.close()  # its driver waits by itself, and takes the limit only when it connects
            self._log_in(None, None, Timeout=wait_ms)
        elif product == "Microsoft SQL Server":
            self.run(f"SET LOCK_TIMEOUT {wait_ms}")
        elif product in ("MySQL", "MariaDB"):
            wait_s = max(1, wait_ms // 1000)
            self.run(f"SET lock_wait_timeout = {wait_s}, innodb_lock_wait_timeout = {wait_s}")

    def product(self) -> str:
        return str(self.connection.getinfo(pyodbc.SQL_DBMS_NAME))

    def greet(self) -> None:
        self._log_in("clusterctl-no-login", "none")

    def _log_in(self, user: str | None, password: str | None, **more: int) -> None:
        text = connection_string({**self.attributes(), "UID": user, "PWD": password, **more})
        limit_s = math.ceil(self.attempt.timeout_s)
        self.connection = pyodbc.connect(text, autocommit=True, timeout=limit_s)
        with suppress(pyodbc.Error):  # not every driver has it
            self.connection.timeout = limit_s

    def is_read_only(self) -> bool:
        return bool(self.connection.getinfo(pyodbc.SQL_DATA_SOURCE_READ_ONLY))

    def describe(self, error: Exception) -> tuple[str, str, Result]:
        if not isinstance(error, pyodbc.Error) or len(error.args) != 2:
            return "", repr(error), Result.MISCONFIGURED
        state, text = error.args
        state = next((code for words, code in _BY_TEXT.items() if words in text), state)
        own: Mapping[Result, str] = SQL_SERVER_ERRORS if "SQL Server]" in text else {}
        if "SQLite" in text:
            own = _SQLITE_ERRORS
        results = (
            *(look_up(number, own) for number in re.findall(r"\((\d+)\)", text)),
            Result.TLS if "certificate" in text else None,
            look_up(state, _STATES),
            look_up(state, POSTGRESQL_STATES),
        )
        return state, text, next(filter(None, results), by_state(state))


check = Odbc.check
