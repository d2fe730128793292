"""The real drivers of SQL Server and Oracle, against stand-ins of their servers."""

import asyncio
import sqlite3
import struct
import sys
import venv
from contextlib import closing

import pytest

from reconciler.runner import tree
from tests.reconciler.monitors.broken_servers_setup import silent
from tests.reconciler.monitors.probes_setup import is_alive, until
from tests.reconciler.monitors.real.box import MARKS, Box
from tests.reconciler.monitors.real.databases_setup import data_source, levels_work
from tests.reconciler.monitors.real.servers import account
from tests.support.monitors.watch import Watch, server

pytestmark = MARKS
_BATCH, _LOGIN, _PRELOGIN = 0x01, 0x10, 0x12


def _token(kind: int, content: bytes) -> bytes:
    return struct.pack("<BH", kind, len(content)) + content


def _done(status: int = 0) -> bytes:
    return struct.pack("<BHHQ", 0xFD, status, 0, 0)


def _error(number: int) -> bytes:
    head = struct.pack("<IBBH", number, 1, 16, 2)
    return _token(0xAA, head + "no".encode("utf-16-le") + bytes(6)) + _done(2)


def _table(width: int, rows: list[tuple[object, ...]]) -> bytes:
    """Return a result whose columns are all NVARCHAR."""
    column = struct.pack("<IHBH5sB", 0, 1, 0xE7, 200, b"\x09\x04\xd0\x00\x34", 0)
    data = struct.pack("<BH", 0x81, width) + column * width
    for row in rows:
        cells = (str(cell).encode("utf-16-le") for cell in row)
        data += b"\xd1" + b"".join(struct.pack("<H", len(cell)) + cell for cell in cells)
    return data + _done()


class TdsServer:
    """Speaks enough TDS 7.4 for FreeTDS, and keeps its tables in SQLite."""

    def __init__(self, tables: sqlite3.Connection) -> None:
        self.tables, self.state, self.login_error, self.write_error = tables, "ONLINE", 0, 0
        self.replica, self.login, self.is_hung = (42, 1), b"", False

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if self.is_hung:
            await reader.read()
        while True:
            kind, size = struct.unpack("!BxH4x", await reader.readexactly(8))
            reply = self._reply(kind, await reader.readexactly(size - 8))
            writer.write(struct.pack("!BBH4x", 4, 1, len(reply) + 8) + reply)

    def _reply(self, kind: int, data: bytes) -> bytes:
        if kind == _PRELOGIN:
            return b"\x01\x00\x06\x00\x01\xff\x02"  # no encryption
        if kind == _LOGIN:
            self.login = data
            name = "Microsoft SQL Server".encode("utf-16-le")
            welcome = _token(0xAD, b"\x01\x74\0\0\x04\x14" + name + b"\x10\0\0\0") + _done()
            return _error(self.login_error) if self.login_error else welcome
        return self._run(data[data[0] :].decode("utf-16-le")) if kind == _BATCH else _done(0x20)

    def _run(self, statement: str) -> bytes:
        if "sys.databases" in statement:
            return _table(2, [(self.state, 0)])
        if "secondary_lag_seconds" in statement:
            return _table(2, [self.replica])
        if "clusterctl_" not in statement:
            return _done()
        if self.write_error:
            return _error(self.write_error)
        try:
            cursor = self.tables.execute(statement)
        except sqlite3.Error as error:
            return _error(208 if "no such table" in str(error) else 207)
        return _table(1, cursor.fetchall()) if cursor.description else _done()


