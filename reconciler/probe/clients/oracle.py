"""Oracle Database, through python-oracledb without Oracle's client. Settings: sysdba."""

import re
from typing import ClassVar

import oracledb

from reconciler.probe import tls
from reconciler.probe.clients.sql import Database, Rows, look_up
from reconciler.probe.result import Finding, Result


class Oracle(Database):
    results: ClassVar = {
        Result.DOWN: "ORA-01034 ORA-12505 ORA-12514 ORA-12541 ORA-27101 DPY-6005",
        Result.BAD_ANSWER: "ORA-03113 DPY-4011 DPY-5000",
        Result.TIMEOUT: "DPY-4024",
        Result.STARTING: "ORA-01033 ORA-01109 ORA-01219 ORA-01507 ORA-12528",
        Result.STOPPING: "ORA-01089 ORA-01090 ORA-01092",
        Result.READ_ONLY: "ORA-00372 ORA-01647 ORA-16000 ORA-16224",
        Result.FULL: "ORA-00257 ORA-01536 ORA-01652 ORA-01653 ORA-01654 ORA-01658 ORA-01683 "
        "ORA-01688 ORA-01691 ORA-01692 ORA-30036",
        Result.BUSY: "ORA-00018 ORA-00020 ORA-01035 ORA-02391 ORA-12516 ORA-12519 ORA-12520 "
        "ORA-12518 ORA-12526 ORA-12527",
        Result.LOCKED: "ORA-00054 ORA-00060 ORA-30006",
        Result.DENIED: "ORA-01017 ORA-01045 ORA-12506 ORA-28000 ORA-28001 ORA-28009 ORA-28040",
        Result.TLS: "DPY-6002 DPY-6006 DPY-6009",
        Result.MISCONFIGURED: "ORA-00903 ORA-00904 ORA-00942 ORA-01031 ORA-01950 DPY-4001",
    }
    no_table = "ORA-00942"
    sessions = (
        "SELECT sid, username, status, event, blocking_session FROM v$session "
        "WHERE type = 'USER' ORDER BY last_call_et DESC"
    )

    def connect(self) -> None:
        self._log_in(self.settings["user"], self.settings["password"])

    def greet(self) -> None:
        self._log_in("clusterctl_no_login", "none")

    def _log_in(self, user: str, password: str) -> None:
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
        ((role,),) = self.run("SELECT SYS_CONTEXT('USERENV', 'DATABASE_ROLE') FROM dual")
        is_standby = role in ("PHYSICAL STANDBY", "LOGICAL STANDBY")
        if self.settings["sysdba"] and not is_standby:  # who gets in before the database is open
            ((status,),) = self.run("SELECT status FROM v$instance")
            if status != "OPEN":
                raise Finding(Result.STARTING, f"the instance is {status}, not OPEN")
        return is_standby

    def lock_row(self, select: str) -> Rows:
        """Take the lock first, and keep it for the write: an UPDATE would wait without end."""
        self.connection.autocommit = False
        try:
            return self.run(f"{select} FOR UPDATE WAIT {int(self.lock_wait_s)}")
        finally:
            self.connection.autocommit = True

    def lag_s(self) -> float:
        rows = self.run("SELECT value FROM v$dataguard_stats WHERE name = 'apply lag'")
        if not rows:
            return 0.0
        if not (lag := re.match(r"\+(\d+) (\d+):(\d+):(\d+)", rows[0][0] or "")):
            raise Finding(Result.LAGGING, "this standby does not know its apply lag")
        days, hours, minutes, seconds = map(int, lag.groups())
        return ((days * 24 + hours) * 60 + minutes) * 60 + seconds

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


check = Oracle.check
