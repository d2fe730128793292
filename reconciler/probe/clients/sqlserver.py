"""Checks Microsoft SQL Server through Microsoft's ODBC driver or FreeTDS. Settings: driver."""

import pyodbc

from reconciler.probe.clients.odbc import Odbc
from reconciler.probe.result import Finding, Result

DRIVERS = ("ODBC Driver 18 for SQL Server", "ODBC Driver 17 for SQL Server", "FreeTDS")
_NOT_ONLINE = {"RESTORING": Result.STARTING, "RECOVERING": Result.STARTING, "OFFLINE": Result.DOWN}


class SqlServer(Odbc):
    sessions = (
        "SELECT session_id, status, wait_type, blocking_session_id FROM sys.dm_exec_requests "
        "WHERE session_id > 50 ORDER BY wait_time DESC"
    )

    def attributes(self) -> dict[str, object]:
        settings = self.settings
        driver, is_secure = self._driver(), settings.get("tls") == "required"
        # A login to a recovering database, also by default, fails as if its password were wrong.
        common = {"DRIVER": driver, "DATABASE": "master", "APP": "clusterctl-monitor"}
        if "tds" not in driver.lower():
            return {
                **common,
                "SERVER": f"tcp:{settings['address']},{settings['port']}",
                "Encrypt": "yes" if is_secure else "no",
                "TrustServerCertificate": "no" if is_secure and settings["verify"] else "yes",
                "HostNameInCertificate": settings["server_name"],
            }
        if is_secure and settings["verify"]:
            reason = (
                "FreeTDS cannot verify the certificate: use Microsoft's driver, or verifyTls: false"
            )
            raise Finding(Result.MISCONFIGURED, reason)
        return {
            **common,
            "SERVER": settings["address"],
            "PORT": settings["port"],
            "TDS_Version": "7.4",
            "Encryption": "require" if is_secure else "request",
        }

    def _driver(self) -> str:
        installed = pyodbc.drivers()
        wanted = (self.settings["driver"],) if self.settings["driver"] else DRIVERS
        if found := next((name for name in wanted if name in installed), None):
            return str(found)
        reason = (
            f"no ODBC driver {' or '.join(wanted)} is installed; next, on this server: "
            "apt-get install tdsodbc (or Microsoft's msodbcsql18)"
        )
        raise Finding(Result.MISCONFIGURED, reason)

    def product(self) -> str:
        return "Microsoft SQL Server"

    def is_read_only(self) -> bool:
        name = self.settings["database"]
        text = name.replace("'", "''")
        rows = self.run(
            f"SELECT state_desc, is_read_only FROM sys.databases WHERE name = N'{text}'"  # noqa: S608
        )
        if not rows:
            raise Finding(Result.MISCONFIGURED, f"there is no database {name}")
        ((state, is_read_only),) = rows
        if state != "ONLINE":
            raise Finding(_NOT_ONLINE.get(state, Result.ERROR), f"database {name} is {state}")
        self.run(f"USE [{name.replace(']', ']]')}]")
        return bool(int(is_read_only))

    def lag_s(self) -> float:
        # The lag may read 0 while data movement is suspended. State 0 is NOT SYNCHRONIZING.
        ((lag, state),) = self.run(
            "SELECT MAX(secondary_lag_seconds), MIN(synchronization_state) "
            "FROM sys.dm_hadr_database_replica_states WHERE database_id = DB_ID()"
        )
        if state is not None and int(state) == 0:
            raise Finding(Result.LAGGING, "a replica is not synchronizing")
        return float(lag or 0)


check = SqlServer.check
