"""The example of PostgreSQL's streaming replication, with the unmodified agent of PAF.

The row `paf` of the acceptance tests has the ordinary faults. Here are those that its judge cannot
allow or its columns lack: a second primary, a forced stop, and an election that could lose commits.
"""

import shutil
from collections.abc import Iterator

import pytest

from clusterctl.lab import power
from tests.support.lab.groups import events
from tests.support.lab.lab_under_test import (
    LabUnderTest,
    clusterctl,
    eventually,
    in_process,
    needs_lab,
)
from tests.support.lab.paf import (
    ADDRESS,
    EXAMPLE,
    PROGRAMS,
    SERVERS,
    WAIT_S,
    all_can_take_over,
    has_replicas,
    instances,
    needs_paf,
    roles,
    sql,
)

pytestmark = [*needs_lab, needs_paf, pytest.mark.long]

DATA = "/run/pg/data"  # a lab's server loses it when it crashes
WRITER = f"""i=0; while [ ! -e /srv/enough ]; do i=$((i + 1))
PGCONNECT_TIMEOUT=2 timeout -s KILL 10 {PROGRAMS}/psql -qh {ADDRESS} -U postgres \\
  -c "insert into t values ($i)" && echo $i >>/srv/acknowledged; sleep 0.2; done"""  # noqa: S608


@pytest.fixture
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    shown = [("events", "--since", "10m"), ("status",)]
    directory = tmp_path_factory.mktemp("paf") / "d"
    with LabUnderTest.running(directory, "--servers", "3", shown=shown) as made:
        yield made


def prepare(lab: LabUnderTest, server: str, *words: str) -> None:
    lab.output(server, "install", "-d", "-o", "postgres", "/run/pg")
    lab.output(server, "install", "-m", "755", "/srv/prepare.sh", "/run/pg")
    as_postgres(lab, server, "/run/pg/prepare.sh", *words)


def as_postgres(lab: LabUnderTest, server: str, *argv: str) -> None:
    user = ("setpriv", "--reuid", "postgres", "--regid", "postgres", "--clear-groups")
    lab.output(server, *user, "env", f"PGDATA={DATA}", *argv)


def acknowledged(lab: LabUnderTest) -> set[str]:
    return set((lab.directory / "shared/acknowledged").read_text().split())


def serves_all_writes(lab: LabUnderTest) -> None:
    before = len(acknowledged(lab))
    eventually(lambda: len(acknowledged(lab)) > before + 3, "commits are acknowledged", WAIT_S)
    assert acknowledged(lab) <= set(sql(lab, ADDRESS, "select i from t"))


def start_example(lab: LabUnderTest) -> None:
    shared = lab.directory / "shared"
    shutil.copy(EXAMPLE / "prepare.sh", shared)
    (shared / "acknowledged").touch()
    specs = (EXAMPLE / "pg.yaml").read_text().replace("/var/lib/postgresql/replicated", DATA)
    (shared / "pg.yaml").write_text(specs)
    prepare(lab, "n2", "first")
    for name in ("n1", "n3"):
        prepare(lab, name, "copy", "n2")
    as_postgres(lab, "n2", f"{PROGRAMS}/pg_ctl", "stop")
    clusterctl("apply", "-f", str(shared / "pg.yaml"), "--no-wait")
    eventually(lambda: roles(lab) == "RPR", "the former primary is promoted", WAIT_S)
    has_replicas(lab, 2)
    sql(lab, ADDRESS, "create table t (i integer)")
    lab.output("client", "sh", "-c", 'setsid -f sh -c "$0" >/dev/null 2>&1 </dev/null', WRITER)
    serves_all_writes(lab)


