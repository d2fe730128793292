"""The driver-independent steps of a database check. Settings: level, table, row, max_lag.

Statements are put together from `table` and `row`, which the spec's model limits to plain names.
"""

# ruff: noqa: S608

import os
import re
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
COLUMNS = "clusterctl_probe VARCHAR(140) NOT NULL PRIMARY KEY, clusterctl_token VARCHAR(32)"
_SELECT_ROW = "SELECT clusterctl_token FROM {table} WHERE clusterctl_probe = '{row}'"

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
_STORAGE = frozenset(
    ("md.c", "fd.c", "slru.c", "xlog.c", "relcache.c", "relmapper.c", "miscinit.c", "buffile.c")
)
_FILE_ERROR = re.compile(r'could not [a-z0-9 ]+ (file|directory) "|: Read-only file system')


def look_up(code: str, table: Mapping[Result, str]) -> Result | None:
    """Return the probe result under which `table` lists the error `code`, or None."""
    return next((result for result, codes in table.items() if code in codes.split()), None)


def by_state(state: str) -> Result:
    """Return the probe result for an SQLSTATE, based on its meaning in the SQL standard."""
    return look_up(state, STANDARD_STATES) or look_up(state[:2], STANDARD_STATES) or Result.ERROR


def is_postgresql_file_error(state: str, text: str, source: str = "") -> bool:
    """Return whether a PostgreSQL permission error is really a file system error.

    PostgreSQL reports a read-only disk with the same code as a missing grant. The name of the
    source file that raised the error (`source`) distinguishes the two, whatever the message
    language. ODBC does not provide that name, so `text` is used there.
    """
    return state in ("42501", "42809") and (source in _STORAGE or bool(_FILE_ERROR.search(text)))


def connection_string(attributes: Mapping[str, object]) -> str:
    """Join attributes for ODBC and Db2, so that no value can add another attribute."""
    values = {key: str(value) for key, value in attributes.items() if value is not None}
    return "".join(f"{key}={_quoted(value)};" for key, value in values.items())


def _quoted(value: str) -> str:
    # Some drivers take braces literally, so they are used only where they are needed.
    is_plain = value == value.strip() and not set(value) & set(";{}=")
    return value if is_plain else "{" + value.replace("}", "}}") + "}"


def made_up_user() -> str:
    """Return a new user name each time, because servers delay or lock one that fails repeatedly."""
    return f"clusterctl_no_login_{os.urandom(4).hex()}"


