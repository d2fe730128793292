"""Every network monitor against servers that say nothing, drip, flood, or close in the middle."""

import asyncio
from asyncio import StreamReader, StreamWriter
from importlib.util import find_spec

import pytest

from tests.reconciler.monitors.broken_servers_setup import silent
from tests.support.monitors.watch import Spec, Watch, closed_port, server

DATABASE = {"database": "shop", "user": "monitor"}
PLAIN: list[Spec] = [
    *({"type": name} for name in ("http", "smtp", "imap", "pop3", "ldap", "nfs", "weblogic")),
    {"type": "tcp", "expect": "ready"},
    {"type": "antivirus", "product": "clamav"},
]
WITH_WORKER: dict[str, Spec] = {
    "ftplib": {"type": "ftp"},
    "dns": {"type": "dns", "name": "shop.test", "transport": "tcp"},
    "pg8000": {"type": "postgresql", **DATABASE},
    "pymysql": {"type": "mysql", **DATABASE},
    "oracledb": {"type": "oracle", **DATABASE},
    "pyodbc": {"type": "sqlserver", **DATABASE},
    "ibm_db": {"type": "db2", **DATABASE},
}


async def drips(reader: StreamReader, writer: StreamWriter) -> None:
    while True:
        writer.write(b"0")
        await writer.drain()
        await asyncio.sleep(0.1)


async def floods(reader: StreamReader, writer: StreamWriter) -> None:
    while True:
        writer.write(b"220-flood \x1b[2J\r\n" * 4096)
        await writer.drain()
        await asyncio.sleep(0)


async def closes(reader: StreamReader, writer: StreamWriter) -> None:
    writer.write(b"22")


def at(spec: Spec, port: int) -> Spec:
    return spec | (
        {"url": f"http://127.0.0.1:{port}/"} if spec["type"] == "http" else {"port": port}
    )


async def fails_at_each(watch: Watch, spec: Spec, short: str, long: str) -> None:
    with closed_port() as port:
        await watch.sees(at(spec, port), "down", "restart")
    for serve, timeout in ((closes, long), (floods, long), (drips, short)):
        async with server(serve) as port:
            sample = await watch.sample(at(spec, port) | {"timeout": timeout})
        assert sample.healthy is False, (spec, serve.__name__, sample)
        assert sample.reason.isprintable()
    async with server(silent) as port:
        await watch.comes_to(at(spec, port), "timeout", "restart", timeout=short)


async def test_protocols(watch: Watch) -> None:
    await asyncio.gather(*(fails_at_each(watch, spec, "200ms", "25s") for spec in PLAIN))


@pytest.mark.long
@pytest.mark.parametrize("driver", WITH_WORKER)
async def test_drivers(watch: Watch, driver: str) -> None:
    if find_spec(driver) is None:
        pytest.skip(f"{driver} is not installed; make test-long installs it")
    spec = WITH_WORKER[driver]
    login = {"password": watch.secret("s3cret")} if "user" in spec else {}
    await fails_at_each(watch, spec | login, "4s", "4s")
