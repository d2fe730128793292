"""A database monitor breaks no replication, slows no login and restarts no healthy server."""

import os
from pathlib import Path

import pytest

from reconciler.probe.clients.sql import COLUMNS
from tests.reconciler.monitors.real import servers
from tests.reconciler.monitors.real.box import MARKS, PASSWORD, Box
from tests.reconciler.monitors.real.databases_setup import data_source
from tests.reconciler.monitors.real.servers import AS_POSTGRES, MARIADB, PSQL, account
from tests.support.monitors.watch import Spec, Watch

pytestmark = MARKS
GALERA = Path("/usr/lib/galera/libgalera_smm.so")
CREATE = f"CREATE TABLE shop.clusterctl_monitor ({COLUMNS})"


def ask(box: Box, client: str, statement: str) -> str:
    box.write("statement", statement)
    box.run(f"{client} <statement >answer")
    return (box.srv / "answer").read_text().strip()


def wait_for(box: Box, client: str, count: str) -> None:
    box.write("count", count)
    box.run(f'until [ "$({client} <count)" = 1 ]; do sleep 0.2; done')


def both_ways(box: Box, watch: Watch, kind: str, *source: str, port: int) -> list[Spec]:
    odbc = data_source(box, *source, f"Port={port}", "Database=shop")
    (box.srv / "odbc.ini").rename(box.srv / f"{port}.ini")
    odbc["env"] = {"ODBCINI": str(box.srv / f"{port}.ini")}
    return [
        one | account(watch) for one in ({"type": kind, "database": "shop", "port": port}, odbc)
    ]


def mysql_ways(box: Box, watch: Watch, port: int = 3306) -> list[Spec]:
    return both_ways(box, watch, "mysql", "Driver=MariaDB Unicode", "Server=127.0.0.1", port=port)


async def all_see(watch: Watch, specs: list[Spec], result: str, step: str, **more: str) -> None:
    for spec in specs:
        await watch.sees(spec, result, step, **more)


async def test_logical_replication_continues(box: Box, watch: Watch) -> None:
    servers.postgresql(box)
    source = ("Driver=PostgreSQL Unicode", "Servername=127.0.0.1", "CommLog=0")
    specs = both_ways(box, watch, "postgresql", *source, port=5432)
    primary, subscriber = (f"{PSQL} -v ON_ERROR_STOP=1 -At {name}" for name in ("shop", "postgres"))
    await all_see(watch, specs, "ok", "none", table="before_publication")
    box.run(f"{AS_POSTGRES} pg_ctl -D pg/d -o -cwal_level=logical restart")
    ask(box, primary, f"SET ROLE monitor; CREATE TABLE old ({COLUMNS})")
    await all_see(watch, specs[::-1], "ok", "none", table="old")
    ask(
        box,
        primary,
        "CREATE PUBLICATION p FOR ALL TABLES; SELECT pg_create_logical_replication_slot('s', "
        "'pgoutput'); SET ROLE monitor; CREATE TABLE orders (a int, b int)",
    )
    ask(
        box,
        subscriber,
        "CREATE TABLE orders (a int, b int); CREATE SUBSCRIPTION s CONNECTION 'host=/srv/pg "
        "dbname=shop' PUBLICATION p WITH (create_slot = false, copy_data = false)",
    )
    ask(
        box,
        primary,
        f"CREATE TABLE of_admin ({COLUMNS}); GRANT ALL ON of_admin TO monitor;"
        f"SET ROLE monitor; CREATE TABLE published ({COLUMNS})",
    )
    await watch.sees(specs[0], "degraded", "warn", table="published")
    for table in ("before_publication", "old", "published", "of_admin", "public.Fresh"):
        await all_see(watch, specs[::-1], "ok", "none", table=table)
    await all_see(watch, specs, "misconfigured", "unknown", table="orders")
    ask(box, primary, "INSERT INTO orders VALUES (1)")
    wait_for(box, subscriber, "SELECT count(*) FROM orders")
    assert ask(box, primary, "SELECT count(*) FROM pg_largeobject_metadata") == "0"


async def test_a_subscribed_table_is_not_changed(box: Box, watch: Watch) -> None:
    servers.postgresql(box)
    source = ("Driver=PostgreSQL Unicode", "Servername=127.0.0.1", "CommLog=0")
    specs = both_ways(box, watch, "postgresql", *source, port=5432)
    primary, subscriber = (f"{PSQL} -v ON_ERROR_STOP=1 -At {name}" for name in ("postgres", "shop"))
    box.run(f"{AS_POSTGRES} pg_ctl -D pg/d -o -cwal_level=logical restart")
    ask(box, primary, f"CREATE TABLE sent ({COLUMNS}); CREATE PUBLICATION p FOR ALL TABLES")
    ask(
        box,
        subscriber,
        f"SET ROLE monitor; CREATE TABLE sent ({COLUMNS}); RESET ROLE; CREATE SUBSCRIPTION s "
        "CONNECTION 'host=/srv/pg dbname=postgres' PUBLICATION p "
        "WITH (create_slot = false, enabled = false)",
    )
    for table in ("sent", "own"):
        await all_see(watch, specs, "ok", "none", table=table)
    assert ask(box, subscriber, "SELECT count(*) FROM sent") == "0"


