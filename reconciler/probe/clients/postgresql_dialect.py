"""The steps of a PostgreSQL check that the native and the ODBC driver share."""

# ruff: noqa: S608 - the spec's model limits `table` to a plain name

import re
from abc import ABC

from reconciler.probe.clients.sql import COLUMNS, Database
from reconciler.probe.result import Finding, Result

_TABLE = """
SELECT (relpersistence = 'p' AND current_setting('wal_level') = 'logical')::int,
  (relpersistence = 'u' AND pg_is_in_recovery())::int,
  (oid IN (SELECT srrelid FROM pg_subscription_rel))::int
FROM pg_class WHERE oid = to_regclass('{table}')"""
_PUBLISHABLE_TABLE = """
SELECT (relkind = 'r' AND relnatts = 2 AND pg_has_role(relowner, 'USAGE')
    AND NOT EXISTS (SELECT FROM pg_publication_rel WHERE prrelid = c.oid))::int,
  (SELECT min(pubname::text) FROM pg_publication_tables
    WHERE (schemaname, tablename) = (nspname, relname))
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = to_regclass('{table}')"""
_MAY_COMMIT = """
SELECT (has_function_privilege('lo_create(oid)', 'EXECUTE')
  AND has_function_privilege('lo_unlink(oid)', 'EXECUTE'))::int"""
# Without pg_monitor `sync_state` is NULL, and every connected standby counts.
_SYNCHRONOUS = """
SELECT reset_val,
  (SELECT count(*) FROM pg_stat_replication WHERE sync_state IS DISTINCT FROM 'async')
FROM pg_settings WHERE name = 'synchronous_commit'"""


class PostgresqlDialect(Database, ABC):
    """The PostgreSQL steps of a check, which write only to an unlogged table.

    Logical replication never publishes an unlogged table. A published table would stop any
    subscriber that does not have it.
    """

    create_table = f"CREATE UNLOGGED TABLE {{table}} ({COLUMNS})"

    def limits(self) -> str:
        # LOCAL, because a pooler hands the session on to others. Without `synchronous_commit`
        # a missing standby would make this healthy primary look hung.
        return (
            f"SET LOCAL lock_timeout = {self.lock_wait_s * 1000:.0f};"
            f"SET LOCAL statement_timeout = {self.attempt.timeout_s * 1000:.0f};"
            "SET LOCAL synchronous_commit = local;"
        )

    def is_read_only(self) -> bool:
        return bool(self.run("SHOW transaction_read_only")[0][0] == "on")

    def read(self, table: str) -> str:
        is_unreadable = any(row[1] for row in self.run(_TABLE.format(table=table)))
        return f"found {table} in the replica's catalog" if is_unreadable else super().read(table)

    def write(self, table: str, row: str) -> str:
        ((is_publishable, _, is_subscribed),) = self.run(_TABLE.format(table=table)) or [(0, 0, 0)]
        # A subscription stops when the publisher sends a row that is already here.
        if is_subscribed or (is_publishable and not self._make_unlogged(table)):
            reason = (
                f"committed without writing to {table}, because a write to that table could be "
                "replicated"
            )
            self._flush_wal()
        else:
            reason = super().write(table, row)
            if self.run(_MAY_COMMIT)[0][0]:
                self._flush_wal()
        self._check_standbys()
        return reason

    def _flush_wal(self) -> None:
        """Test that the WAL can be flushed, by committing a change to a large object.

        A write to an unlogged table does not wait for a WAL flush. A large object is used because
        logical replication ignores large objects.
        """
        self.run("SELECT lo_unlink(lo_create(0))")

    def _make_unlogged(self, table: str) -> bool:
        """Make the test table of an earlier release unlogged.

        Return False if the monitor must not alter the table.
        """
        self.run(f"SELECT clusterctl_probe, clusterctl_token FROM {table} LIMIT 0")
        ((is_ours, publication),) = self.run(_PUBLISHABLE_TABLE.format(table=table))
        if not is_ours:
            return False
        self.run(f"ALTER TABLE {table} SET UNLOGGED")
        if publication:
            raise Finding(
                Result.DEGRADED,
                f"{table} was in publication {publication} until now; next, on a subscriber "
                f"that has stopped because it lacks the table: CREATE TABLE {table} ({COLUMNS})",
            )
        return True

    def _check_standbys(self) -> None:
        if not (names := self.run("SHOW synchronous_standby_names")[0][0]):
            return
        count = re.match(r"\s*(?:any|first)?\s*(\d+)\s*\(", names, re.I)
        needed, ((mode, connected),) = int(count[1]) if count else 1, self.run(_SYNCHRONOUS)
        if mode not in ("off", "local") and connected < needed:
            reason = f"commits hang: {connected} of {needed} synchronous standbys are connected"
            raise Finding(Result.DEGRADED, reason)
