"""A mirror on a pair loses no acknowledged write, and a fork keeps both copies.

The tests share one lab.
"""

import hashlib
import json
import shutil
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from reconciler.loops.pair import BOOT_PATIENCE_S
from tests.support.lab import pair_lab as pair
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab
from tests.support.lab.pair_lab import SERVERS, WAIT_S, Writer
from tests.support.lab.restore_lab_setup import BACKUP, address, with_etcd_when
from tests.support.mirror.mirror_lab_setup import SPECS, _is_mounted, _mirror_log, _stored
from tests.support.mirror.operator_lab_setup import is_in, online, row, rows
from tests.support.mirror.pair import usable

pytestmark = [
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(usable() is not None, reason=usable() or ""),
]

ALARMS = ("group_frozen", "frozen_group_ended", "pair_forked")
RECONNECT_S = 5.0
"""Longer than the pause between two attempts of a primary to connect."""


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    with pair.running_pair(tmp_path_factory.mktemp("pair")) as lab:
        pair.apply(lab, SPECS)
        yield lab


@pytest.fixture
def lab(servers: LabUnderTest) -> Iterator[LabUnderTest]:
    """The pair, protected and in sync, with the group on n1."""
    with pair.events_shown(servers):
        pair.mend(servers)
        is_in("in-sync")
        if online("n1", "n2") != "n1":
            clusterctl("move", "db", "--to", "n1")
            is_in("in-sync")
        yield servers
        for name in SERVERS:
            if pair.is_on(servers, name):
                logs = "/var/log/clusterctl/*.log /run/clusterctl/mirrors/data/engine.log"
                print(name, *servers.run(name, "sh", "-c", f"tail -n 15 {logs}"))


def test_restarted_agents_leave_the_replication_alone(lab: LabUnderTest) -> None:
    before = _mirror_log(lab, "n2").count("mirror_source_left")
    with Writer(lab, "n1") as writer:
        for name in SERVERS:
            started = pair.count(lab, "agent_started")
            lab.lab("kill", f"{name}/agent")
            eventually(lambda n=started: pair.count(lab, "agent_started") > n, "it is back", WAIT_S)
            pair.mend(lab)
            writer.goes_on()
    assert _mirror_log(lab, "n2").count("mirror_source_left") == before


def test_the_owner_goes_on_when_the_standby_dies(lab: LabUnderTest) -> None:
    with Writer(lab, "n1") as writer:
        writer.goes_on()
        lab.lab("crash", "n2")
        eventually(lambda: pair.holders(lab) == ["n1"], "n1 takes the vote", WAIT_S)
        writer.goes_on()
        pair.mend(lab)
        is_in("in-sync")
        writer.goes_on()
    assert pair.count(lab, *ALARMS) == 0


def image(lab: LabUnderTest, server: str) -> Path:
    return pair.state_of(lab, server) / "data.img"


def digest(lab: LabUnderTest, server: str) -> str:
    return hashlib.sha256(image(lab, server).read_bytes()).hexdigest()


def rows_on_disk(lab: LabUnderTest, server: str, *names: str) -> set[str]:
    """Return the rows whose content is in the server's copy, read without the mirror."""
    data = image(lab, server).read_bytes()
    return {name for name in names if f"{name}\n".encode() in data}


def wait_until_stopped(lab: LabUnderTest) -> None:
    eventually(lambda: pair.forked(lab) == list(SERVERS), "both know of the fork", WAIT_S)
    eventually(lambda: not any(_is_mounted(lab, n) for n in SERVERS), "groups stop", WAIT_S)
    time.sleep(RECONNECT_S)
    for name in SERVERS:
        assert not _is_mounted(lab, name)
        _, out, error = lab.run(name, "clusterctl", "status")
        print(out, error)
        assert "clusterctl store recover --lost" in out + error