async def test_mariadb_is_not_restarted_for_backups_or_missing_replicas(
    box: Box, watch: Watch
) -> None:
    servers.mariadb(box)
    specs, client = mysql_ways(box, watch), f"{MARIADB} -N"
    ask(box, client, CREATE)
    await all_see(watch, specs[::-1], "ok", "none")
    ask(box, client, "SET GLOBAL read_only = 1")
    await all_see(watch, specs, "read-only", "warn")
    semi_sync = "GLOBAL rpl_semi_sync_master"
    ask(box, client, f"SET GLOBAL read_only=0, {semi_sync}_timeout=3600000, {semi_sync}_enabled=1")
    for table in ("clusterctl_monitor", "missing"):
        await all_see(watch, specs, "degraded", "warn", table=table)
    box.run(f"{client} -e 'FLUSH TABLES WITH READ LOCK; DO SLEEP(600)' &")
    for spec in specs:
        await watch.comes_to(spec, "locked", "warn", timeout="4s")


async def test_mariadb_replication_continues(box: Box, watch: Watch) -> None:
    servers.mariadb(box)
    servers.mariadb(box, 3307)
    source, replica = (f"{MARIADB} -N shop".replace("3306", port) for port in ("3306", "3307"))
    on_source, on_replica = mysql_ways(box, watch), mysql_ways(box, watch, 3307)
    login = f"master_host = '127.0.0.1', master_user = 'monitor', master_password = '{PASSWORD}'"
    ask(box, replica, f"CHANGE MASTER TO {login}; START REPLICA")
    await all_see(watch, on_replica, "read-only", "warn")
    ask(box, replica, "SET sql_log_bin = 0; REVOKE REPLICA MONITOR ON *.* FROM monitor")
    await all_see(watch, on_replica, "read-only", "warn")
    tables = f"CREATE TABLE old ({COLUMNS}); CREATE TABLE flat ({COLUMNS}) ENGINE=MyISAM"
    ask(box, source, f"SET sql_log_bin = 0; {tables}")
    await all_see(watch, on_source, "ok", "none", table="shop.old")
    await all_see(watch, on_source, "misconfigured", "unknown", table="flat")
    await all_see(watch, on_source, "degraded", "warn")
    assert ask(box, source, "SELECT @@gtid_binlog_pos") == ""
    ask(box, source, CREATE)
    await all_see(watch, on_source, "ok", "none")
    ask(box, source, "CREATE TABLE orders AS SELECT 1 AS a")
    wait_for(box, replica, "SELECT count(*) FROM orders")
    await all_see(watch, on_replica, "ok", "none")
    assert ask(box, replica, "SELECT count(*), @@gtid_binlog_pos FROM clusterctl_monitor") == "0"


async def test_a_stopped_replica_that_cannot_be_recognised_is_not_changed(
    box: Box, watch: Watch
) -> None:
    servers.mariadb(box, more="")
    specs, client = mysql_ways(box, watch), f"{MARIADB} -N shop"
    ask(box, client, "CHANGE MASTER TO master_host = '127.0.0.1', master_port = 3307")
    ask(box, client, "REVOKE REPLICA MONITOR ON *.* FROM monitor")
    await all_see(watch, specs, "degraded", "warn")
    assert ask(box, client, "SHOW TABLES") == ""
    ask(box, client, CREATE)
    await all_see(watch, specs, "ok", "none")
    assert ask(box, client, "SELECT count(*) FROM clusterctl_monitor") == "0"


@pytest.mark.skipif(not GALERA.exists(), reason="galera-4 is not installed")
async def test_nothing_is_sent_to_a_galera_cluster(box: Box, watch: Watch) -> None:
    cluster = "--wsrep-cluster-address=gcomm:// --wsrep-node-address=127.0.0.1"
    rest = "--wsrep-provider-options=gcache.size=4M --binlog-format=ROW"
    servers.mariadb(box, more=f"--wsrep-on --wsrep-provider={GALERA} {cluster} {rest}")
    specs, client = mysql_ways(box, watch), f"{MARIADB} -N shop"
    await all_see(watch, specs, "degraded", "warn")
    ask(box, client, CREATE)
    sent = ask(box, client, "SHOW STATUS LIKE 'wsrep_replicated'")
    assert int(sent.split()[1]) > 0
    await all_see(watch, specs, "ok", "none")
    assert ask(box, client, "SHOW STATUS LIKE 'wsrep_replicated'") == sent


