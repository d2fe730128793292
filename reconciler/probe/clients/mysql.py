"""Checks MySQL and MariaDB through PyMySQL."""

import threading

import pymysql

from reconciler.probe import tls
from reconciler.probe.clients.error_codes import MYSQL_ERRORS
from reconciler.probe.clients.mysql_dialect import MysqlDialect
from reconciler.probe.clients.sql import made_up_user
from reconciler.probe.result import Finding, Result

LOGIN_SHARE = 0.8
"""Fraction of the timeout for the login. The rest is for finding out why it is slow."""


class Mysql(MysqlDialect):
    results = MYSQL_ERRORS
    no_table = "1146"
    sessions = (
        "SELECT id, user, command, state, time FROM information_schema.processlist "
        "WHERE id <> connection_id() ORDER BY time DESC LIMIT 20"
    )

    def connect(self) -> None:
        settings, is_late = self.settings, threading.Event()

        def give_up() -> None:
            is_late.set()
            self.attempt.cut()

        timer = threading.Timer(self.attempt.timeout_s * LOGIN_SHARE, give_up)
        timer.start()
        try:
            self._log_in(settings["user"], settings.get("password") or "", settings["database"])
        except pymysql.MySQLError:
            if not is_late.is_set():
                raise
        finally:
            timer.cancel()
            timer.join()
        if is_late.is_set():
            self._explain_slow_login()
        self.set_limits()

    def _explain_slow_login(self) -> None:
        """Check whether `connection_control` delays only this account, because of failed logins."""
        try:
            self.greet()
        except pymysql.MySQLError as error:
            if self.finding(error).result not in (Result.DENIED, Result.MISCONFIGURED):
                raise
        reason = f"the server answers, but delays logins of {self.settings['user']}"
        raise Finding(Result.BUSY, f"{reason}; check for failed logins with that account")

    def greet(self) -> None:
        """Check that the server responds by attempting a login as a nonexistent user.

        Simply disconnecting after the greeting would get this host blocked (`max_connect_errors`),
        and `connection_control` would hold each such connection open.
        """
        self._log_in(made_up_user(), "", None)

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

    def lag_s(self) -> float:
        is_mariadb = "MariaDB" in self.connection.get_server_info()
        with self.connection.cursor(pymysql.cursors.DictCursor) as cursor:
            cursor.execute("SHOW ALL REPLICAS STATUS" if is_mariadb else "SHOW REPLICA STATUS")
            rows = cursor.fetchall()
        lags = [row.get("Seconds_Behind_Source", row.get("Seconds_Behind_Master")) for row in rows]
        if None in lags:
            raise Finding(Result.LAGGING, "replication to this replica is not running")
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