def test_two_false_confirmations(lab: LabUnderTest) -> None:
    pair.set_bmcs(lab, "dead")
    lab.lab("cut", "n1", "--network", "all", "--from", "n2")
    for name, other in (SERVERS, SERVERS[::-1]):
        eventually(lambda n=name: pair.condition(lab, n) == "fence-failed", "it asks", WAIT_S)
        lab.output(name, "clusterctl", "fence", "confirm", other, "--yes-i-mean", other)
    for name in SERVERS:
        pair.wait_mounted(lab, name)
        row(lab, name, f"only-{name}")
    folders = [pair.state_of(lab, name) / "pair-backups" for name in SERVERS]
    eventually(lambda: all((one / "holder.backup").exists() for one in folders), "backups", WAIT_S)

    lab.lab("heal")
    wait_until_stopped(lab)
    for name in SERVERS:
        assert rows_on_disk(lab, name, "only-n1", "only-n2") == {f"only-{name}"}

    keep(lab, "n1", give_up="n2")  # n2 has the newer epoch
    assert rows(lab, "n2") & {"only-n1", "only-n2"} == {"only-n1"}
    assert [len(list(one.glob("before-fork-*.backup"))) for one in folders] == [1, 1]


def stop_etcd(lab: LabUnderTest, server: str) -> None:
    """Stop the server's own member. Its spare runs on: the commands must stop that themselves."""
    disable = "mkdir -p /etc/clusterctl/disabled; touch /etc/clusterctl/disabled/etcd"
    lab.output(server, "sh", "-c", disable)
    lab.lab("kill", f"{server}/etcd")


def _wait_for_store_read(lab: LabUnderTest, server: str, verdict: str) -> None:
    """Wait until the agent of this boot has judged a store: its own, or the recovered one."""

    def has_read() -> bool:
        log = lab.run(server, "cat", "/var/log/clusterctl/agent.log")[1]
        boot = lab.run(server, "cat", "/run/clusterctl/boot-id")[1].strip()
        return bool(boot) and verdict in log.partition(boot)[2]

    eventually(has_read, f"it reports {verdict}", WAIT_S)


def keep(lab: LabUnderTest, kept: str, give_up: str, *, knows: bool = True) -> None:
    """Do what the messages say, and then move the group to the server that was given up.

    Without `knows`, that server lost its power before it had saved the fork.
    """
    pair.set_bmcs(lab, "ok")
    lab.lab("power", give_up, "off")
    if not knows:
        (pair.state_of(lab, give_up) / "pair/fork.json").unlink()
    stop_etcd(lab, kept)
    recover = ["clusterctl", "store", "recover", "--lost", give_up, "--accept-data-loss"]
    recover += ["--yes-i-mean", give_up, "-o", "json"]
    time.sleep(RECONNECT_S)  # its last heartbeat is still recent
    told = json.loads(
        with_etcd_when(lab, kept, recover, "test -e /var/lib/clusterctl/restore.json")
    )
    print(told)
    restored = (*told["next"].split(), "--timeout", "5s")
    eventually(lambda: "fence confirm" in lab.run(kept, *restored)[2], "a generation", WAIT_S)
    lab.output(kept, "clusterctl", "fence", "confirm", give_up, "--yes-i-mean", give_up)
    promote = ("clusterctl", "mirror", "promote", "data", "--server", kept, "--accept-data-loss")
    shown = ("clusterctl", "mirror", "status", "data")
    eventually(lambda: "mirror promote" in lab.run(kept, *shown)[1], "the next step", WAIT_S)
    lab.output(kept, *promote, "--why", "the pair forked")
    pair.wait_mounted(lab, kept)

    before = digest(lab, give_up)
    lab.lab("power", give_up, "on")
    _wait_for_store_read(lab, give_up, "store_doubted" if knows else "store_accepted")
    time.sleep(RECONNECT_S)
    if knows:
        assert "the pair has forked" in "".join(lab.run(give_up, "clusterctl", "status")[1:])
    assert not _is_mounted(lab, give_up)
    stop_etcd(lab, give_up)
    rejoin(lab, give_up, kept)
    status = ("mirror", "status", "data")
    eventually(lambda: "mirror discard" in clusterctl(*status, check=False).stdout, "why", WAIT_S)
    print(clusterctl(*status, check=False).stdout)
    assert digest(lab, give_up) == before
    clusterctl("mirror", "discard", "data", "--server", give_up, "--why", f"{kept} was chosen")
    is_in("in-sync")
    drill_again(lab, give_up, kept)
    assert pair.forked(lab) == []
    assert online(*SERVERS) == give_up


