"""The monitors of examples/22-database-monitors on a lab, with PostgreSQL on a mirrored disk."""

import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.faults import marks
from tests.support.faults.cluster_under_test import ClusterUnderTest
from tests.support.monitors.watch import document
from tests.system.faults.monitors_setup import wait_state

pytestmark = marks.long

EXAMPLES = Path(__file__).parents[3] / "examples"


@pytest.fixture(scope="module")
def db(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ClusterUnderTest]:
    pytest.importorskip("pg8000")
    made = ClusterUnderTest.start(tmp_path_factory.mktemp("monitors") / "d")
    try:
        made.ctl("apply", f"{EXAMPLES}/03-postgres-mirror", f"{EXAMPLES}/22-database-monitors")
        made.ctl("wait", "group/db", "--for", "online", "--timeout", "120s")
        for monitor in ("db-writes", "db-link", "db-processes", "server-works"):
            wait_state(made, monitor, "healthy")
        yield made
    finally:
        made.down()


def sql(db: ClusterUnderTest, statement: str) -> str:
    return db.on("client", "psql", "-Ath", "10.77.2.101", "-U", "postgres", "-c", statement)


def test_a_read_only_database_warns_and_is_left_alone(db: ClusterUnderTest) -> None:
    began = time.time()
    sql(db, "alter role postgres set default_transaction_read_only = on")
    db.wait_event("monitor_warned", began, monitor="db-writes")
    db.eventually(lambda: "read-only" in db.ctl("status", check=False).out, "status shows it")
    assert db.status("monitor/db-writes")["servers"][db.owner("db")]["result"] == "read-only"
    assert re.search(r"result\W+read-only", db.ctl("describe", "monitor/db-writes").out)
    sql(db, "begin read write; alter role postgres reset all; commit")
    db.wait_event("monitor_warning_ended", began, monitor="db-writes")
    assert not db.events("recovery_started", since=began)


def test_status_shows_a_monitor_that_cannot_probe_and_a_rule_over_others(
    db: ClusterUnderTest,
) -> None:
    quiet = {"target": "group/db", "retry": 0, "recovery": {"restarts": 0, "failovers": 0}}
    specs = {
        "blind": {"type": "postgresql", "user": "postgres", "database": "shoq"},
        "absent": {"type": "process-name", "name": "nothing"},
        "rule": {"type": "multi", "monitors": ["absent", "db-link"], "interval": "1h"},
    }
    path, began = db.lab.directory / "more.yaml", time.time()
    path.write_text("".join(document("Monitor", name, quiet | specs[name]) for name in specs))
    db.ctl("apply", str(path))
    assert "1 of 2" in db.wait_event("monitor_warned", began, monitor="rule")["reason"]
    db.eventually(lambda: "shoq" in db.ctl("status", check=False).out, "status shows it")
    for name in reversed(specs):
        db.ctl("delete", f"monitor/{name}")


def test_a_database_that_hangs_is_restarted(db: ClusterUnderTest) -> None:
    owner, began = db.owner("db"), time.time()
    pid = db.on(owner, "head", "-1", "/var/lib/db/data/postmaster.pid").strip()
    db.on(owner, "kill", "-STOP", pid)
    event = db.wait_event("recovery_started", began, monitor="db-writes")
    assert (event["step"], event["reason"]) == ("restart", "no answer in time while connecting")
    db.on(owner, "kill", "-CONT", pid)  # or its stop would take the whole stopTimeout
    db.wait_event("resource_started", began, resource="db-server")
    db.wait_event("monitor_recovered", began, 120, monitor="db-writes")


def test_a_lost_link_moves_the_group_without_a_restart(db: ClusterUnderTest) -> None:
    owner, began = db.owner("db"), time.time()
    db.on(owner, "ip", "link", "set", "eth1", "down")
    assert db.wait_event("recovery_started", began, monitor="db-link")["step"] == "failover"
    db.wait_group(name="db", not_on=owner)
    db.eventually(
        lambda: sql(db, "select count(*) from clusterctl_monitor").strip() == "2",
        "both servers wrote",
    )
