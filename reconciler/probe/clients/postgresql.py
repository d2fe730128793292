"""Checks PostgreSQL through pg8000."""

import socket
import struct

from pg8000.native import Connection, DatabaseError

from reconciler.probe import tls
from reconciler.probe.clients.postgresql_dialect import PostgresqlDialect
from reconciler.probe.clients.sql import (
    POSTGRESQL_STATES,
    Rows,
    by_state,
    is_postgresql_file_error,
    look_up,
)
from reconciler.probe.result import Finding, Result

_TLS_REQUEST = struct.pack("!II", 8, 80877103)
_PROTOCOL_3 = 196608
# An archiver such as pg_receivewal never replays, and may flush only whole segments.
_LAG = """
SELECT CASE
  WHEN NOT pg_is_in_recovery()
    THEN (SELECT coalesce(extract(epoch FROM max(
      CASE WHEN replay_lsn IS NULL THEN write_lag ELSE replay_lag END)), 0)
      FROM pg_stat_replication)
  WHEN NOT EXISTS (SELECT FROM pg_stat_wal_receiver) THEN NULL
  WHEN pg_last_wal_receive_lsn() <= pg_last_wal_replay_lsn() THEN 0
  ELSE extract(epoch FROM now()
    - coalesce(pg_last_xact_replay_timestamp(), pg_postmaster_start_time()))
END, NOT pg_is_in_recovery() AND EXISTS (SELECT FROM pg_stat_replication WHERE state IS NULL)"""
_POOLER_REFUSALS = {
    # PgBouncer reports all these errors with the code of a broken connection.
    "authentication failed": Result.DENIED,
    "no such user": Result.DENIED,
    "login rejected": Result.DENIED,
    "SSL required": Result.DENIED,
    "no more connections allowed": Result.BUSY,
    "no such database": Result.MISCONFIGURED,
}


class Postgresql(PostgresqlDialect):
    no_table = "42P01"
    sessions = (
        "SELECT pid, usename, state, wait_event, date_trunc('second', now() - xact_start)::text "
        "FROM pg_stat_activity WHERE datname IS NOT NULL AND pid <> pg_backend_pid() "
        "ORDER BY xact_start LIMIT 20"
    )

    def connect(self) -> None:
        self.connection = Connection(
            self.settings["user"],
            password=self.settings.get("password") or "",
            database=self.settings["database"],
            sock=self._open(),
            ssl_context=False,
            application_name="clusterctl-monitor",
        )

    def _open(self) -> socket.socket:
        channel = self.attempt.connect()
        if self.settings.get("tls") != "required":
            return channel
        channel.sendall(_TLS_REQUEST)
        if (reply := channel.recv(1)) != b"S":
            result = Result.TLS if reply == b"N" else Result.BAD_ANSWER
            raise Finding(result, "the server does not offer TLS")
        name = tls.server_name(self.settings)
        secured = tls.context(self.settings).wrap_socket(channel, server_hostname=name)
        self.certificate = secured.getpeercert(True)
        return secured

    def greet(self) -> None:
        """Check that the server responds, and disconnect when it asks for a password.

        As with pg_isready, this does not count as a failed login.
        """
        names = "user\0{user}\0database\0{database}\0\0".format_map(self.settings).encode()
        with self._open() as channel:
            channel.sendall(struct.pack("!II", 8 + len(names), _PROTOCOL_3) + names)
            reply = channel.recv(4096)
        if reply[:1] == b"E":
            fields = reply[5:].decode(errors="replace").split("\0")
            raise DatabaseError({field[:1]: field[1:] for field in fields})
        if reply[:1] != b"R":
            raise ValueError("the server did not ask for a password")

    def run(self, statement: str) -> Rows:
        return self.connection.run(self.limits() + statement) or []

    def lag_s(self) -> float:
        ((lag, is_hidden),) = self.run(_LAG)
        if is_hidden:
            reason = (
                "the monitor's account may not read the replication lag; next: GRANT pg_monitor TO "
                f"{self.settings['user']}"
            )
            raise Finding(Result.MISCONFIGURED, reason)
        if lag is None:
            raise Finding(Result.LAGGING, "this replica receives nothing from its primary")
        return float(lag)

    def describe(self, error: Exception) -> tuple[str, str, Result]:
        # If closing after a refusal fails too, the refusal is in the context.
        cause: BaseException | None = error
        while cause is not None and not (cause.args and isinstance(cause.args[0], dict)):
            cause = cause.__context__ if self.connection is None else None
        if cause is None:
            if "Authentication method" in str(error):
                return "", str(error), Result.MISCONFIGURED
            return "", f"no valid answer: {error!r}", Result.BAD_ANSWER
        state, text = cause.args[0].get("C", ""), cause.args[0].get("M", "")
        if state == "57P03" and "shutting down" in text:  # starting has the same code
            return state, text, Result.STOPPING
        if is_postgresql_file_error(state, text, cause.args[0].get("F", "")):
            return state, text, Result.ERROR
        for words, result in _POOLER_REFUSALS.items():
            if state == "08P01" and words in text:
                return state, text, result
        return state, text, look_up(state, POSTGRESQL_STATES) or by_state(state)


check = Postgresql.check