async def test_a_hung_disk_is_noticed_without_a_committed_row(box: Box, watch: Watch) -> None:
    box.run("truncate -s 200M image; mkfs.ext4 -q image; mkdir my; mount -o loop image my")
    servers.mariadb(box)
    ask(box, MARIADB, CREATE)
    specs = mysql_ways(box, watch)
    await all_see(watch, specs, "ok", "none")
    box.run("fsfreeze --freeze my")
    try:
        for _ in range(3):
            await watch.sees(specs[0], "timeout", "restart", timeout="4s")
    finally:
        box.run("fsfreeze --unfreeze my")


async def test_postgresql_on_a_read_only_disk_is_recovered(box: Box, watch: Watch) -> None:
    box.run("truncate -s 200M image; mkfs.ext4 -q image; mkdir pg")
    box.run("mount -o loop,errors=remount-ro image pg")
    servers.postgresql(box)
    source = ("Driver=PostgreSQL Unicode", "Servername=127.0.0.1", "CommLog=0")
    native, odbc = both_ways(box, watch, "postgresql", *source, port=5432)
    # A process that fails to write would take the server down, which is easy to notice.
    box.run(f"{PSQL} -c 'ALTER SYSTEM SET autovacuum = off' -c 'SELECT pg_reload_conf()'")
    await all_see(watch, [native, odbc], "ok", "none", level="connect")
    writers = "SELECT pid FROM pg_stat_activity WHERE backend_type ~ 'writer|checkpointer'"
    box.run(f'kill -STOP $({PSQL} -Atc "{writers}")')
    box.run("echo test >/sys/fs/ext4/$(basename $(findmnt -no SOURCE /srv/pg))/trigger_fs_error")
    assert "Read-only file system" in (await watch.sees(native, "error", "restart")).reason
    await watch.sees(odbc, "down", "restart")


async def test_a_wal_archiver_is_no_lagging_replica(box: Box, watch: Watch) -> None:
    servers.postgresql(box)
    box.run("mkdir wal; pg_receivewal -h /srv/pg -U postgres -D wal --synchronous &")
    spec = {"type": "postgresql", "database": "shop", "maxLag": "3s", **account(watch)}
    await watch.comes_to(spec, "ok", "none")
    behind = "SELECT replay_lag > '4s' FROM pg_stat_replication"
    box.run(f"""
until [ "$({PSQL} -Atc "{behind}")" = t ]; do
  {PSQL} -c 'SELECT lo_create(0)'; sleep 0.5
done""")
    await watch.comes_to(spec, "ok", "none")


async def test_mysql_with_connection_control(box: Box, watch: Watch) -> None:
    if not (prefix := os.environ.get("MYSQL_PREFIX")):
        pytest.skip("Debian has no MySQL; set MYSQL_PREFIX to an installation of MySQL 8")
    server = f"{prefix}/bin/mysqld --no-defaults --user=root --datadir=/srv/my"
    server += " --innodb-redo-log-capacity=8M"
    client = f"{prefix}/bin/mysql --no-defaults -N -S /srv/my.sock -uroot"
    box.run(f"{server} --initialize-insecure")
    box.run(f"{server} --socket=/srv/my.sock --mysqlx=0 --plugin-load=connection_control.so &")
    wait_for(box, client, "SELECT 1")
    ask(
        box,
        client,
        f"CREATE DATABASE shop; CREATE USER monitor IDENTIFIED BY '{PASSWORD}';"
        "GRANT ALL ON shop.* TO monitor; SET GLOBAL connection_control_min_connection_delay=600000",
    )
    specs = mysql_ways(box, watch)
    await all_see(watch, specs, "degraded", "warn")
    ask(box, client, CREATE)
    await all_see(watch, specs, "ok", "none")
    ask(box, client, "ALTER DATABASE shop READ ONLY = 1")
    await all_see(watch, specs, "read-only", "warn")
    wrong = [spec | account(watch, "outdated") for spec in specs]
    for _ in range(20):
        await all_see(watch, wrong, "denied", "warn")
    assert ask(box, client, "SHOW STATUS LIKE 'Connection_control_delay%'").split()[1] == "0"
    await watch.sees(specs[0] | account(watch, "a third failure"), "denied", "warn")
    await watch.comes_to(specs[0], "busy", "warn", timeout="5s")