def rejoin(lab: LabUnderTest, server: str, through: str) -> None:
    token = lab.output(through, "clusterctl", "cluster", "token")
    join = ["clusterctl", "cluster", "join", "-", "--discard-store", "--server", server]
    ready = "test ! -e /var/lib/clusterctl/etcd/member && test -e /etc/clusterctl/etcd.yaml"
    with_etcd_when(lab, server, [*join, *address(lab, server)], ready, token)


def drill_again(lab: LabUnderTest, *servers: str) -> None:
    """A new store knows of no drill."""
    for name in servers:
        clusterctl("wait", "cluster/demo", "--for", "armed", "--timeout", "90s")
        clusterctl("drain", name)
        clusterctl("fence", "drill", name, "--yes-i-mean", name)
        clusterctl("undrain", name)
        is_in("in-sync")
    pair.mend(lab)


def test_a_restored_backup_keeps_the_data_that_is_newer_than_it(lab: LabUnderTest) -> None:
    lab.output("n1", "clusterctl", "backup", "save", BACKUP)
    clusterctl("move", "db", "--to", "n2")
    row(lab, "n2", "after-the-backup")
    losses = pair.count(lab, "mirror_lineage_lost")
    for name in SERVERS:
        stop_etcd(lab, name)
    restore = ["clusterctl", "backup", "restore", BACKUP]
    with_etcd_when(lab, "n1", restore, "test -e /var/lib/clusterctl/restore.json")
    rejoin(lab, "n2", "n1")
    restored = ("clusterctl", "store", "restored", "--yes-i-mean", "demo")
    eventually(lambda: lab.run("n1", *restored)[0] == 0, "both have reported", WAIT_S)
    is_in("in-sync")
    assert "after-the-backup" in rows(lab, online(*SERVERS))
    assert pair.count(lab, "mirror_lineage_lost") == losses
    drill_again(lab, *SERVERS)


def test_only_the_holder_serves_after_booting_alone(lab: LabUnderTest) -> None:
    forks = pair.count(lab, "pair_forked")  # an earlier test forks the shared lab
    with Writer(lab, "n1") as writer:
        writer.goes_on()
        lab.lab("crash", "n1")
    pair.wait_mounted(lab, "n2")
    assert _stored(lab, "n2") >= writer.acknowledged
    with Writer(lab, "n2") as writer:
        writer.goes_on()
        lab.lab("power", "n2", "off")

    lab.lab("power", "n2", "on")
    pair.wait_mounted(lab, "n2")
    assert _stored(lab, "n2") >= writer.acknowledged
    row(lab, "n2", "alone")
    lab.lab("power", "n2", "off")

    fences, logged = pair.count(lab, "fence_requested"), len(pair.events(lab, "n1"))
    lab.lab("power", "n1", "on")
    eventually(
        lambda: "store recover --lost n2" in "".join(lab.run("n1", "clusterctl", "status")[1:]),
        "n1 says why it waits",
        WAIT_S,
    )

    def alerts() -> list[str]:
        since = pair.events(lab, "n1")[logged:]
        return [one["fields"]["next_command"] for one in since if one["name"] == "pair_blocked"]

    # This takes longer than the stall tolerance and the fence delay.
    eventually(alerts, "n1 logs why it waits", BOOT_PATIENCE_S + WAIT_S)
    assert ["store recover --lost n2" in command for command in alerts()] == [True]
    assert (_is_mounted(lab, "n1"), pair.holders(lab)) == (False, ["n2"])
    assert pair.count(lab, "fence_requested") == fences

    pair.mend(lab)
    is_in("in-sync")
    if online("n1", "n2") != "n1":
        clusterctl("move", "db", "--to", "n1")
    assert _stored(lab, "n1") >= writer.acknowledged
    assert "alone" in rows(lab, "n1")
    assert pair.count(lab, "pair_forked") == forks


