"""Real pulse processes on loopback addresses: what they see of each other and of themselves."""

import asyncio
import contextlib
import os
import secrets
import signal
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from reconciler.adapters.peers.configuration import (
    kill_address,
    kill_cgroup,
    kill_process,
)
from reconciler.adapters.peers.view import parse_view
from reconciler.decide.hearing import PeersView
from tests.support.resources.places import Recorder
from tests.system.integration.pulse_setup import KEY, PATIENCE_S, Cluster, until

pytestmark = pytest.mark.integration


@pytest.fixture
async def cluster(tmp_path: Path) -> AsyncIterator[Cluster]:
    made = Cluster(tmp_path, 3)
    yield made
    await made.close()


async def test_a_killed_server_is_silent_to_all_others(cluster: Cluster) -> None:
    await cluster.start_all()
    await cluster.leave("n3")
    os.kill(cluster.pid("n3"), signal.SIGKILL)
    await until(lambda: cluster.silent("n1") == cluster.silent("n2") == {"n3"}, "n3 silent")
    await until(
        lambda: cluster.peers["n1"].view().peers["n2"].sees_silent == {"n3"},
        "n2's heartbeats tell n1 that n3 is silent",
    )
    missed = cluster.peers["n1"].view().peers["n3"].paths
    assert set(missed) == {"private", "public"}
    assert all(path.missed >= 4 for path in missed.values())


async def test_a_paused_observer_blames_nobody_when_it_comes_back(cluster: Cluster) -> None:
    await cluster.start_all()
    blamed: list[PeersView] = []
    paused = cluster.peers["n3"]

    async def watch() -> None:
        while True:
            await paused.changed()
            view = paused.view()
            if any(peer.silent or peer.suspect for peer in view.peers.values()):
                blamed.append(view)

    watcher = asyncio.create_task(watch())
    pauses = paused.status().pauses
    os.kill(cluster.pid("n3"), signal.SIGSTOP)
    await until(lambda: "n3" in cluster.silent("n1"), "n3 silent while stopped")
    os.kill(cluster.pid("n3"), signal.SIGCONT)
    await until(lambda: paused.status().pauses > pauses, "the pause is noticed")
    await until(lambda: not paused.status().paused and cluster.hears_all("n3"), "n3 judges again")
    await until(lambda: cluster.hears_all("n1"), "n1 hears n3 again")
    watcher.cancel()
    assert not blamed


async def test_the_end_of_a_silence_is_told(cluster: Cluster) -> None:
    """Clients may have been cut off as well: addresses are announced again then."""
    await cluster.start_all()
    heard = asyncio.Event()
    cluster.peers["n1"]._heard_again = heard.set
    os.kill(cluster.pid("n3"), signal.SIGSTOP)
    await until(lambda: "n3" in cluster.silent("n1"), "n3 silent while stopped")
    assert not heard.is_set()
    os.kill(cluster.pid("n3"), signal.SIGCONT)
    async with asyncio.timeout(PATIENCE_S):
        await heard.wait()


async def test_the_pulse_outlives_its_agent_and_says_so(cluster: Cluster) -> None:
    await cluster.start("n1")
    await cluster.start("n2", cluster.configuration("n2", dead_man=0.5))
    n1 = cluster.peers["n1"]
    cluster.peers["n2"].report(store="quorum", proven_at=None)
    await until(lambda: n1.view().peers["n2"].agent_alive is True, "n2's agent is alive")
    assert n1.view().peers["n2"].store == "quorum"
    pid = cluster.pid("n2")
    await cluster.leave("n2")
    await until(lambda: n1.view().peers["n2"].agent_alive is False, "n2's agent is gone")
    assert not n1.view().peers["n2"].silent
    again = await cluster.start("n2", cluster.configuration("n2", dead_man=0.5))
    again.report(store="quorum", proven_at=None)
    await until(lambda: n1.view().peers["n2"].agent_alive is True, "a new agent took over")
    assert cluster.pid("n2") == pid
    assert again.status().pauses == 0


async def test_a_killed_pulse_is_replaced_and_heard_again(cluster: Cluster) -> None:
    await cluster.start_all()
    before = cluster.pid("n2")
    os.kill(before, signal.SIGKILL)
    await until(lambda: cluster.pid("n2") != before, "a new pulse")
    await until(lambda: cluster.hears_all("n2") and cluster.hears_all("n1"), "all heard again")


