"""A database probe that is pointed at a user's table leaves it alone."""

import sqlite3
from contextlib import closing
from unittest.mock import Mock

import pytest

from reconciler.probe.clients.sql import Database
from reconciler.probe.result import Result


class Sqlite(Database):
    no_table = "table"
    connect = greet = is_read_only = Mock()

    def describe(self, error: Exception) -> tuple[str, str, Result]:
        return "table" if "no such table" in str(error) else "other", str(error), Result.ERROR


def test_a_table_with_other_columns_gets_no_row() -> None:
    with closing(sqlite3.connect(":memory:")) as connection:
        database = Sqlite(Mock(timeout_s=3.0), connection)
        database.write("probe", "n1")
        database.run("CREATE TABLE orders (a, b)")
        with pytest.raises(sqlite3.OperationalError, match="no such column"):
            database.write("orders", "n1")
        assert not database.run("SELECT * FROM orders")