def survives_a_promotion_by_hand(lab: LabUnderTest) -> None:
    all_can_take_over()
    as_postgres(lab, "n3", f"{PROGRAMS}/pg_ctl", "promote")
    eventually(lambda: "promoted by hand" in instances()[2]["reason"], "n3 is marked", WAIT_S)
    eventually(lambda: bool(events("instance_demoted")), "n3 is demoted", WAIT_S)
    assert roles(lab) == "RPR"
    serves_all_writes(lab)
    # PAF would now prefer n3, for its higher timeline.
    clusterctl("move", "pg", "--to", "n1")
    assert roles(lab) == "PRR"
    serves_all_writes(lab)

    clusterctl("drain", "n3")
    prepare(lab, "n3", "copy", ADDRESS)
    clusterctl("undrain", "n3")
    has_replicas(lab, 2)
    all_can_take_over()


def survives_a_forced_stop_after_a_crash(lab: LabUnderTest) -> None:
    """Without the store nothing may recover the database, so PAF refuses to stop it."""
    boots = [power.read(lab.plan.node_directory(name)).boot_id for name in SERVERS]
    for name in ("n2", "n3"):
        lab.lab("pause", f"{name}/etcd")
    lab.output("n1", "sh", "-c", f"kill -KILL $(head -n 1 {DATA}/postmaster.pid)")
    logs = lab.plan.node_directory("n1") / "log"

    def is_refused() -> bool:
        return any(b"could not stop it" in log.read_bytes() for log in logs.glob("*.log"))

    eventually(is_refused, "PAF refuses the stop", WAIT_S)
    for name in ("n2", "n3"):
        lab.lab("resume", f"{name}/etcd")
    serves_all_writes(lab)
    assert roles(lab).count("P") == 1
    assert [power.read(lab.plan.node_directory(name)).boot_id for name in SERVERS] == boots


def test_no_commit_is_lost_and_no_server_is_reset(lab: LabUnderTest) -> None:
    start_example(lab)
    clusterctl("set", "group/pg", "onStoreLoss=stop")  # the next grant carries it
    survives_a_promotion_by_hand(lab)
    survives_a_forced_stop_after_a_crash(lab)
    (lab.directory / "shared/enough").touch()


def is_killed(lab: LabUnderTest) -> None:
    as_postgres(lab, "n3", f"{PROGRAMS}/pg_ctl", "stop", "-m", "immediate")


def is_restarted_unseen(lab: LabUnderTest) -> None:
    """The agent is paused meanwhile, so that no monitor action finds the replica down."""
    lab.lab("pause", "n3/agent")
    as_postgres(lab, "n3", f"{PROGRAMS}/pg_ctl", "restart", "-l", "/dev/null")
    lab.lab("resume", "n3/agent")


def loses_a_backend_unseen(lab: LabUnderTest) -> None:
    """The postmaster survives, and restarts its other processes."""
    query = "select pid from pg_stat_activity where backend_type = 'checkpointer'"
    (pid,) = sql(lab, "n3", query)
    lab.lab("pause", "n3/agent")
    lab.output("n3", "sh", "-c", f"kill -KILL {pid}")
    eventually(lambda: sql(lab, "n3", query) not in ([], [pid]), "it has recovered", WAIT_S)
    lab.lab("resume", "n3/agent")


@pytest.mark.parametrize("restart", [is_killed, is_restarted_unseen, loses_a_backend_unseen])
def test_a_restarted_replica_leaves_the_choice_to_an_admin(lab: LabUnderTest, restart) -> None:
    start_example(lab)
    all_can_take_over()
    lab.lab("bmc", "n2", "dead")
    lab.output("n1", "ip", "route", "add", "blackhole", ADDRESS)
    before = len(acknowledged(lab))
    eventually(lambda: len(acknowledged(lab)) > before + 3, "only n3 confirms commits", WAIT_S)
    lab.lab("crash", "n2")
    lab.output("n1", "ip", "route", "del", "blackhole", ADDRESS)

    def told() -> str:
        return in_process("why", "group/pg")[1]

    eventually(lambda: "not proven stopped" in told(), "the failover waits", WAIT_S)
    restart(lab)
    eventually(lambda: roles(lab) == "R-R", "the replica is restarted", WAIT_S)
    confirm = ("fence", "confirm", "n2", "--yes-i-mean", "n2")
    eventually(lambda: in_process(*confirm)[0] == 0, "the session of n2 has ended", WAIT_S)
    eventually(lambda: "n3 has restarted" in told(), "the group is blocked", WAIT_S)
    assert (roles(lab), "--accept-data-loss" in told()) == ("R-R", True)

    # PAF would take n3 for the one that is behind.
    replayed = "select pg_last_wal_replay_lsn() - '0/0'"
    best = max(("n3", "n1"), key=lambda name: int(sql(lab, name, replayed)[0]))
    clusterctl("start", "group/pg", "--to", best, "--accept-data-loss")
    assert roles(lab)[SERVERS.index(best)] == "P"
    serves_all_writes(lab)
    (lab.directory / "shared/enough").touch()