async def test_a_pulse_too_old_for_a_pair_is_replaced_while_the_store_answers(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    await cluster.start_all()
    old = {cluster.pid(name) for name in cluster.names}

    def as_if_old(message: dict[str, Any], **options: bool) -> PeersView:
        return parse_view({**message, "carries_pair": False}, **options)

    def has_new_pulse(name: str, store: str) -> bool:
        cluster.peers[name].report(store=store, proven_at=time.monotonic())
        return cluster.pid(name) not in old

    monkeypatch.setattr("reconciler.adapters.peers.pulse_peers.parse_view", as_if_old)
    for name in ("n2", "n3"):
        cluster.peers[name].tell_pair("word", keeps=False)

    def only_n2_is_new() -> bool:
        assert not has_new_pulse("n1", "quorum"), "it is in no pair"
        assert not has_new_pulse("n3", "no-quorum"), "only its heartbeats show that it is alive"
        return has_new_pulse("n2", "quorum") and cluster.hears_all("n2")

    await until(only_n2_is_new, "a new pulse")


async def test_a_hung_pulse_is_reported_and_replaced(cluster: Cluster) -> None:
    await cluster.start_all()
    before = cluster.pid("n2")
    os.kill(before, signal.SIGSTOP)
    await until(lambda: not cluster.peers["n2"].view().pulse_alive, "the pulse counts as dead")
    await until(lambda: cluster.pid("n2") != before, "a new pulse")
    await until(lambda: cluster.hears_all("n2"), "all heard again")


async def test_keys_rotate_on_a_running_cluster_without_a_gap(cluster: Cluster) -> None:
    await cluster.start_all()
    suspected: set[str] = set()
    new = secrets.token_hex(32)
    for keys in ((new, KEY), (new,)):
        for name in cluster.names:
            cluster.peers[name].configure(cluster.configuration(name, keys))
            await cluster.peers[name].ready(PATIENCE_S)
            since = time.monotonic()
            await until(
                lambda since=since: all(  # type: ignore[misc]
                    (peer.heard_at or 0) > since
                    for peers in cluster.peers.values()
                    for peer in peers.view().peers.values()
                ),
                f"{name} and the others hear each other with {len(keys)} keys",
            )
            suspected |= {n for p in cluster.peers for n in cluster.silent(p)}
    assert not suspected
    logs = "".join((cluster.folder / f"{name}.log").read_text() for name in cluster.names)
    assert KEY not in logs
    assert new not in logs


async def test_a_second_pulse_on_the_same_socket_leaves(cluster: Cluster) -> None:
    await cluster.start("n1")
    done = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "reconciler.pulse", "--socket", str(cluster.folder / "n1.sock")
    )
    assert await asyncio.wait_for(done.wait(), PATIENCE_S) == 3


def start_time(pid: int) -> int:
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[19])


def start(*argv: str) -> "subprocess.Popen[bytes]":
    return subprocess.Popen(argv, start_new_session=True)


@contextlib.contextmanager
def address_on_lo(address: str) -> Iterator[None]:
    subprocess.run(["ip", "address", "add", address, "dev", "lo"], check=True, timeout=10)
    try:
        yield
    finally:
        subprocess.run(
            ["ip", "address", "del", address, "dev", "lo"],
            check=False,
            timeout=10,
            capture_output=True,
        )


def has_address(address: str) -> bool:
    shown = subprocess.run(
        ["ip", "-o", "address", "show", "dev", "lo"],
        check=True,
        capture_output=True,
        text=True,
        timeout=10,
    )
    return f" {address} " in shown.stdout