def test_a_holder_is_restored_from_an_old_snapshot(lab: LabUnderTest, tmp_path: Path) -> None:
    """The mirror cannot tell by itself: it would copy the changed blocks over the newer data."""
    state, snapshot = pair.state_of(lab, "n1"), tmp_path / "snapshot"
    lab.lab("crash", "n2")
    eventually(lambda: pair.holders(lab) == ["n1"], "n1 takes the vote", WAIT_S)
    row(lab, "n1", "older")
    lab.lab("pause", "n1")
    shutil.copytree(state, snapshot, symlinks=True, ignore=shutil.ignore_patterns("wake"))
    lab.lab("resume", "n1")
    pair.mend(lab)
    is_in("in-sync")
    row(lab, "n1", "newer")

    pair.set_bmcs(lab, "dead")
    for name in reversed(SERVERS):
        lab.lab("power", name, "off")
    for file in [each for each in state.rglob("*") if each.is_file()]:
        if not (snapshot / file.relative_to(state)).exists():
            file.unlink()
    shutil.copytree(snapshot, state, symlinks=True, dirs_exist_ok=True)
    before = digest(lab, "n2")
    lab.lab("power", "n1", "on")
    pair.wait_mounted(lab, "n1")  # nothing can tell it that it is out of date
    row(lab, "n1", "rolled-back")

    lab.lab("power", "n2", "on")
    wait_until_stopped(lab)
    assert digest(lab, "n2") == before
    assert rows_on_disk(lab, "n1", "newer", "rolled-back") == {"rolled-back"}
    assert rows_on_disk(lab, "n2", "newer", "rolled-back") == {"newer"}

    keep(lab, "n1", give_up="n2", knows=False)  # no bitmap covers the blocks of the newer row
    assert rows_on_disk(lab, "n2", "newer", "rolled-back") == {"rolled-back"}


def test_a_server_is_reverted_with_its_memory(lab: LabUnderTest, tmp_path: Path) -> None:
    """It is still armed, and no ticket has changed since. This test leaves the pair forked."""
    member, snapshot = pair.state_of(lab, "n1") / "etcd/member", tmp_path / "snapshot"
    tickets = pair.state_of(lab, "n2") / "pair/tickets.json"
    lab.lab("pause", "n1/etcd")
    shutil.copytree(member, snapshot)
    lab.lab("resume", "n1/etcd")
    pair.mend(lab)
    before = json.loads(tickets.read_text())

    def has_moved_on() -> bool:
        clusterctl("pause", "group/db")
        clusterctl("resume", "group/db")
        return json.loads(tickets.read_text())["revision"] > before["revision"] + 60

    eventually(has_moved_on, "the store has newer writes", 2 * WAIT_S)
    assert json.loads(tickets.read_text())["vouched"] == before["vouched"]

    pair.set_bmcs(lab, "dead")
    lab.lab("power", "n2", "off")
    stop_etcd(lab, "n1")
    eventually(lambda: lab.run("n1", "pidof", "etcd")[0] != 0, "its member has ended", WAIT_S)
    shutil.rmtree(member)
    shutil.copytree(snapshot, member)
    lab.output("n1", "rm", "/etc/clusterctl/disabled/etcd")
    lab.lab("kill", "n1/agent")  # it would remember the newer writes
    confirm = ("clusterctl", "fence", "confirm", "n2", "--yes-i-mean", "n2")
    eventually(lambda: lab.run("n1", *confirm) and pair.holders(lab), "n1 takes the vote", WAIT_S)
    holder = pair.state_of(lab, "n1") / "pair/holder.json"
    eventually(lambda: json.loads(holder.read_text()).get("recorded"), "it has a quorum", WAIT_S)

    data = digest(lab, "n2")
    lab.lab("power", "n2", "on")
    wait_until_stopped(lab)
    assert "older state" in (pair.state_of(lab, "n2") / "pair/fork.json").read_text()
    assert digest(lab, "n2") == data
