"""The spare member on real etcd, when its directory, its disk or its surroundings change."""

import collections
import json
import os
import random
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from clusterctl.bootstrap import launcher
from reconciler import spare
from reconciler.decide.pair.view import Histories, Member
from tests.support.lab.etcd_cluster import RELEASES, Release
from tests.support.spare.cuts import assert_has, cut_once
from tests.support.spare.inside import KEYS
from tests.support.spare.rig import Pair, Server, running_pair, until

pytestmark = [pytest.mark.integration, pytest.mark.long]

MB = 1_000_000


@pytest.fixture(params=RELEASES, ids=str)
def pair(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Pair]:
    with running_pair(tmp_path, request.param) as running:
        yield running


def fail_over(pair: Pair, survivor: Server, what: str) -> None:
    """Lose the peer, and check that the survivor goes on with the last write."""
    written = {"last": survivor.call("write", "last")}
    pair.other(survivor).power_off()
    print(f"{what}: writable after {survivor.call('take_and_write', pair.member):.1f} s")
    assert_has(survivor.call("read", "last"), written)
    pair.wait_until_awake(survivor)


def come_back(pair: Pair, survivor: Server) -> None:
    pair.other(survivor).power_on()
    pair.retire(survivor)


def spoil(pair: Pair, server: Server, damage: str) -> None:
    data = server.paths.data(pair.member)
    noise = random.Random(1).randbytes(32768)
    if damage == "missing":
        shutil.rmtree(data)
    elif damage == "no log":
        shutil.rmtree(data / "member/wal")
    elif damage == "bad log":
        min(data.glob("member/wal/*.wal")).write_bytes(noise)
    else:
        (data / "member/snap/db").write_bytes(noise)


@pytest.mark.parametrize("peer", ["lost", "up"])
def test_a_missing_or_damaged_directory_is_filled_again(pair: Pair, peer: str) -> None:
    n1 = pair.n1
    pair.rehearse(n1)  # its member now leads, and remembers how far the spare has come
    for damage in ("missing", "no log", "bad log", "bad database"):
        spoil(pair, n1, damage)
        if damage in ("missing", "no log"):
            assert not pair.state(n1).ready
        if peer == "lost":
            fail_over(pair, n1, damage)
        else:
            pair.take(n1)
        assert pair.state(n1).ready
        come_back(pair, n1)


def test_a_holder_that_boots_alone_fills_a_missing_directory(pair: Pair) -> None:
    fail_over(pair, pair.n1, "first")
    written = {"alone": pair.n1.call("write", "alone")}
    pair.n1.power_off()
    spoil(pair, pair.n1, "missing")
    pair.n1.power_on()
    print(f"writable after {pair.n1.call('take_and_write', pair.member):.1f} s")
    come_back(pair, pair.n1)
    assert_has(pair.n2.call("read", "alone"), written)


def snapshots_sent(server: Server) -> int:
    return server.member.log.read_text().count('"sent database snapshot"')


def forget_log(server: Server) -> None:
    """Spare the test 10,000 writes: a restarted member has only the log since its last snapshot."""
    config = server.layout.etcd_config.read_text()
    for text in (json.dumps(json.loads(config) | {"snapshot-count": 10}), config):
        server.member.kill()
        server.layout.etcd_config.write_text(text)
        server.member.start()
        server.call("write", "restarted")
        server.call("write_many", "small/", 30)
        until(lambda: any(server.layout.etcd_data.glob("member/snap/*.snap")), "it has a snapshot")


@pytest.mark.parametrize("megabytes", [0, 500])
def test_a_spare_that_is_far_behind_gets_a_snapshot(pair: Pair, megabytes: int) -> None:
    n1 = pair.n1
    n1.call("write_many", f"{KEYS.config}large/", megabytes, MB)
    forget_log(n1)
    assert n1.call("wire.status", 30.0).size > megabytes * MB
    starts, sent = n1.launcher.starts, snapshots_sent(n1)
    fail_over(pair, n1, f"snapshot of {megabytes} MB")
    assert snapshots_sent(n1) > sent
    assert n1.launcher.starts == starts
    come_back(pair, n1)
    fail_over(pair, n1, f"current copy of {megabytes} MB")


def test_a_slow_start_is_not_a_failed_start(pair: Pair) -> None:
    n1, marker = pair.n1, pair.n1.paths.data(pair.member) / "marker"
    marker.touch()
    pair.n2.power_off()
    n1.member.send(signal.SIGSTOP)  # the spare runs, but cannot catch up
    for _ in range(spare.MAX_FAILED_STARTS + 1):
        n1.call("take", pair.member)
        until(lambda: spare.failed_starts(n1.paths), "the spare is started")
        starts = n1.launcher.starts
        assert not pair.state(n1).awake
        assert n1.launcher.starts == starts
        n1.call("stop_tending")
        until(lambda: n1.call("spare.sleep"), "the spare has ended")
    n1.member.send(signal.SIGCONT)
    pair.take(n1)
    assert marker.exists()


def test_a_server_with_a_read_only_state_directory_is_not_able_to_take(pair: Pair) -> None:
    state = pair.n1.paths.state
    subprocess.run(["mount", "--bind", "-o", "ro", state, state], check=True, timeout=60)
    try:
        assert pair.state(pair.n1).problem == f"{state} is read-only"
    finally:
        subprocess.run(["umount", "--lazy", state], check=True, timeout=60)
    pair.wait_until_able(pair.n1)