@contextlib.contextmanager
def cgroup() -> Iterator[Path]:
    mounts = [line.split() for line in Path("/proc/mounts").read_text().splitlines()]
    root = next((Path(m[1]) for m in mounts if m[2] == "cgroup2"), None)
    if root is None:
        pytest.skip("no cgroup2 hierarchy is mounted")
    folder = root / f"pulse-test-{secrets.token_hex(4)}"
    folder.mkdir()
    try:
        yield folder
    finally:
        folder.rmdir()


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root: addresses and cgroups")
async def test_an_isolated_unproven_server_ends_what_it_runs(cluster: Cluster) -> None:
    address = f"127.77.{cluster.slot}.99/32"
    with address_on_lo(address), cgroup() as folder:
        family = start("sh", "-c", "sleep 1000 & sleep 1000")
        grouped = start("sleep", "1000")
        (folder / "cgroup.procs").write_text(str(grouped.pid))
        n1 = await cluster.start("n1", cluster.configuration("n1", dead_man=0.5))
        n1.report(store="unknown", proven_at=time.monotonic())
        n1.register(
            [
                kill_cgroup(str(folder)),
                kill_process(family.pid, start_time(family.pid)),
                kill_process(os.getpid(), 1),  # somebody else by now: must survive
                kill_address(address, "lo"),
            ]
        )
        await until(lambda: n1.status().dead_man_fired > 0, "the dead-man fires")
        assert family.wait(timeout=PATIENCE_S) == -signal.SIGKILL
        assert grouped.wait(timeout=PATIENCE_S) == -signal.SIGKILL
        assert not has_address(address)
        assert all(not error for _, error in n1.status().dead_man_outcomes)


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root: addresses and cgroups")
async def test_what_runs_alone_stands_still_over_the_life_of_a_pulse_until_it_is_confirmed(
    cluster: Cluster,
) -> None:
    address = f"127.77.{cluster.slot}.99/32"
    with address_on_lo(address), cgroup() as folder, start("sleep", "1000") as service:
        (folder / "cgroup.procs").write_text(str(service.pid))
        entries = [kill_cgroup(str(folder)), kill_address(address, "lo")]
        n1 = await cluster.start(
            "n1", replace(cluster.configuration("n1", dead_man=60.0), confirm_within=0.3)
        )
        n1.report(store="quorum", proven_at=time.monotonic())
        n1.register([{**entry, "group": "web", "freeze": True} for entry in entries])
        await until(lambda: n1.view().frozen == {"web"}, "it stands still: n1 is alone")
        events = folder / "cgroup.events"
        await until(lambda: "frozen 1" in events.read_text(), "the kernel has frozen it")
        assert not has_address(address)
        killed = cluster.pid("n1")
        os.kill(killed, signal.SIGKILL)
        await until(lambda: cluster.pid("n1") != killed and n1.view().asks, "a new pulse asks")
        assert n1.view().frozen == {"web"}
        assert "frozen 1" in events.read_text()
        n1.confirm(["web"], time.monotonic())
        await until(lambda: "web" in n1.view().thawed_at, "it goes on")
        await until(lambda: "frozen 0" in events.read_text(), "the kernel lets it")
        assert has_address(address)
        assert service.poll() is None
        service.kill()


async def test_only_a_daemon_that_runs_confirms_the_kill_list(cluster: Cluster) -> None:
    n1 = await cluster.start("n1", cluster.configuration("n1", dead_man=60.0))
    n1.register([])
    await until(n1.is_registered, "the first list is confirmed")
    os.kill(cluster.pid("n1"), signal.SIGSTOP)
    n1.register([kill_process(os.getpid(), 1)])
    await asyncio.sleep(0.2)
    assert not n1.is_registered()
    await until(n1.is_registered, "the daemon's successor confirms it")


async def test_a_server_that_hears_the_majority_keeps_all_when_the_store_is_gone(
    cluster: Cluster,
) -> None:
    with start("sleep", "1000") as workload:
        for name in ("n1", "n2"):
            peers = await cluster.start(name, cluster.configuration(name, dead_man=0.3))
            peers.report(store="no-quorum", proven_at=None)
        n1 = cluster.peers["n1"]
        n1.register([kill_process(workload.pid, start_time(workload.pid))])
        await until(lambda: (n1.status().proof_age or 0) > 2, "the proof is far too old")
        assert n1.status().isolated_for is None
        assert n1.status().dead_man_fired == 0
        assert workload.poll() is None
        workload.kill()


async def test_the_same_configuration_again_disturbs_nobody(cluster: Cluster) -> None:
    """As after each apply: nothing starts while the pulse is not known to be configured."""
    await cluster.start_all()
    peers = cluster.peers["n1"]
    peers.configure(cluster.configuration("n1"))
    assert peers.view().pulse_alive
    peers.configure(cluster.configuration("n1", ("cc" * 32,)))
    assert not peers.view().pulse_alive, "another one has to be confirmed"
    peers._events = Recorder()
    peers._notice()
    assert peers._events.events == [], "which is no incident"
