"""The probe commits nothing on a MySQL server that may be a replica."""

from unittest.mock import Mock

import pytest

from reconciler.probe.clients.mysql_dialect import MysqlDialect
from reconciler.probe.clients.sql import Rows
from reconciler.probe.result import Finding, Result


class Server(MysqlDialect):
    """MySQL without a binary log or GTIDs, which refuses the statements that start as given."""

    no_table = "1146"
    connect = greet = Mock()

    def __init__(self, *refused: str) -> None:
        super().__init__(Mock(timeout_s=3.0))
        self.refused, self.token = refused, ""
        self.verbs: list[str] = []

    def describe(self, error: Exception) -> tuple[str, str, Result]:
        return str(error), "refused", Result.MISCONFIGURED

    def run(self, statement: str) -> Rows:
        if statement.startswith(self.refused):
            raise RuntimeError("1227")
        self.verbs.append(statement.split(maxsplit=1)[0])
        if statement.startswith("UPDATE"):
            self.token = statement.split("'")[1]
        answers: dict[str, Rows] = {
            "log_bin": [("log_bin", "OFF")],
            "@@version": [("8.0.21",)],
            "@@server_uuid": [("own", "")],
            "information_schema": [(1,)],
            "SELECT clusterctl_token": [(self.token,)],
        }
        return next((rows for words, rows in answers.items() if words in statement), [])


def test_nothing_is_committed_if_the_role_is_unknown() -> None:
    server = Server("SHOW REPLICA", "SHOW SLAVE")
    with pytest.raises(Finding, match="creates no table"):
        server.create("probe")
    server.write("probe", "n1")
    changes = [verb for verb in server.verbs if verb not in ("SELECT", "SHOW")]
    assert changes == ["START", "UPDATE", "ROLLBACK", "ANALYZE"]


def test_an_older_server_is_asked_in_its_own_syntax() -> None:
    server = Server("SHOW REPLICA")
    server.create("probe")
    assert server.verbs[-1] == "CREATE"
