"""The steps of a MySQL or MariaDB check that the native and the ODBC driver share."""

# ruff: noqa: S608 - the spec's model limits `table` to a plain name

import math
from abc import ABC

from reconciler.probe.clients.sql import COLUMNS, Database
from reconciler.probe.result import Finding, Result

_SEMI_SYNC = "Rpl_semi_sync_"


class MysqlDialect(Database, ABC):
    """The MySQL and MariaDB steps of a check, designed not to disturb replication.

    Unless replication is ruled out, the test write is rolled back and no table is created. A
    committed row would stop a replica that lacks the table, and would wait for a semi-synchronous
    replica. A commit on a replica, or in the binary log of a future replica, would make that
    replica diverge from its source.
    """

    create_table = f"CREATE TABLE IF NOT EXISTS {{table}} ({COLUMNS}) ENGINE=InnoDB"

    def set_limits(self) -> None:
        wait_s = max(1, math.floor(self.lock_wait_s))
        self.run(
            f"SET autocommit = 1, lock_wait_timeout = {wait_s}, innodb_lock_wait_timeout = {wait_s}"
            f" /*M! , max_statement_time = {self.attempt.timeout_s:.3f} */"
        )

    def is_read_only(self) -> bool:
        return str(self.run("SELECT @@read_only")[0][0]) not in ("0", "OFF")

    def write(self, table: str, row: str) -> str:
        if not self._may_send() and self._is_replica() is False:
            return super().write(table, row)
        has_row = self.find_row(table, row)
        self._require_transactions(table)
        self.run("START TRANSACTION")
        self.write_row(table, row, has_row=has_row)  # after an error, closing rolls back
        self.run("ROLLBACK")
        # A rollback need not wait for the disk. Saving statistics does, and is not replicated.
        self.run(f"ANALYZE NO_WRITE_TO_BINLOG TABLE {table}")
        self._check_semi_sync()
        return f"wrote to {table}, read it back and rolled back"

    def create(self, table: str) -> None:
        is_replica, statement = self._is_replica(), self.create_table.format(table=table)
        if is_replica:
            raise Finding(
                Result.READ_ONLY,
                "this server is or was a replica, so the monitor creates no table; next, on the "
                f"source: {statement}",
            )
        self._check_semi_sync()
        if is_replica is None or self._may_send():
            raise Finding(
                Result.DEGRADED,
                "the server answers, but writing is not checked: the monitor creates no table "
                f"where replication is possible; next, on the primary: {statement}",
            )
        super().create(table)

    def _may_send(self) -> bool:
        """Return whether a commit could be replicated. Galera replicates without a binary log."""
        names = "'log_bin', 'wsrep_provider'"
        rows = self.run(f"SHOW GLOBAL VARIABLES WHERE Variable_name IN ({names})")
        return not rows or any(value not in ("OFF", "none", "") for _, value in rows)

    def _require_transactions(self, table: str) -> None:
        schema, _, name = table.rpartition(".")
        if not self.run(
            "SELECT 1 FROM information_schema.tables "
            "JOIN information_schema.engines USING (engine) "
            f"WHERE table_schema = {repr(schema) if schema else 'DATABASE()'} "
            f"AND table_name = '{name}' AND transactions = 'YES'"
        ):
            reason = f"{table} cannot roll back a write; next: ALTER TABLE {table} ENGINE=InnoDB"
            raise Finding(Result.MISCONFIGURED, reason)

    def _is_replica(self) -> bool | None:
        """Return whether the server has a replication source, or None if unknown.

        `read_only` does not reveal that, because replicas may be writable.
        """
        is_mariadb = "MariaDB" in self.run("SELECT @@version")[0][0]
        # MySQL knows REPLICA since 8.0.22, and SLAVE before 8.4.
        for subject in ("ALL SLAVES",) if is_mariadb else ("REPLICA", "SLAVE"):
            try:
                return bool(self.run(f"SHOW {subject} STATUS"))
            except Exception as error:
                if self.finding(error).result is not Result.MISCONFIGURED:
                    raise
        # Without the privilege, transactions from another server still identify a replica.
        if is_mariadb:
            is_running = self._status("Slaves_running").get("Slaves_running", "0") != "0"
            # A stopped replica that has applied nothing leaves no trace.
            return is_running or bool(self.run("SELECT @@gtid_slave_pos")[0][0]) or None
        ((own, executed),) = self.run("SELECT @@server_uuid, @@global.gtid_executed")
        # Replication by log position leaves no such trace.
        return any(part and own not in part for part in executed.split(",")) or None

    def _check_semi_sync(self) -> None:
        status = self._status(f"{_SEMI_SYNC}%")
        for role in (f"{_SEMI_SYNC}master", f"{_SEMI_SYNC}source"):
            if (status.get(f"{role}_status"), status.get(f"{role}_clients")) == ("ON", "0"):
                reason = "commits hang: no semi-synchronous replica is connected"
                raise Finding(Result.DEGRADED, reason)

    def _status(self, pattern: str) -> dict[str, str]:
        return {row[0]: row[1] for row in self.run(f"SHOW GLOBAL STATUS LIKE '{pattern}'")}
