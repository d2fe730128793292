"""MySQL and MariaDB, through PyMySQL."""

import math
from typing import ClassVar

import pymysql

from reconciler.probe import tls
from reconciler.probe.clients.sql import Database
from reconciler.probe.result import Finding, Result


class Mysql(Database):
    results: ClassVar = {
        Result.BAD_ANSWER: "2003 2006 2013 2014 2027",
        Result.TIMEOUT: "1969 3024",
        Result.STARTING: "1047",
        Result.STOPPING: "1053 1927",
        Result.READ_ONLY: "1036 1290 1792 1836",
        Result.FULL: "1021 1114 3675",
        Result.BUSY: "1040 1135 1203 1226 3032",
        Result.LOCKED: "1205 1213",
        Result.DENIED: "1045 1129 1130 1698 1820 1862 3118 3159 3955 4150 4151",
        Result.TLS: "2026",
        Result.MISCONFIGURED: "1044 1046 1049 1054 1064 1136 1142 1143 1146 1184 1227 1251 "
        "1356 1364 1406 1524 1644 1665 2059 2061",
    }
    no_table = "1146"
    sessions = (
        "SELECT id, user, command, state, time FROM information_schema.processlist "
        "WHERE id <> connection_id() ORDER BY time DESC LIMIT 20"
    )

    def connect(self) -> None:
        settings = self.settings
        self._log_in(settings["user"], settings.get("password") or "", settings["database"])
        wait_s = max(1, math.floor(self.lock_wait_s))
        self.run(
            f"SET autocommit = 1, lock_wait_timeout = {wait_s}, innodb_lock_wait_timeout = {wait_s}"
            f" /*M! , max_statement_time = {self.attempt.timeout_s:.3f} */"
        )

    def greet(self) -> None:
        """Finish a login as nobody: the server blocks hosts that hang up after its greeting."""
        self._log_in("clusterctl-no-login", "", None)

    def _log_in(self, user: str, password: str, database: str | None) -> None:
        is_secure = self.settings.get("tls") == "required"
        connection = pymysql.connect(
            host=tls.server_name(self.settings),
            user=user,
            password=password.encode(),
            database=database,
            ssl=tls.context(self.settings) if is_secure else None,
            ssl_disabled=not is_secure,
            autocommit=None,
            program_name="clusterctl-monitor",
            defer_connect=True,
        )
        # The driver offers no other way to either: MySQL 8 expects the plain password on a socket.
        connection._secure = bool(self.settings.get("socket"))  # noqa: SLF001
        connection.connect(self.attempt.connect())
        self.connection = connection
        if is_secure:
            self.certificate = connection._sock.getpeercert(True)  # noqa: SLF001

    def is_read_only(self) -> bool:
        return self.run("SELECT @@read_only")[0][0] not in (0, "OFF")

    def lag_s(self) -> float:
        is_mariadb = "MariaDB" in self.connection.get_server_info()
        with self.connection.cursor(pymysql.cursors.DictCursor) as cursor:
            cursor.execute("SHOW ALL REPLICAS STATUS" if is_mariadb else "SHOW REPLICA STATUS")
            rows = cursor.fetchall()
        lags = [row.get("Seconds_Behind_Source", row.get("Seconds_Behind_Master")) for row in rows]
        if None in lags:
            raise Finding(Result.LAGGING, "replication to this replica does not run")
        return float(max(lags, default=0))

    def describe(self, error: Exception) -> tuple[str, str, Result]:
        if isinstance(error, RuntimeError) and "package is required" in str(error):
            return "", str(error), Result.MISCONFIGURED  # for this user's way to log in
        if not isinstance(error, pymysql.MySQLError) or len(error.args) != 2:
            return "", f"no valid answer: {error!r}", Result.BAD_ANSWER
        code, text = map(str, error.args)
        # Errors of storage engines carry the system's own error only in their text.
        is_full = "No space left" in text or "table is full" in text
        return code, text, Result.FULL if is_full else Result.ERROR


check = Mysql.check
