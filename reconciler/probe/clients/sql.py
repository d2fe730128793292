"""The steps of a database's check, whatever its driver. Settings: level, table, row, max_lag.

Statements are put together from `table` and `row`, which the spec's model limits to plain names.
"""

# ruff: noqa: S608

import os
import socket
import ssl
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, ClassVar

from reconciler.probe import tls
from reconciler.probe.answer import Answer
from reconciler.probe.clients.attempt import Attempt
from reconciler.probe.result import Finding, Result, found, no_connection

Rows = Sequence[Sequence[Any]]
ROW_LIMIT = 20

STANDARD_STATES: Mapping[Result, str] = {
    Result.DOWN: "08",
    Result.READ_ONLY: "25006",
    Result.DENIED: "28",
    Result.LOCKED: "40",
    Result.MISCONFIGURED: "0A 21 22 23 3D 3F 42 44 IM",
}
POSTGRESQL_STATES: Mapping[Result, str] = {
    Result.FULL: "53100",
    Result.BUSY: "53300",
    Result.LOCKED: "55P03",
    Result.TIMEOUT: "57014",
    Result.STOPPING: "57P01 57P02",
    Result.STARTING: "57P03",
    Result.MISCONFIGURED: "55000 P0001",
}


def look_up(code: str, table: Mapping[Result, str]) -> Result | None:
    """Return the result that lists this code."""
    return next((result for result, codes in table.items() if code in codes.split()), None)


def by_state(state: str) -> Result:
    """Return what an SQLSTATE means by the SQL standard."""
    return look_up(state, STANDARD_STATES) or look_up(state[:2], STANDARD_STATES) or Result.ERROR


def connection_string(attributes: Mapping[str, object]) -> str:
    """Join attributes for ODBC and Db2, so that no value can add another attribute."""
    values = {key: str(value) for key, value in attributes.items() if value is not None}
    return "".join(f"{key}={_quoted(value)};" for key, value in values.items())


def _quoted(value: str) -> str:
    # Some drivers take braces literally, so they are used only where they are needed.
    is_plain = value == value.strip() and not set(value) & set(";{}=")
    return value if is_plain else "{" + value.replace("}", "}}") + "}"


class Database(ABC):
    """One connection to a database, in which each statement commits by itself."""

    results: ClassVar[Mapping[Result, str]] = {}
    """The error codes that mean each result."""

    no_table: ClassVar[str]
    """The error codes for a table that does not exist."""

    sessions: ClassVar[str] = ""
    """Lists what the sessions wait for, without their statements, which may hold users' data."""

    def __init__(self, attempt: Attempt) -> None:
        self.attempt, self.settings = attempt, attempt.settings
        self.connection: Any = None
        self.certificate: bytes | None = None
        self.lock_wait_s = attempt.timeout_s / 3

    @abstractmethod
    def connect(self) -> None:
        """Log in, and have the server give up waiting for a lock after `lock_wait_s`."""

    @abstractmethod
    def describe(self, error: Exception) -> tuple[str, str, Result]:
        """Return the code and text of a driver's error, and its result if the code is unlisted."""

    @abstractmethod
    def greet(self) -> None:
        """Make the server answer without a try at the account. It may refuse."""

    @abstractmethod
    def is_read_only(self) -> bool:
        """Ask for the database's state. Raises `Finding` if it does not serve."""

    def lag_s(self) -> float:
        """Return how far replication is behind. Raises `Finding` if it does not run."""
        return 0.0

    def run(self, statement: str) -> Rows:
        cursor = self.connection.cursor()
        cursor.execute(statement)
        rows: Rows = cursor.fetchmany(ROW_LIMIT) if cursor.description else []
        cursor.close()
        return rows

    def lock_row(self, select: str) -> Rows:
        """Run the SELECT that comes before a write."""
        return self.run(select)

    def close(self) -> None:
        self.connection.close()

    @classmethod
    def check(cls, attempt: Attempt) -> Answer:
        """Make one probe."""
        database = cls(attempt)
        try:
            answer = found(Result.OK, _examine(database))
        except Exception as error:  # noqa: BLE001 - drivers raise anything at a broken answer
            finding = _finding(database, error)
            answer = found(finding.result, str(finding), _details(database))
        with suppress(Exception):
            database.close()
        return tls.with_expiry(answer, database.certificate, attempt.settings)


