"""Errors as ODBC drivers word them, for servers that cannot be tried."""

from unittest.mock import Mock

import pytest

from reconciler.probe.clients.attempt import Attempt

MICROSOFT = "[Microsoft][ODBC Driver 17 for SQL Server][SQL Server]"


@pytest.mark.parametrize(
    ("state", "text", "result"),
    [
        ("08004", f"{MICROSOFT}no access (916)", "misconfigured"),
        ("08004", f"{MICROSOFT}no such database (911)", "misconfigured"),
        ("08001", f"{MICROSOFT}no connection (258)", "down"),
        ("42000", f"{MICROSOFT}a page is damaged (829)", "error"),
        ("HY000", "[Oracle][ODBC][Ora]ORA-12514: unknown service", "starting"),
        ("42501", "ERROR: permission denied for table t", "misconfigured"),
        ("42501", 'ERROR: could not open file "base/5/1": Read-only file system', "error"),
    ],
)
def test_results(state: str, text: str, result: str, monkeypatch: pytest.MonkeyPatch) -> None:
    pyodbc = pytest.importorskip("pyodbc", exc_type=ImportError)
    from reconciler.probe.clients.odbc import check

    monkeypatch.setattr(pyodbc, "connect", Mock(side_effect=pyodbc.Error(state, text)))
    assert check(Attempt({"source": text}, 1))["result"] == result
