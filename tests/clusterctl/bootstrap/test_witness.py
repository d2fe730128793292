"""Joining as a witness: its admission, its spec, and its place on a shared machine."""

import asyncio
import json
import socket
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from clusterctl.bootstrap import (
    first_server,
    joining,
    leaving,
    recovery,
    restoring,
    witness_machine,
)
from clusterctl.bootstrap.store_lead import better_leader_by_records
from clusterctl.bootstrap.witness_spec import WitnessSpecs
from clusterctl.client.connection import Connection, discover_types
from clusterctl.client.failure import Failure
from clusterctl.client.settings import Settings
from clusterctl.host.facts import read_facts
from clusterctl.host.layout import BootstrapError, Layout
from clusterctl.planning.apply import apply_plan
from clusterctl.planning.plan import Request, make_plan
from clusterctl.views.cluster_state import parse_kinds
from clusterctl.views.stored import StoredRecords
from reconciler.adapters.clock import MonotonicClock
from reconciler.adapters.peers.configuration import heartbeat_paths
from reconciler.config import load_config
from reconciler.decide.records import Ownership, ServerStatus, Session
from reconciler.decide.records.maintenance import FEATURE
from reconciler.ports.store import Delete, Put, Transaction
from specs.loading.load import load
from specs.loading.sources import Source
from specs.server import Server
from tests.support.cli import fixtures
from tests.support.cli.fixtures import FakeCluster
from tests.support.lab.bootstrap_enrolment_setup import FACTS, KEYS, Cluster, Joiner

cluster = fixtures.cluster
HERE = "127.0.0.1"
SPECS = b"""\
apiVersion: clusterctl/v1
kind: Cluster
metadata: {name: demo}
spec:
  networks:
    - {name: clients, cidr: 127.1.0.0/16, heartbeat: true}
    - {name: store, cidr: 127.0.0.0/16, heartbeat: true}
---
apiVersion: clusterctl/v1
kind: Server
metadata: {name: n1}
spec:
  addresses: {store: 127.0.0.1, clients: 127.1.0.1}
"""
WITNESS = """\
apiVersion: clusterctl/v1
kind: Server
metadata: {name: w}
spec: {witness: true, addresses: {private: 192.0.2.7}, heartbeatPort: 7410}
"""


def connect(first: Cluster) -> Connection:
    return Connection(first.store, KEYS, Settings("demo", (), None, 5.0), MonotonicClock())


@pytest.fixture
async def first() -> Cluster:
    made, types = Cluster(), discover_types()
    plan = await make_plan(connect(made), Request(load([Source("specs", SPECS)], types)), types)
    await apply_plan(connect(made), plan, author="test")
    return made


async def servers(first: Cluster) -> dict[str, Server]:
    stored = await connect(first).repository.read()
    return dict(parse_kinds(stored, ("Server",), discover_types()).servers)


def witness(name: str = "w", address: str = "127.9.0.7") -> Joiner:
    joiner = Joiner(name, (address,))
    del joiner.keys["admin"]
    return joiner


async def ask(first: Cluster, joiner: Joiner, port: int = 7410) -> dict[str, Any]:
    return await first.enrolment.answer(joiner.ask(await first.token(), witness_port=port))


async def test_it_gets_a_vote_and_a_spec_but_no_key_of_the_cluster(first: Cluster) -> None:
    joiner = witness()
    for _ in range(2):
        answer = await ask(first, joiner)
        assert (sorted(answer["certificates"]), answer["ca_keys"]) == (["agent", "server"], [])
        assert [each.peer_urls for each in first.admin.known[1:]] == [("https://127.9.0.7:7411",)]
        assert (await connect(first).repository.read()).revision == 2
    spec = (await servers(first))["w"].spec
    assert (spec.witness, spec.addresses, spec.heartbeat_port) == (
        True,
        {"store": "127.9.0.7"},
        7410,
    )


@pytest.mark.parametrize(
    ("joiner", "message"),
    [
        (Joiner("w", ("127.9.0.7",)), "no administrator's certificate"),
        (witness("n1"), "n1 is a store member with another address"),
        (witness(address="far"), "is not an IP address"),
        (witness(address="::1"), "needs an IPv4 address"),
        (witness(address="127.1.0.1"), "is already used by server 'n1'"),
    ],
)
async def test_a_refusal_changes_nothing(first: Cluster, joiner: Joiner, message: str) -> None:
    assert message in (await ask(first, joiner))["error"]
    assert (len(first.admin.known), list(await servers(first))) == (1, ["n1"])
    assert await first.store.get(KEYS.token(f"server-{joiner.server}")) is None


