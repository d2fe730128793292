"""PostgreSQL, MariaDB and SQLite, also through ODBC: each state with its result and step."""

import asyncio
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from tests.reconciler.monitors.real import servers
from tests.reconciler.monitors.real.box import MARKS, PASSWORD, Box
from tests.reconciler.monitors.real.databases_setup import data_source, levels_work
from tests.reconciler.monitors.real.servers import (
    AS_POSTGRES,
    MARIADB,
    PSQL,
    account,
    hangs_and_dies,
)
from tests.support.monitors.watch import Spec, Watch

pytestmark = MARKS


async def tls_works(box: Box, watch: Watch, spec: Spec) -> None:
    await watch.sees(spec, "ok", "none", tls="required", caFile=box.ca_file)
    await watch.sees(spec, "ok", "none", tls="required", verifyTls=False)
    await watch.sees(spec, "tls", "warn", tls="required")
    await watch.sees(spec, "tls", "warn", tls="required", caFile=box.ca_file, serverName="a.test")


async def refused(watch: Watch, spec: Spec) -> Spec:
    """Probe nine times with a wrong password, and return that spec."""
    wrong = spec | account(watch, "wr;ong}=é")
    for _ in range(3):
        await asyncio.gather(*(watch.sees(wrong, "denied", "warn") for _ in range(3)))
    return wrong


@pytest.mark.parametrize("way", ["postgresql", "odbc"])
async def test_postgresql(box: Box, watch: Watch, way: str) -> None:
    servers.postgresql(box)
    spec = {"type": "postgresql", "database": "shop"}
    if way == "odbc":
        spec = data_source(
            box, "Driver=PostgreSQL Unicode", "Servername=127.0.0.1", "Database=shop", "CommLog=0"
        )
    spec |= account(watch)
    box.run(f"{PSQL} -U monitor shop -c 'CREATE TABLE orders (a text, b text)'")
    await levels_work(watch, spec)
    wrong = await refused(watch, spec)
    assert box.log.count('authentication failed for user "monitor"') <= (2 if way == "odbc" else 1)
    for change, undo, *outcome in (
        ("ALTER ROLE monitor NOLOGIN", "ALTER ROLE monitor LOGIN", "denied", "warn"),
        (
            "REVOKE CONNECT ON DATABASE shop FROM public, monitor",
            "GRANT CONNECT ON DATABASE shop TO public",
            *("misconfigured", "unknown"),
        ),
        (
            "ALTER SYSTEM SET synchronous_standby_names = gone",
            "ALTER SYSTEM RESET ALL",
            *("degraded", "warn"),
        ),
    ):
        box.run(f"{PSQL} -c '{change}' -c 'SELECT pg_reload_conf()' -c CHECKPOINT")
        await watch.sees(spec | account(watch), *outcome)
        box.run(f"{PSQL} -c '{undo}' -c 'SELECT pg_reload_conf()'")
    with box.full():
        await watch.sees(spec, "full", "warn", table="needs_room")
    for change, result in (
        ("SET default_transaction_read_only = on", "read-only"),
        ("CONNECTION LIMIT 0", "busy"),
    ):
        box.run(f"{PSQL} -c 'ALTER ROLE monitor {change}'")
        await watch.sees(spec, result, "warn")
        await watch.sees(spec, result, "failover", onResult={result: "failover"})
    box.run(f"{PSQL} -c 'ALTER ROLE monitor RESET ALL; ALTER ROLE monitor CONNECTION LIMIT -1'")
    box.run(f"{PSQL} shop -c 'BEGIN; LOCK clusterctl_monitor; SELECT pg_sleep(600)' &")
    locked = await watch.comes_to(spec, "locked", "warn", timeout="3s")
    assert way == "odbc" or "PgSleep" in locked.output
    box.run(f"{AS_POSTGRES} pg_ctl -D pg/d -W -m smart stop")
    await watch.comes_to(spec, "stopping", "wait")
    await watch.sees(wrong, "stopping", "wait")
    box.run(f"touch pg/d/standby.signal; {AS_POSTGRES} pg_ctl -D pg/d -o -chot_standby=off restart")
    await watch.sees(spec, "starting", "wait")
    box.run(f"{AS_POSTGRES} pg_ctl -D pg/d promote")
    await hangs_and_dies(box, watch, spec, wrong)


async def test_postgresql_with_tls_socket_and_replica(box: Box, watch: Watch) -> None:
    servers.postgresql(box)
    spec = {"type": "psqlw", "database": "shop", "maxLag": "1s", **account(watch)}
    await tls_works(box, watch, spec)
    await watch.sees(spec, "ok", "none", socket=str(box.srv / "pg/.s.PGSQL.5432"))
    await watch.sees(spec, "misconfigured", "unknown", database="shoq")
    await watch.sees({"type": "psqlw", "database": "shop", "user": "monitor"}, "denied", "warn")
    box.run(f"{AS_POSTGRES} pg_basebackup -h /srv/pg -D pg/r -R -c fast")
    box.run(f"{AS_POSTGRES} pg_ctl -D pg/r -o -p5433 start")
    replica = spec | {"port": 5433, "level": "read"}
    await watch.comes_to(replica, "ok", "none")
    await watch.sees(replica, "read-only", "warn", level="write")
    box.run(f"{PSQL} -p 5433 -c 'SELECT pg_wal_replay_pause()'")
    await watch.comes_to(spec, "lagging", "warn")
    assert "behind" in (await watch.comes_to(replica, "lagging", "warn")).reason
    box.run(f"{PSQL} -p 5433 -c 'SELECT pg_wal_replay_resume()'")
    await watch.comes_to(replica, "ok", "none")
    box.run(f"{PSQL} -c 'REVOKE pg_monitor FROM monitor'")
    assert "GRANT pg_monitor" in (await watch.sees(spec, "misconfigured", "unknown")).reason
    box.run(f"{AS_POSTGRES} pg_ctl -D pg/d stop")
    await watch.comes_to(replica, "lagging", "warn")


