"""Setup that `test_databases.py` shares with other tests."""

import asyncio

import pytest

from tests.reconciler.monitors.real.box import Box
from tests.support.monitors.watch import Spec, Watch


def data_source(box: Box, *lines: str) -> Spec:
    pytest.importorskip("pyodbc")
    box.write("odbc.ini", "\n".join(["[shop]", *lines, ""]))
    return {"type": "odbc", "dataSource": "shop", "env": {"ODBCINI": str(box.srv / "odbc.ini")}}


async def levels_work(watch: Watch, spec: Spec) -> None:
    await watch.sees(spec, "ok", "none", level="connect")
    await watch.sees(spec, "misconfigured", "unknown", level="read")
    first = await asyncio.gather(*(watch.sample(spec, f"m{number}") for number in range(6)))
    assert [one for one in first if one.result != "ok"] == [], "all create the table at once"
    for level in ("write", "write", "read"):
        await watch.sees(spec, "ok", "none", level=level)
    await watch.sees(spec, "misconfigured", "unknown", table="orders")