def test_a_full_disk_is_reported_and_the_spare_starts_once_there_is_room(pair: Pair) -> None:
    n1, folder = pair.n1, pair.n1.paths.own("")
    n1.launcher.kill()
    kept = shutil.copytree(folder, folder.with_name("kept"), ignore=lambda *_: ["wake"])
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=300m", "x", folder], check=True, timeout=60)
    try:
        shutil.copytree(kept, folder, dirs_exist_ok=True)
        n1.launcher.start()
        pair.rehearse(n1)
        pair.wait_until_able(n1)
        room = shutil.disk_usage(folder).free
        with (folder / "filler").open("wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, room)
        assert "too little free space" in pair.state(n1).problem

        n1.call("write_many", "large/", 5, MB)
        written = n1.call("read", "large/")
        pair.n2.power_off()
        starts = n1.launcher.starts
        n1.call("take", pair.member)  # as if the disk had filled up after the decision
        until(
            lambda: n1.launcher.starts > starts + 1 or n1.call("try_write", "full", 1.0),
            "the spare has failed twice, or works",
        )
        state = pair.state(n1)  # etcd 3.5 may still have room inside its files
        assert state.awake or "too little free space" in state.problem
        (folder / "filler").unlink()
        n1.call("write", "again")
        come_back(pair, n1)
        assert_has(pair.n2.call("read", "large/"), written)
        pair.wait_until_able(n1)
    finally:
        n1.launcher.kill()
        subprocess.run(["umount", "--lazy", folder], check=True, timeout=60)


def test_a_lone_holder_goes_on_after_its_certificate_is_renewed(pair: Pair) -> None:
    n1 = pair.n1
    fail_over(pair, n1, "first")
    n1.renew_certificate()
    new = n1.layout.certificate("server").read_text()
    until(lambda: spare.read_text(n1.paths.own("pinned.crt")) == new, "the new one is pinned")
    n1.member.kill()  # no connection from before the renewal is left
    n1.member.start()
    written = {"renewed": n1.call("write", "renewed")}
    come_back(pair, n1)
    assert_has(pair.n2.call("read", "renewed"), written)


def compare_once(pair: Pair, server: Server) -> object:
    peer = [pair.other(server).address]
    until(lambda: server.call("spare.ask", peer, 5.0) is Member.ANSWERS, "the peer answers")
    return server.call("spare.compare", peer)


def test_compare_tells_a_lagging_member_from_a_wrongly_woken_spare(pair: Pair) -> None:
    n1, n2 = pair.servers
    n2.call("start_writers", "busy/", 3)  # one member is always a little behind
    until(lambda: n2.call("count_acknowledged"), "it writes")
    assert {pair.compare(each) for each in pair.servers * 5} == {Histories.SAME}
    n2.call("stop_writers")

    for server in pair.servers:
        server.block_peer_port()
    n2.call("take_and_write", pair.member)
    n2.call("write_many", "ahead/", 20)
    assert n1.call("revision") < n2.call("revision")
    for server in pair.servers:  # no verdict until it has caught up
        assert compare_once(pair, server) is Histories.UNKNOWN

    n1.call("take_and_write", pair.member, "wrongly")
    assert [pair.compare(each) for each in pair.servers] == [Histories.DIFFERENT] * 2


def upgrade(pair: Pair, server: Server, release: Release) -> None:
    version = server.paths.own("version").read_text()
    server.install(release)
    server.member.kill()
    server.member.start()
    until(lambda: server.paths.own("version").read_text() != version, "the launcher notices")
    server.call("write", "upgraded")
    assert not pair.state(server).ready


def test_a_pair_fails_over_during_an_upgrade_and_ends_on_the_new_version(tmp_path: Path) -> None:
    for release in RELEASES:
        release.require()
    old, new = sorted(RELEASES, key=lambda each: launcher.version([each.etcd]))
    with running_pair(tmp_path, old) as pair:
        upgrade(pair, pair.n1, new)
        pair.rehearse(pair.n1)
        assert {cut_once(pair, 1, number).victim for number in (1, 2, 3)} == {"n1", "n2"}
        assert pair.n1.call("cluster_line") == launcher.version([old.etcd])[:2]
        upgrade(pair, pair.n2, new)
        until(lambda: not pair.state(pair.n1).ready, "n1 sees that the version waits for the spare")
        pair.rehearse(pair.n2)
        for server in pair.servers:
            assert server.call("cluster_line") == launcher.version([new.etcd])[:2]
            until(lambda: pair.state(server).ready, "no more rehearsal is due")  # noqa: B023
        assert {cut_once(pair, 1, number).victim for number in (1, 2, 3)} == {"n1", "n2"}


def test_what_the_members_log_about_the_sleeping_spare(pair: Pair) -> None:
    """etcd has no setting for these warnings alone. The limit catches a release that adds more."""
    time.sleep(6)
    before, began = [each.member.log.stat().st_size for each in pair.servers], time.monotonic()
    time.sleep(20)
    per_hour = 3600 / (time.monotonic() - began)
    for server, offset in zip(pair.servers, before, strict=True):
        lines = server.member.log.read_bytes()[offset:].decode().splitlines()
        about = [line for line in lines if pair.member in line]
        count, size = len(about) * per_hour, sum(map(len, about)) * per_hour
        kinds = collections.Counter(json.loads(line)["msg"] for line in about)
        print(f"leader={server.leads()}: {count:.0f} lines, {size / MB:.2f} MB an hour: {kinds}")
        assert 0 < count < 5000
