"""Checks IBM Db2 through ibm_db."""

import math
import re

import ibm_db

from reconciler.probe.clients.error_codes import DB2_ERRORS
from reconciler.probe.clients.sql import ROW_LIMIT, Database, Rows, by_state, connection_string
from reconciler.probe.result import Finding, Result


class Db2(Database):
    results = DB2_ERRORS
    no_table = "SQL0204N"
    sessions = (
        "SELECT application_handle, session_auth_id, num_locks_held, num_locks_waiting "
        "FROM TABLE(MON_GET_CONNECTION(NULL, -1)) ORDER BY num_locks_held DESC"
    )

    def connect(self) -> None:
        self._log_in(self.settings["user"], self.settings["password"])
        self.run(f"SET CURRENT LOCK TIMEOUT {int(self.lock_wait_s)}")

    def greet(self) -> None:
        self._log_in("nologin", "none")

    def _log_in(self, user: str, password: str) -> None:
        settings = self.settings
        attributes = {
            "DATABASE": settings["database"],
            "HOSTNAME": settings["address"],
            "PORT": settings["port"],
            "PROTOCOL": "TCPIP",
            "UID": user,
            "PWD": password,
            "ConnectTimeout": math.ceil(self.attempt.timeout_s) + 1,
            "SECURITY": "SSL" if settings.get("tls") == "required" else None,
            "SSLServerCertificate": settings["ca_file"],
        }
        self.connection = ibm_db.connect(connection_string(attributes), "", "")

    def run(self, statement: str) -> Rows:
        is_query = statement.startswith("SELECT")
        # A readable standby refuses every other isolation level.
        cursor = ibm_db.exec_immediate(self.connection, statement + " WITH UR" * is_query)
        rows = ibm_db.fetchmany(cursor, ROW_LIMIT) if is_query else None
        ibm_db.free_result(cursor)
        return rows or []

    def close(self) -> None:
        ibm_db.close(self.connection)

    def is_read_only(self) -> bool:
        self.run("SELECT 1 FROM sysibm.sysdummy1")
        return False  # a standby refuses the write itself, from every user

    def lag_s(self) -> float:
        rows = self.run(
            "SELECT hadr_connect_status, "
            "TIMESTAMPDIFF(2, CHAR(primary_log_time - standby_replay_log_time)) "
            "FROM TABLE(MON_GET_HADR(NULL))"
        )
        if any(status == "DISCONNECTED" for status, _ in rows):
            raise Finding(Result.LAGGING, "HADR is disconnected")
        return float(max((lag or 0 for _, lag in rows), default=0))

    def describe(self, error: Exception) -> tuple[str, str, Result]:
        text = " ".join(str(error).split())
        code, state = re.search(r"SQL\d{4,5}[NC]", text), re.search(r"SQLSTATE=(\w{5})", text)
        if not code:  # the client's own error: the server has said nothing
            return "", text, by_state(state[1]) if state else Result.MISCONFIGURED
        if "sqlccSSLSocketSetup" in text:
            return code[0], text, Result.TLS
        return code[0], text, by_state(state[1] if state else "")


check = Db2.check
