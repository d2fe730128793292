"""The rolling step on real etcd members that were set up as 0.1.0 and 0.2.0 did it."""

import asyncio
import json
import os
import socket
import ssl
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from clusterctl.bootstrap import certificates, etcd_member, first_server, launcher, member_restart
from clusterctl.bootstrap.member_restart import roll
from clusterctl.host.facts import Facts
from clusterctl.host.layout import BootstrapError, Layout
from reconciler.adapters.etcd import EtcdStore, handshake
from reconciler.adapters.etcd.admin import EtcdAdmin, EtcdMember
from reconciler.adapters.etcd.member_files import member_facts
from reconciler.decide.keys import Keys
from reconciler.decide.records import FenceIntent
from reconciler.ports.store import Put, Transaction, Unavailable
from tests.support.lab.etcd_cluster import RELEASES
from tests.support.ports import free_ports

pytestmark = [pytest.mark.integration, pytest.mark.long, pytest.mark.timeout(300)]
NAMES = ("n1", "n2", "n3")


@dataclass
class Site:
    """Three servers on loopback, with a supervisor that starts each member again.

    Every member also listens on 127.0.0.1, so each has ports of its own.
    """

    root: Path
    facts: dict[str, Facts] = field(default_factory=dict)
    processes: dict[str, subprocess.Popen[bytes]] = field(default_factory=dict)
    stopped: set[str] = field(default_factory=set)
    most_down: int = 0

    def layout(self, name: str) -> Layout:
        return Layout(self.root / name)

    def admin(self) -> EtcdAdmin:
        return first_server.open_admin(self.layout("n1"), self.endpoints())

    def endpoints(self) -> tuple[str, ...]:
        return tuple(etcd_member.client_url(addresses(n)[0], self.facts[n]) for n in NAMES)

    def start_missing(self) -> None:
        for name in sorted({*NAMES} - self.stopped):
            if name not in self.processes or self.processes[name].poll() is not None:
                argv = ["etcd", "--config-file", str(self.layout(name).etcd_config)]
                argv = [sys.executable, "-m", launcher.MODULE, *argv]
                with (self.root / f"{name}.log").open("ab") as log:
                    self.processes[name] = subprocess.Popen(argv, stdout=log, stderr=log)

    async def supervise(self) -> None:
        while True:
            self.start_missing()
            due = sum(member_restart.is_requested(self.layout(name)) for name in NAMES)
            self.most_down = max(self.most_down, due)
            await asyncio.sleep(0.05)

    def stop(self, name: str) -> None:
        self.stopped.add(name)
        self.processes[name].kill()
        self.processes[name].wait()

    def pids(self) -> dict[str, int]:
        return {name: process.pid for name, process in self.processes.items()}

    def peer_port_accepts(self, name: str, user: str) -> bool:
        layout = self.layout(name)
        context = ssl.create_default_context(cafile=layout.certificate("ca"))
        context.load_cert_chain(layout.certificate(user), layout.key(user))
        address = addresses(name)[0]
        with (
            socket.create_connection((address, self.facts[name].peer_port), 10) as plain,
            suppress(ssl.SSLError, ConnectionError),
            context.wrap_socket(plain, server_hostname=address) as secure,
        ):
            secure.sendall(b"GET /version HTTP/1.0\r\n\r\n")
            return b" 200 " in secure.recv(100)
        return False


def addresses(name: str) -> tuple[str, str]:
    return f"127.0.1.{name[1]}", f"127.0.2.{name[1]}"


def write_as_released(site: Site, name: str, authority: certificates.Authority) -> None:
    layout, facts = site.layout(name), site.facts[name]
    layout.prepare()
    layout.certificate("ca").write_bytes(authority.pem)
    layout.cluster_facts.write_text(facts.to_text())
    first_server.write_certificates(layout, authority, first_server.Identity(name, addresses(name)))
    first_server.write_access(layout, "demo", name, site.endpoints())
    peers = {n: etcd_member.peer_url(addresses(n)[0], site.facts[n]) for n in NAMES}
    config = json.loads(etcd_member.member_config(layout, facts, name, addresses(name), peers))
    config["initial-cluster-state"], config["listen-peer-urls"] = "new", peers[name]
    config["advertise-client-urls"] = etcd_member.client_url(addresses(name)[0], facts)
    config["peer-transport-security"].pop("allowed-hostname", None)
    del config["snapshot-count"]
    layout.etcd_config.write_text(json.dumps(config))


@pytest.fixture(params=RELEASES, ids=str)
async def site(
    request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Site]:
    request.param.require()
    monkeypatch.setenv("PATH", str(Path(request.param.etcd).parent), prepend=os.pathsep)
    site, ports = Site(tmp_path), free_ports(6)
    for name in NAMES:
        site.facts[name] = Facts(
            cluster="demo",
            networks={"private": "127.0.1.0/24", "public": "127.0.2.0/24"},
            etcd_heartbeat_ms=100,
            etcd_election_ms=1000,
            client_port=ports.pop(),
            peer_port=ports.pop(),
        )
    authority = certificates.make_authority("demo")
    for name in NAMES:
        write_as_released(site, name, authority)
    supervisor, admin = asyncio.create_task(site.supervise()), site.admin()
    try:
        await admin.wait_until_answers(60)
        while not all(member.client_urls for member in await admin.members()):  # noqa: ASYNC110
            await asyncio.sleep(0.1)
        yield site
    finally:
        supervisor.cancel()
        await admin.close()
        for name in site.processes:
            site.stop(name)