def _examine(database: Database) -> str:
    attempt, settings = database.attempt, database.settings
    if settings.get("anonymous"):
        database.greet()
        return "the server answers"
    database.connect()
    attempt.stage = "asking for the state"
    is_read_only, table, reason = database.is_read_only(), settings["table"], "connected"
    if settings["level"] == "write":
        # Do not even try: a privileged user can write to a replica, and so break it.
        if is_read_only:
            raise Finding(Result.READ_ONLY, "the database is read-only, or a replica")
        attempt.stage, reason = f"writing to {table}", f"wrote to {table} and read it back"
        _write(database, table, settings["row"])
    elif settings["level"] == "read":
        attempt.stage, reason = f"reading {table}", f"read {table}"
        database.run(f"SELECT COUNT(*) FROM {table}")
    if limit_s := settings.get("max_lag"):
        attempt.stage = "asking for the replication lag"
        if (lag_s := _lag_s(database)) > limit_s:
            reason = f"replication is {lag_s:.0f} s behind; maxLag is {limit_s:g} s"
            raise Finding(Result.LAGGING, reason)
    return reason


def _lag_s(database: Database) -> float:
    """Ask for the lag. The database has just served, so a query that fails is not its failure."""
    try:
        return database.lag_s()
    except Exception as error:
        finding = _finding(database, error)
        if finding.result in (Result.ERROR, Result.BAD_ANSWER):
            raise Finding(Result.MISCONFIGURED, str(finding)) from None
        raise


def _write(database: Database, table: str, row: str) -> None:
    """Write a new token and read it back. A table without these columns is never changed."""
    token, ours = os.urandom(16).hex(), f"clusterctl_probe = '{row}'"
    select = f"SELECT clusterctl_token FROM {table} WHERE {ours}"
    try:
        rows = database.lock_row(select)
    except Exception as error:
        if database.describe(error)[0] not in database.no_table.split():
            raise
        rows = _create(database, table, select)
    if rows:
        database.run(f"UPDATE {table} SET clusterctl_token = '{token}' WHERE {ours}")
    else:
        database.run(f"INSERT INTO {table} VALUES ('{row}', '{token}')")
    if [value for (value,) in database.run(select)] != [token]:
        raise Finding(Result.UNEXPECTED, f"{table} does not hold what was just written")


def _create(database: Database, table: str, select: str) -> Rows:
    columns = "clusterctl_probe VARCHAR(140) NOT NULL PRIMARY KEY, clusterctl_token VARCHAR(32)"
    try:
        return database.run(f"CREATE TABLE {table} ({columns})")
    except Exception:  # each driver has errors of its own; raised again below
        with suppress(Exception):  # another monitor may have been faster
            return database.run(select)
        raise


def _finding(database: Database, error: Exception) -> Finding:
    if isinstance(error, Finding):
        return error
    for cause in (error, error.__context__):
        if isinstance(cause, ssl.SSLError):
            return tls.failure(database.settings, cause)
        if isinstance(cause, socket.gaierror):
            return no_connection(database.settings, cause)
    code, text, otherwise = database.describe(error)
    reason = f"while {database.attempt.stage}: {text}" + (f" ({code})" if code not in text else "")
    return Finding(look_up(code, database.results) or otherwise, reason)


def _details(database: Database) -> str:
    if database.connection is None or not database.sessions:
        return ""
    with suppress(Exception):  # the connection may be broken, or the user may not look
        rows = database.run(database.sessions)
        lines = (" | ".join("-" if cell is None else str(cell) for cell in row) for row in rows)
        return "\n".join(["sessions:", *lines])
    return ""