@pytest.mark.parametrize("address", ["127.0.0.1", "0.0.0.0", "224.0.0.1"])
async def test_it_needs_an_address_that_the_servers_can_reach(first: Cluster, address: str) -> None:
    facts = FACTS.model_copy(update={"networks": {"store": "10.77.1.0/24"}})
    with pytest.raises(BootstrapError, match="cannot reach"):
        await WitnessSpecs(first.store, facts).check("w", address, 7410)


async def test_it_is_refused_before_the_first_specs() -> None:
    assert "only after the Cluster" in (await ask(Cluster(), witness()))["error"]


async def test_it_is_refused_beside_an_agent_that_cannot_read_its_spec(first: Cluster) -> None:
    old = Session(server="n1", boot_id="b", incarnation="i", lease=1)
    await first.store.commit(Transaction((), (Put(KEYS.session("n1"), old.to_bytes()),)))
    assert "the agent of n1 is too old for field" in (await ask(first, witness()))["error"]
    assert len(first.admin.known) == 1


async def test_it_cannot_come_back_with_another_port(first: Cluster) -> None:
    joiner = witness()
    await ask(first, joiner)
    assert "heartbeatPort 7420" in (await ask(first, joiner, 7420))["error"]


async def test_its_files_and_ports_are_its_own(
    first: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def service(_: object, __: object, request: dict[str, Any]) -> dict[str, Any]:
        return await first.enrolment.answer(request)

    monkeypatch.setattr(joining, "_ask_any", service)
    layout = Layout(tmp_path, "demo")
    await joining.join(layout, await first.token(), "w", ["127.9.0.7"])
    port, config = (await servers(first))["w"].spec.heartbeat_port, load_config(layout.agent_config)
    assert port is not None
    assert read_facts(layout.cluster_facts).ports == (port, port + 1)
    assert config.endpoints[0] == f"https://127.9.0.7:{port}"
    paths = [value for value in dict(config).values() if isinstance(value, Path)]
    assert all("/clusterctl-witness/demo" in str(path) for path in paths)
    assert {path.stem for path in layout.pki.glob("*.key")} == {"agent", "server"}
    assert not Layout(tmp_path).configuration.exists()


async def test_it_can_leave_even_if_its_member_never_started(first: Cluster) -> None:
    admin: Any = first.admin
    admin.remove_user = lambda user: asyncio.sleep(0, first.admin.users.pop(user))
    await ask(first, witness())
    session = Session(server="w", boot_id="b", incarnation="i", lease=1)
    await first.store.commit(Transaction((), (Put(KEYS.session("w"), session.to_bytes()),)))
    with pytest.raises(Failure) as refusal:
        await leaving.leave(connect(first), admin, discover_types(), "w", print)
    assert "clusterctl-witness-agent@demo" in str(refusal.value.next_command)
    await first.store.commit(Transaction((), (Delete(KEYS.session("w")),)))
    await leaving.leave(connect(first), admin, discover_types(), "w", print)
    assert ([each.name for each in admin.known], list(await servers(first))) == (["n1"], ["n1"])


def test_status_names_it(cluster: FakeCluster) -> None:
    status = ServerStatus(server="n3", boot_id="boot-n3", incarnation="i3", witness=True)
    cluster.online().put(KEYS.server_status("n3"), status)
    (row,) = (line for line in cluster.run("status").out.splitlines() if line.startswith("n3"))
    assert "witness" in row


def joined(root: Path, name: str = "") -> Layout:
    layout = Layout(root, name)
    layout.prepare()
    layout.agent_config.touch()
    return layout


def test_ten_clusters_get_their_own_ports_and_keep_them(tmp_path: Path) -> None:
    layouts = [joined(tmp_path, f"c{number}") for number in range(10)]
    ports = [witness_machine.reserve_port(each, HERE, None) for each in layouts]
    assert len({port + step for port in ports for step in (0, 1)}) == 20
    assert [witness_machine.reserve_port(each, HERE, None) for each in layouts] == ports
    with pytest.raises(BootstrapError, match="belongs to the witness of c0"):
        witness_machine.reserve_port(joined(tmp_path, "more"), HERE, ports[0] - 1)
    with pytest.raises(BootstrapError, match="leave the cluster and join again"):
        witness_machine.reserve_port(layouts[0], HERE, 7600)


def test_a_port_in_use_is_refused(tmp_path: Path) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as user:
        user.bind((HERE, 0))
        with pytest.raises(BootstrapError, match="is in use; choose another --port"):
            witness_machine.reserve_port(joined(tmp_path, "a"), HERE, user.getsockname()[1])


def test_a_machine_is_a_server_or_a_witness(tmp_path: Path) -> None:
    joined(tmp_path / "1", "a")
    witness_machine.refuse_mixed_use(Layout(tmp_path / "1", "b"))
    with pytest.raises(BootstrapError, match="is a witness of a"):
        witness_machine.refuse_mixed_use(Layout(tmp_path / "1"))
    joined(tmp_path / "2")
    with pytest.raises(BootstrapError, match="cannot be a witness too"):
        witness_machine.refuse_mixed_use(Layout(tmp_path / "2", "a"))


def test_no_backup_is_restored_on_its_machine(tmp_path: Path) -> None:
    joined(tmp_path, "a")
    with pytest.raises(BootstrapError, match="is a witness of a"):
        restoring.plan(Layout(tmp_path), Mock(), "n1", [HERE])
    assert not Layout(tmp_path).configuration.exists()


def test_commands_find_the_only_witness_or_ask_for_its_name(tmp_path: Path) -> None:
    machine = Layout(tmp_path)
    assert machine.of_cluster("a") == machine
    one = joined(tmp_path, "a")
    assert machine.of_cluster(None) == one
    other = joined(tmp_path, "b")
    assert machine.of_cluster("b") == other
    with pytest.raises(BootstrapError, match="witness of a, b: name one of them with --cluster"):
        machine.of_cluster(None)


async def test_a_recovery_looks_for_it_at_its_own_port(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    layout, asked = joined(tmp_path), []
    layout.cluster_facts.write_text(FACTS.to_text())
    endpoints = ("https://127.0.0.1:2379", "https://127.9.0.7:7410")
    first_server.write_access(layout, "demo", "n1", endpoints)

    async def answers(endpoint: str) -> bool:
        asked.append(endpoint)
        return False

    monkeypatch.setattr(recovery, "machine_answers", answers)
    await recovery._ask(layout, KEYS, {"127.9.0.7", "127.0.0.2"})
    assert asked == ["https://127.0.0.2:2379", "https://127.9.0.7:7410"]


def test_its_units_are_packaged() -> None:
    folder = Path(__file__).parents[3] / "packaging/systemd"
    for unit in witness_machine.units_of(Layout(witness_of="demo")):
        assert "clusterctl-witness/%i" in (folder / unit.replace("@demo", "@")).read_text()


def test_heartbeats_go_to_its_port() -> None:
    addresses = {"n1": {"a": "10.0.0.1", "b": "10.0.1.1"}, "w": {"a": "192.0.2.7"}}
    there = heartbeat_paths("w", "ab", addresses, 7400, {"w": 7410})
    assert (there["a"].port, there["a"].peers) == (7410, {"n1": ("10.0.0.1", 7400)})
    here = heartbeat_paths("n1", "ab", addresses, 7400, {"w": 7410})
    assert (here["a"].port, here["a"].peers) == (7400, {"w": ("192.0.2.7", 7410)})


def test_the_enrolment_service_takes_the_lead_from_it_and_never_gives_it() -> None:
    names = ("a", "n1", "n2")
    records = StoredRecords(
        sessions={n: Session(server=n, boot_id=n, incarnation=n, lease=1) for n in names},
        groups={"web": Ownership(group="web", epoch=1, owner="n1")},
    )
    assert better_leader_by_records(records, "n1", names, {"a"}) == "n2"
    assert better_leader_by_records(records, "a", names[:2], {"a"}) == "n1"


def test_its_spec_needs_no_network_and_no_fence_device(cluster: FakeCluster) -> None:
    result = cluster.applied().run("apply", cluster.file("w.yaml", WITNESS))
    assert result.code == 0, result.err
    assert not {"W0303", "W0602"} & {
        *(result.out + result.err).replace("[", " ").replace("]", " ").split()
    }
    checks = json.loads(cluster.run("doctor", "-o", "json").out)
    assert {c["result"] for c in checks if "a witness runs no group" in str(c)} == {"PASS"}


@pytest.mark.parametrize(
    ("command", "code", "message"),
    [
        (("set", "group/web", "servers=[n1, w]"), 2, "w is a witness, which runs no group"),
        (
            ("set", "server/w", "witness=false", "addresses.private=10.77.1.7"),
            5,
            "joined as a witness",
        ),
        (("server", "reboot", "w", "--yes-i-mean", "w"), 5, "reboot it by hand"),
        (("cluster", "join", "--server", "w", "--address", HERE, "--port", "7410"), 2, "--witness"),
    ],
)
def test_commands_refuse_what_a_witness_cannot_do(
    cluster: FakeCluster, command: tuple[str, ...], code: int, message: str
) -> None:
    assert cluster.online().run("apply", cluster.file("w.yaml", WITNESS)).code == 0
    for name in ("n1", "n2", "n3"):
        session = Session.from_bytes(cluster.records(KEYS.session(name))[KEYS.session(name)])
        cluster.put(KEYS.session(name), session.model_copy(update={"features": (FEATURE,)}))
    result = cluster.run(*command)
    assert (result.code, message in result.err) == (code, True), result.err