class Database(ABC):
    """One connection to a database, in autocommit mode."""

    results: ClassVar[Mapping[Result, str]] = {}
    """The error codes that mean each result."""

    no_table: ClassVar[str]
    """The error codes for a table that does not exist."""

    sessions: ClassVar[str] = ""
    """Query that lists what the sessions wait for.

    It omits their statements, which may hold user data.
    """

    create_table: ClassVar[str] = f"CREATE TABLE {{table}} ({COLUMNS})"

    def __init__(self, attempt: Attempt, connection: Any = None) -> None:
        self.attempt, self.settings = attempt, attempt.settings
        self.connection = connection
        self.certificate: bytes | None = None
        self.lock_wait_s = attempt.timeout_s / 3

    @abstractmethod
    def connect(self) -> None:
        """Log in, and set the session's lock timeout to `lock_wait_s`."""

    @abstractmethod
    def describe(self, error: Exception) -> tuple[str, str, Result]:
        """Return the code and text of a driver's error, and a fallback probe result.

        The fallback applies if the database's table of error codes does not list the code.
        """

    @abstractmethod
    def greet(self) -> None:
        """Get a response from the server, which may be a refusal, without using the account."""

    @abstractmethod
    def is_read_only(self) -> bool:
        """Return whether the database is read-only. Raises `Finding` if it is not available."""

    def lag_s(self) -> float:
        """Return the replication lag in seconds. Raises `Finding` if replication has stopped."""
        return 0.0

    def run(self, statement: str) -> Rows:
        cursor = self.connection.cursor()
        cursor.execute(statement)
        rows: Rows = cursor.fetchmany(ROW_LIMIT) if cursor.description else []
        cursor.close()
        return rows

    def lock_row(self, select: str) -> Rows:
        """Run the SELECT that looks up the test row before it is written, and return its rows."""
        return self.run(select)

    def specialised(self) -> "Database":
        """Return a product-specific `Database`, such as one for MySQL, on the same connection."""
        return self

    def read(self, table: str) -> str:
        """Read from `table`, and return a description of the test for the probe's result."""
        self.run(f"SELECT COUNT(*) FROM {table}")
        return f"read {table}"

    def write(self, table: str, row: str) -> str:
        """Test a write to `table`, and return a description of the test for the probe's result."""
        self.write_row(table, row, has_row=self.find_row(table, row))
        return f"wrote to {table} and read it back"

    def find_row(self, table: str, row: str) -> bool:
        """Return whether the test row exists, and create the table if it is missing.

        An existing table that lacks the expected columns causes an error and is not changed.
        """
        select = _SELECT_ROW.format(table=table, row=row)
        try:
            return bool(self.lock_row(select))
        except Exception as error:
            if self.describe(error)[0] not in self.no_table.split():
                raise
        try:
            self.create(table)
        except Exception:  # each driver has errors of its own; raised again below
            with suppress(Exception):  # another monitor may have been faster
                return bool(self.run(select))
            raise
        return False

    def create(self, table: str) -> None:
        self.run(self.create_table.format(table=table))

    def write_row(self, table: str, row: str, *, has_row: bool) -> None:
        token, ours = os.urandom(16).hex(), f"clusterctl_probe = '{row}'"
        if has_row:
            self.run(f"UPDATE {table} SET clusterctl_token = '{token}' WHERE {ours}")
        else:
            self.run(f"INSERT INTO {table} VALUES ('{row}', '{token}')")
        if [value for (value,) in self.run(_SELECT_ROW.format(table=table, row=row))] != [token]:
            raise Finding(Result.UNEXPECTED, f"{table} does not contain what was just written")

    def finding(self, error: Exception) -> Finding:
        if isinstance(error, Finding):
            return error
        for cause in (error, error.__context__):
            if isinstance(cause, ssl.SSLError):
                return tls.failure(self.settings, cause)
            if isinstance(cause, socket.gaierror):
                return no_connection(self.settings, cause)
        code, text, otherwise = self.describe(error)
        reason = f"while {self.attempt.stage}: {text}" + (f" ({code})" if code not in text else "")
        return Finding(look_up(code, self.results) or otherwise, reason)

    def close(self) -> None:
        self.connection.close()

    @classmethod
    def check(cls, attempt: Attempt) -> Answer:
        """Run one probe of the database."""
        database = cls(attempt)
        try:
            answer = found(Result.OK, _examine(database))
        except Exception as error:  # noqa: BLE001 - drivers raise anything at a broken answer
            finding = database.finding(error)
            answer = finding.answer | found(finding.result, str(finding), _details(database))
        with suppress(Exception):
            database.close()
        return tls.with_expiry(answer, database.certificate, attempt.settings)


def is_oracle_standby(database: Database) -> bool:
    ((role,),) = database.run("SELECT SYS_CONTEXT('USERENV', 'DATABASE_ROLE') FROM dual")
    return role in ("PHYSICAL STANDBY", "LOGICAL STANDBY")


def _examine(database: Database) -> str:
    attempt, settings = database.attempt, database.settings
    if settings.get("anonymous"):
        database.greet()
        return "the server answers"
    database.connect()
    attempt.stage = "querying the database state"
    database = database.specialised()
    is_read_only, table, reason = database.is_read_only(), settings["table"], "connected"
    if settings["level"] == "write":
        # Do not even try: a privileged user can write to a replica, and so break it.
        if is_read_only:
            raise Finding(Result.READ_ONLY, "the database is read-only, or a replica")
        attempt.stage = f"writing to {table}"
        reason = database.write(table, settings["row"])
    elif settings["level"] == "read":
        attempt.stage = f"reading {table}"
        reason = database.read(table)
    if limit_s := settings.get("max_lag"):
        attempt.stage = "querying the replication lag"
        if (lag_s := _lag_s(database)) > limit_s:
            reason = f"replication is {lag_s:.0f} s behind; maxLag is {limit_s:g} s"
            raise Finding(Result.LAGGING, reason)
    return reason


def _lag_s(database: Database) -> float:
    """Return the replication lag in seconds.

    The database has just responded, so an error in this query does not count as a database failure.
    """
    try:
        return database.lag_s()
    except Exception as error:
        finding = database.finding(error)
        if finding.result in (Result.ERROR, Result.BAD_ANSWER):
            raise Finding(Result.MISCONFIGURED, str(finding)) from None
        raise


def _details(database: Database) -> str:
    if database.connection is None or not database.sessions:
        return ""
    with suppress(Exception):  # the connection may be broken, or the user may not look
        rows = database.run(database.sessions)
        lines = (" | ".join("-" if cell is None else str(cell) for cell in row) for row in rows)
        return "\n".join(["sessions:", *lines])
    return ""