@pytest.mark.parametrize("way", ["sqlserver", "odbc"])
async def test_freetds(box: Box, watch: Watch, way: str) -> None:
    with closing(sqlite3.connect(":memory:")) as tables:
        tables.execute("CREATE TABLE orders (a, b)")
        played = TdsServer(tables)
        async with server(played.serve) as port:
            spec = data_source(
                box, "Driver=FreeTDS", "Server=127.0.0.1", f"Port={port}", "TDS_Version=7.4"
            )
            if way == "sqlserver":
                spec = {"type": way, "port": port, "database": "shop", "driver": "FreeTDS"}
            spec |= account(watch)
            await levels_work(watch, spec)
            for played.write_error, result in (
                (9002, "full"),
                (3906, "read-only"),
                (1222, "locked"),
            ):
                await watch.sees(spec, result, "warn")
            for played.write_error in (605, 701, 802, 829, 3314):
                await watch.sees(spec, "error", "restart")
            played.write_error = 916
            await watch.sees(spec, "misconfigured", "unknown")
            if way == "sqlserver":
                await watch.sees(spec, "lagging", "warn", level="connect", maxLag="30s")
                played.replica = (0, 0)
                await watch.sees(spec, "lagging", "warn", level="connect", maxLag="30s")
                assert "master".encode("utf-16-le") in played.login
                await watch.sees(spec, "misconfigured", "unknown", driver="None such")
                played.state = "RECOVERING"
                await watch.sees(spec, "starting", "wait")
            for played.login_error, *outcome in (
                (6005, "stopping", "wait"),
                (17809, "busy", "warn"),
                (4064, "misconfigured", "unknown"),
                (18456, "denied", "warn"),
            ):
                await watch.sees(spec, *outcome)
            played.login_error = 17892
            await watch.sees(spec, "denied", "warn", user="other")
            played.is_hung = True
            await watch.comes_to(spec, "timeout", "restart", timeout="2s")
        await watch.sees(spec, "down", "restart")


async def test_refusals_of_an_oracle_listener(watch: Watch) -> None:
    pytest.importorskip("oracledb")
    cases = [(12514, "starting", "wait"), (12528, "starting", "wait"), (12516, "busy", "warn")]

    async def refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(4096)
        text = f"(DESCRIPTION=(ERR={cases[0][0]}))".encode()
        writer.write(struct.pack("!H2xB5xH", 12 + len(text), 4, len(text)) + text)
        await reader.read()

    async with server(refuse) as port:
        while cases:
            await watch.sees(
                {"type": "oracle", "port": port, "database": "shop", **account(watch)},
                *cases[0][1:],
            )
            del cases[0]


async def test_a_driver_that_hangs_is_killed_when_its_other_checks_are_over(watch: Watch) -> None:
    pytest.importorskip("oracledb")
    spec = {"type": "oracle", "database": "shop", **account(watch)}
    await asyncio.gather(*(watch.sees(spec, "down", "restart") for _ in range(3)))
    (worker,) = tree.below(watch.pid)
    async with server(silent) as port:
        await asyncio.gather(
            *(
                watch.sees(spec, "timeout", "restart", port=port, timeout=time, user=time)
                for time in ("1s", "4s")
            )
        )
        await until(lambda: not is_alive(worker))
    await watch.sees(spec, "down", "restart")
    (successor,) = tree.below(watch.pid) - {worker}
    watch.probes.close()
    await until(lambda: not is_alive(successor))


async def test_a_missing_driver_is_named_and_found_later(
    watch: Watch, monkeypatch: pytest.MonkeyPatch
) -> None:
    driver = pytest.importorskip("pymysql")
    await asyncio.to_thread(venv.create, watch.directory / "bare", symlinks=True)
    monkeypatch.setattr(sys, "executable", str(watch.directory / "bare/bin/python"))
    spec = {"type": "mariadb", "database": "shop", **account(watch)}
    sample = await watch.sees(spec, "misconfigured", "unknown")
    assert sample.reason.endswith(f"pip --python {sys.executable} install 'clusterctl[mysql]'")
    (packages,) = watch.directory.glob("bare/lib/*/site-packages")
    (packages / "pymysql").symlink_to(driver.__path__[0])
    await watch.sees(spec, "down", "restart")
