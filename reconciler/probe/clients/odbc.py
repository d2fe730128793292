"""Checks any unixODBC data source through pyodbc. Settings: source."""

import math
import re
from contextlib import suppress

import pyodbc

from reconciler.probe.clients.error_codes import (
    DB2_ERRORS,
    MYSQL_ERRORS,
    ORACLE_ERRORS,
    SQL_SERVER_ERRORS,
    SQLITE_ERRORS,
)
from reconciler.probe.clients.mysql_dialect import MysqlDialect
from reconciler.probe.clients.oracle_listener import registration
from reconciler.probe.clients.postgresql_dialect import PostgresqlDialect
from reconciler.probe.clients.sql import (
    POSTGRESQL_STATES,
    Database,
    Rows,
    by_state,
    connection_string,
    is_oracle_standby,
    is_postgresql_file_error,
    look_up,
    made_up_user,
)
from reconciler.probe.result import Result

pyodbc.pooling = False  # a pooled connection would say nothing about new ones

_NUMBERED = {
    "SQL Server]": SQL_SERVER_ERRORS,
    "SQLite": SQLITE_ERRORS,
    "[ma-": MYSQL_ERRORS,
    "[MySQL]": MYSQL_ERRORS,
}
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
        if product == "SQLite":
            self.close()  # its driver waits by itself, and takes the limit only when it connects
            self._log_in(None, None, Timeout=wait_ms)
        elif product == "Microsoft SQL Server":
            self.run(f"SET LOCK_TIMEOUT {wait_ms}")
        elif product.startswith("DB2/"):
            self.run(f"SET CURRENT LOCK TIMEOUT {int(self.lock_wait_s)}")

    def specialised(self) -> Database:
        if self.product() == "PostgreSQL":
            self.connection.autocommit = False
            return _Postgresql(self.attempt, self.connection)
        if self.product() in ("MySQL", "MariaDB"):
            database = _Mysql(self.attempt, self.connection)
            database.set_limits()
            return database
        return self

    def product(self) -> str:
        return str(self.connection.getinfo(pyodbc.SQL_DBMS_NAME))

    def greet(self) -> None:
        self._log_in(made_up_user(), "none")

    def _log_in(self, user: str | None, password: str | None, **more: int) -> None:
        text = connection_string({**self.attributes(), "UID": user, "PWD": password, **more})
        limit_s = math.ceil(self.attempt.timeout_s)
        with registration(self.settings.get("source")):
            self.connection = pyodbc.connect(text, autocommit=True, timeout=limit_s)
        with suppress(pyodbc.Error):  # not every driver has it
            self.connection.timeout = limit_s

    def is_read_only(self) -> bool:
        if self.product() == "Oracle" and is_oracle_standby(self):
            return True
        return bool(self.connection.getinfo(pyodbc.SQL_DATA_SOURCE_READ_ONLY))

    def read(self, table: str) -> str:
        if not self.product().startswith("DB2/"):
            return super().read(table)
        # A readable standby refuses every other isolation level.
        self.run(f"SELECT COUNT(*) FROM {table} WITH UR")  # noqa: S608 - a plain name
        return f"read {table}"

    def describe(self, error: Exception) -> tuple[str, str, Result]:
        if not isinstance(error, pyodbc.Error) or len(error.args) != 2:
            return "", repr(error), Result.MISCONFIGURED
        state, text = error.args
        state = next((code for words, code in _BY_TEXT.items() if words in text), state)
        own = next((codes for driver, codes in _NUMBERED.items() if driver in text), {})
        results = (
            *(look_up(number, own) for number in re.findall(r"\((\d+)\)", text)),
            *(look_up(code, ORACLE_ERRORS) for code in re.findall(r"ORA-\d{5}", text)),
            *(look_up(code, DB2_ERRORS) for code in re.findall(r"SQL\d{4,5}[NC]", text)),
            Result.FULL if "No space left" in text else None,
            Result.TLS if "certificate" in text else None,
            Result.ERROR if is_postgresql_file_error(state, text) else None,
            # A server that rejects the connection has answered: a restart would not help.
            Result.MISCONFIGURED if state == "08004" and own else None,
            look_up(state, _STATES),
            look_up(state, POSTGRESQL_STATES),
        )
        return state, text, next(filter(None, results), by_state(state))


class _Mysql(MysqlDialect, Odbc):
    """A data source that has turned out to be MySQL or MariaDB."""

    def is_read_only(self) -> bool:
        return Odbc.is_read_only(self) or super().is_read_only()


class _Postgresql(PostgresqlDialect, Odbc):
    """A data source that has turned out to be PostgreSQL."""

    def is_read_only(self) -> bool:
        return Odbc.is_read_only(self) or super().is_read_only()

    def run(self, statement: str) -> Rows:
        with self.connection:  # one transaction, which the limits apply to
            super().run(self.limits())
            return super().run(statement)


check = Odbc.check