async def test_500_monitors_do_not_overload_one_database(box: Box, watch: Watch) -> None:
    servers.postgresql(box)
    spec = {"type": "postgresql", "database": "shop", "timeout": "10s", **account(watch)}
    await watch.comes_to(spec, "ok", "none")
    samples = await asyncio.gather(*(watch.sample(spec, f"m{number}") for number in range(500)))
    assert {one.result for one in samples if not one.reason.startswith("not probed")} == {"ok"}


async def test_mariadb(box: Box, watch: Watch) -> None:
    servers.mariadb(box, more="")
    spec = {"type": "mariadb", "database": "shop", **account(watch)}
    box.run(f"{MARIADB} -e 'CREATE TABLE shop.orders (a text, b text)'")
    await levels_work(watch, spec)
    await tls_works(box, watch, spec)
    await watch.sees(spec, "ok", "none", socket=str(box.srv / "my/3306.sock"), maxLag="1s")
    wrong = await refused(watch, spec)
    await watch.sees(wrong, "denied", "warn", database="other")
    assert box.log.count("Access denied for user 'monitor'") == 1
    user = f"ed IDENTIFIED VIA ed25519 USING PASSWORD('{PASSWORD}')"
    box.run(f"{MARIADB} -e \"INSTALL SONAME 'auth_ed25519'; CREATE USER {user}\"")
    await watch.sees(spec, "misconfigured", "unknown", user="ed")
    box.run(f"{MARIADB} -e 'CREATE TABLE shop.wide (clusterctl_probe text, a text)'")
    box.run(f"{MARIADB} -e 'ALTER TABLE shop.wide ADD clusterctl_token text'")
    await watch.sees(spec, "misconfigured", "unknown", table="wide")
    box.run(f"{MARIADB} -e 'SET GLOBAL read_only = 1'")
    await watch.sees(spec, "read-only", "warn")
    box.run(f"{MARIADB} -e 'SET GLOBAL read_only = 0, GLOBAL max_connections = 10'")
    with box.full():
        await watch.sees(spec, "full", "warn", table="needs_room")
    box.run(f"{MARIADB} -e 'LOCK TABLES shop.clusterctl_monitor WRITE; DO SLEEP(600)' &")
    assert "User sleep" in (await watch.comes_to(spec, "locked", "warn", timeout="4s")).output
    box.run(f"for n in $(seq 9); do {MARIADB} -e 'DO SLEEP(600)' & done")
    await watch.comes_to(spec, "busy", "warn", level="connect")
    box.run(f"{MARIADB} -e 'KILL USER root' || true")
    await hangs_and_dies(box, watch, spec, wrong)


async def test_mariadb_replica(box: Box, watch: Watch) -> None:
    servers.mariadb(box)
    servers.mariadb(box, 3307)
    spec = {"type": "mysql", "database": "shop", **account(watch)}
    replica = spec | {"port": 3307, "level": "connect", "maxLag": "1s"}
    client = MARIADB.replace("3306", "3307")
    source = f"master_host = '127.0.0.1', master_user = 'monitor', master_password = '{PASSWORD}'"
    box.run(f'{client} -e "CHANGE MASTER TO {source}, master_delay = 600"')
    assert "is not running" in (await watch.sees(replica, "lagging", "warn")).reason
    box.run(f"{client} -e 'START REPLICA'")
    await watch.comes_to(replica, "ok", "none")
    await watch.sees(spec, "degraded", "warn")
    box.run(f"{MARIADB} -e 'CREATE TABLE shop.orders (a int)'")
    assert "behind" in (await watch.comes_to(replica, "lagging", "warn")).reason


async def test_sqlite(box: Box, watch: Watch, tmp_path: Path) -> None:
    spec = data_source(box, "Driver=SQLite3", f"Database={tmp_path}/shop.db", "NoCreat=1")
    with closing(sqlite3.connect(tmp_path / "shop.db")) as other:
        other.execute("CREATE TABLE orders (a, b)")
        await levels_work(watch, spec)
        assert other.execute("SELECT * FROM orders").fetchall() == []
        assert len(other.execute("SELECT * FROM clusterctl_monitor").fetchall()) == 7
        other.execute("BEGIN IMMEDIATE")
        await watch.comes_to(spec, "locked", "warn", timeout="3s")
    await watch.sees(spec, "misconfigured", "unknown", dataSource="shoq")
    (tmp_path / "shop.db").unlink()
    await watch.sees(spec, "error", "restart")
