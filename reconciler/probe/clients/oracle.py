"""Checks Oracle Database through python-oracledb, without Oracle's client. Settings: sysdba."""

import re
from datetime import UTC, datetime

import oracledb

from reconciler.probe import tls
from reconciler.probe.clients.error_codes import ORACLE_ERRORS
from reconciler.probe.clients.oracle_listener import registration
from reconciler.probe.clients.sql import Database, Rows, is_oracle_standby, look_up, made_up_user
from reconciler.probe.result import Finding, Result


class Oracle(Database):
    results = ORACLE_ERRORS
    no_table = "ORA-00942"
    sessions = (
        "SELECT sid, username, status, event, blocking_session FROM v$session "
        "WHERE type = 'USER' ORDER BY last_call_et DESC"
    )

    def connect(self) -> None:
        self._log_in(self.settings["user"], self.settings["password"])

    def greet(self) -> None:
        self._log_in(made_up_user(), "none")

    def _log_in(self, user: str, password: str) -> None:
        service = (self.settings["address"], self.settings["port"], self.settings["database"])
        with registration(service):
            self._open(user, password)

    def _open(self, user: str, password: str) -> None:
        settings = self.settings
        is_secure = settings.get("tls") == "required"
        self.connection = oracledb.connect(
            user=user,
            password=password,
            host=settings["address"],
            port=settings["port"],
            service_name=settings["database"],
            protocol="tcps" if is_secure else "tcp",
            ssl_context=tls.context(settings) if is_secure else None,
            ssl_server_dn_match=settings["verify"],
            mode=oracledb.AUTH_MODE_SYSDBA if settings["sysdba"] else oracledb.AUTH_MODE_DEFAULT,
            tcp_connect_timeout=self.attempt.timeout_s + 0.5,
        )
        self.connection.autocommit = True
        self.connection.call_timeout = round(self.attempt.timeout_s * 1000)

    def is_read_only(self) -> bool:
        is_standby = is_oracle_standby(self)
        if self.settings["sysdba"] and not is_standby:  # who gets in before the database is open
            ((status,),) = self.run("SELECT status FROM v$instance")
            if status != "OPEN":
                raise Finding(Result.STARTING, f"the instance is {status}, not OPEN")
        return is_standby

    def lock_row(self, select: str) -> Rows:
        """Run `select` and keep the row locked, so that the UPDATE cannot wait forever."""
        self.connection.autocommit = False
        try:
            return self.run(f"{select} FOR UPDATE WAIT {int(self.lock_wait_s)}")
        finally:
            self.connection.autocommit = True

    def lag_s(self) -> float:
        rows = self.run(
            "SELECT value, time_computed, datum_time FROM v$dataguard_stats "
            "WHERE name = 'apply lag'"
        )
        if not rows:
            return 0.0
        value, computed, received = rows[0]
        if not (received and (lag := re.match(r"\+(\d+) (\d+):(\d+):(\d+)", value or ""))):
            raise Finding(Result.LAGGING, "this Oracle standby does not report its apply lag")
        days, hours, minutes, seconds = map(int, lag.groups())
        # On a disconnected standby the value stays constant, and only its age grows.
        age_s = max(0.0, (_time(computed) - _time(received)).total_seconds())
        return ((days * 24 + hours) * 60 + minutes) * 60 + seconds + age_s

    def describe(self, error: Exception) -> tuple[str, str, Result]:
        text = re.sub(r" \(CONNECTION_ID=[^)]*\)|\nHelp: \S+", "", str(error))
        if "[SSL: " in text:
            return "", text, Result.TLS
        # The driver's own codes wrap the cause, from the outside in.
        codes = re.findall(r"ORA-\d{5}", text) or re.findall(r"DPY-\d{4}", text)[-1:]
        if not codes:
            return "", repr(error), Result.BAD_ANSWER
        # So do the server's, as when a login cannot be audited in a full table space.
        code = next((one for one in codes if look_up(one, self.results)), codes[0])
        # A trigger's own error, or something that the driver does not take.
        is_setup = any(one.startswith(("ORA-20", "DPY-2", "DPY-3")) for one in codes)
        return code, text, Result.MISCONFIGURED if is_setup else Result.ERROR


def _time(text: str) -> datetime:
    """Parse a local timestamp of the standby.

    The time zone does not matter, because only differences between timestamps are used.
    """
    return datetime.strptime(text, "%m/%d/%Y %H:%M:%S").replace(tzinfo=UTC)


check = Oracle.check