async def members(site: Site) -> tuple[EtcdMember, ...]:
    admin = site.admin()
    try:
        return await admin.members()
    finally:
        await admin.close()


async def test_members_are_updated_one_at_a_time_and_only_once(site: Site) -> None:
    assert site.peer_port_accepts("n1", "agent")
    outcomes = await asyncio.gather(*(roll(site.layout(name)) for name in NAMES))
    assert [outcome.state for outcome in outcomes] == ["restarted"] * 3, outcomes
    assert site.most_down == 1
    pids = site.pids()
    for name in NAMES:
        assert (await roll(site.layout(name))).state == "unchanged"
        accepted = [u for u in ("server", "agent", "admin") if site.peer_port_accepts(name, u)]
        assert accepted == ["server"]
        facts = member_facts(site.layout(name).configuration)
        assert facts is not None
        assert (facts.members_only, facts.bounds_memory, facts.restart_due) == (True, True, False)
    assert site.pids() == pids
    assert [len(member.peer_urls) for member in await members(site)] == [2, 2, 2]

    assert (await roll(site.layout("n2"), force=True)).state == "restarted"
    assert [name for name in NAMES if site.pids()[name] != pids[name]] == ["n2"]


async def test_an_etcd_that_ignores_the_restriction_is_noticed(site: Site) -> None:
    layout = site.layout("n1")

    async def ignores() -> bool | None:
        found = await handshake.tested(member_facts(layout.configuration), layout.pki)
        assert found is not None
        assert found.members_only
        return found.ignores_members_only

    before = layout.etcd_config.read_text()
    wanted = etcd_member.updated(json.loads(before), site.facts["n1"])
    layout.etcd_config.write_text(json.dumps(wanted))  # which the running member does not know
    assert await ignores() is True
    layout.etcd_config.write_text(before)
    assert (await roll(layout)).state == "restarted"
    assert await ignores() is False
    site.stop("n1")
    assert await ignores() is None


async def test_a_ca_that_arrives_during_the_restart_needs_another(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    layout, restart = site.layout("n1"), member_restart._Step._restart

    async def restart_before_upkeep(step: member_restart._Step) -> bool:
        is_back, ca = await restart(step), layout.certificate("ca")
        ca.write_bytes(ca.read_bytes() + certificates.make_authority("demo", "next").pem)
        member_restart.request(layout)
        return is_back

    monkeypatch.setattr(member_restart._Step, "_restart", restart_before_upkeep)
    assert (await roll(layout)).state == "restarted"
    assert member_restart.is_requested(layout)


async def test_a_member_that_misses_one_request_postpones_nothing(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    ask, first = EtcdStore.voters_following, [{"n1": True, "n2": False, "n3": True}]

    async def in_backoff_at_first(store: EtcdStore, *, timeout_s: float) -> dict[str, bool]:
        return first.pop() if first else await ask(store, timeout_s=timeout_s)

    monkeypatch.setattr(EtcdStore, "voters_following", in_backoff_at_first)
    assert (await roll(site.layout("n1"))).state == "restarted"


async def test_a_member_that_the_quorum_needs_is_left_alone(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(member_restart, "SETTLE_S", 0.5)
    site.stop("n3")
    layout = site.layout("n1")
    before = site.pids(), layout.etcd_config.read_text()
    outcome = await until_the_store_answers(layout)
    assert outcome.state == "postponed"
    assert "n3 does not answer" in outcome.detail
    assert (site.pids(), layout.etcd_config.read_text()) == before


async def test_no_restart_during_a_fence_or_of_a_foreign_configuration(site: Site) -> None:
    layout, pids = site.layout("n1"), site.pids()
    store = first_server.open_store(layout, "demo", site.endpoints())
    intent = FenceIntent(
        victim="n3",
        covers=(),
        executor="n2",
        executor_incarnation="i",
        level=0,
        attempt=1,
        valid_for_s=60.0,
        requested_by="n2",
        reason="silent",
    )
    try:
        await store.commit(Transaction((), (Put(Keys("demo").fence_slot, intent.to_bytes()),)))
    finally:
        await store.close()
    assert await roll(layout) == member_restart.Outcome("postponed", "a server is being fenced")
    layout.etcd_config.write_text("name: n1")
    assert "not the JSON" in (await roll(layout)).detail
    assert site.pids() == pids


async def until_the_store_answers(layout: Layout) -> member_restart.Outcome:
    while True:
        with suppress(Unavailable):  # the stopped member may have been the leader
            return await roll(layout, allow_outage=True)


async def test_a_configuration_that_does_not_start_is_undone(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    layout = site.layout("n1")
    before = layout.etcd_config.read_text()
    monkeypatch.setattr(member_restart, "BACK_S", 5.0)
    with (
        socket.create_server((addresses("n1")[1], site.facts["n1"].peer_port)),
        pytest.raises(BootstrapError, match="former configuration"),
    ):
        await roll(layout)
    assert layout.etcd_config.read_text() == before
    monkeypatch.setattr(member_restart, "BACK_S", 60.0)
    assert (await roll(layout)).state == "restarted"