@pytest.mark.parametrize("is_forced", [False, True], ids=["restart-all", "forced"])
def test_a_refused_last_primary_is_promoted_again(lab: LabUnderTest, is_forced: bool) -> None:
    """In maintenance mode, the primary is stopped and one of two replicas is restarted."""
    start_example(lab)
    all_can_take_over()
    clusterctl("pause", "group/pg")
    for name in ("n2", "n1"):
        as_postgres(lab, name, f"{PROGRAMS}/pg_ctl", "stop")
    clusterctl("resume", "group/pg", "--yes")

    def told() -> str:
        return " ".join(in_process("why", "group/pg")[1].split())

    eventually(lambda: "n2 was the last primary" in told(), "the group is blocked", WAIT_S)
    assert "clusterctl stop group/pg; clusterctl start group/pg" in told()
    if is_forced:
        clusterctl("start", "group/pg", "--to", "n2", "--accept-data-loss")
    else:
        clusterctl("stop", "group/pg")
        clusterctl("start", "group/pg")
    assert roles(lab) == "RPR"
    serves_all_writes(lab)
    has_replicas(lab, 2)
    assert len(events("resource_start_failed")) == 1
    (lab.directory / "shared/enough").touch()


def test_a_restarted_replica_counts_only_after_it_has_streamed(lab: LabUnderTest) -> None:
    """The owner reports a primary throughout, but the replica cannot reach it."""

    def has_followed() -> bool:
        attributes = lab.records().attributes["n3"]
        return "followed-pg-server" in attributes.in_boot(lab.server("n3")["bootId"])

    start_example(lab)
    eventually(has_followed, "n3 follows", WAIT_S)
    lab.output("n3", "ip", "route", "add", "blackhole", ADDRESS)
    as_postgres(lab, "n3", f"{PROGRAMS}/pg_ctl", "restart", "-l", "/dev/null")
    eventually(lambda: roles(lab) == "RPR" and not has_followed(), "it is noticed", WAIT_S)
    before = len(acknowledged(lab))
    eventually(lambda: len(acknowledged(lab)) > before + 20, "the primary goes on", WAIT_S)
    assert not has_followed()
    lab.output("n3", "ip", "route", "del", "blackhole", ADDRESS)
    eventually(has_followed, "n3 follows again", WAIT_S)
    (lab.directory / "shared/enough").touch()


def test_an_unreadable_start_blocks_the_failover_until_it_is_read(lab: LabUnderTest) -> None:
    """PostgreSQL and PAF do not need the end of `postmaster.pid`, so the replica keeps running."""
    start_example(lab)
    all_can_take_over()
    pid_file = f"{DATA}/postmaster.pid"
    as_postgres(lab, "n3", "cp", pid_file, "/run/pg/whole.pid")
    as_postgres(lab, "n3", "sed", "-i", "7,$d", pid_file)
    eventually(lambda: bool(events("replica_position_unknown")), "the warning", WAIT_S)
    lab.lab("crash", "n2")

    def is_blocked() -> bool:
        return "n3 has restarted" in in_process("why", "group/pg")[1]

    eventually(is_blocked, "the group is blocked", WAIT_S)
    assert "P" not in roles(lab)
    as_postgres(lab, "n3", "mv", "/run/pg/whole.pid", pid_file)
    eventually(lambda: "P" in roles(lab), "a replica is promoted", WAIT_S)
    serves_all_writes(lab)
    (lab.directory / "shared/enough").touch()
