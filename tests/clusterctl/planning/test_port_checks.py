"""The ports that `doctor` has tested, and what it makes of the answers."""

import socket
from types import SimpleNamespace
from typing import Any

from clusterctl.planning.doctor.port_checks import Need, judge, needs
from reconciler.adapters.linux.port_test import port_state
from reconciler.decide.records.member_facts import MemberFacts
from reconciler.decide.records.port_tests import FEATURE, PortAnswer, PortState, PortTest
from reconciler.decide.snapshot import Stored
from reconciler.loops.port_tests import address_to_test
from reconciler.plugin import Registry
from specs.loading.load import load
from specs.loading.sources import Source
from tests.support.decide.build import NOW, Scene

OBJECTS = [
    *(
        ("Server", f"n{n}", f"{{addresses: {{private: 10.0.1.{n}, public: 10.0.2.{n}}}}}")
        for n in (1, 2, 3)
    ),
    ("Group", "db", "{servers: [n1, n2]}"),
    (
        "Resource",
        "data",
        "{group: db, type: mirror-disk, file: /a, size: 1GiB, mountPoint: /d, networks: [public]}",
    ),
    ("Resource", "vm", "{group: db, type: virtual-machine, domain: vm, migration: {port: 49200}}"),
    ("Listener", "web", "{network: public}"),
]


def test_the_specs_say_who_connects_where() -> None:
    text = "---\n".join(
        f"apiVersion: clusterctl/v1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {spec}\n"
        for kind, name, spec in OBJECTS
    )
    own = ("10.0.1.1", "10.0.2.1")
    member = MemberFacts(
        heartbeat_ms=1, election_ms=1, addresses=own, peer_addresses=own[:1], ports=(3379, 3380)
    )
    features = {"n1": (FEATURE,), "n2": (FEATURE,), "n3": ()}
    context: Any = SimpleNamespace(
        specs=load([Source("a.yaml", text.encode())], Registry.discover()),
        live=list(features),
        records=SimpleNamespace(
            sessions={name: SimpleNamespace(features=one) for name, one in features.items()}
        ),
        facts={"n1": SimpleNamespace(store_member=member)},
    )
    tests = [need.test for need in needs(context)]
    assert {(t.network, t.port, t.sources) for t in tests if t.server == "n1"} == {
        *((network, port, ("n2",)) for network in ("private", "public") for port in (3379, 7401)),
        ("public", 7788, ("n2",)),
        ("private", 49200, ("n2",)),
        ("public", 7480, ("n2",)),
    }
    assert {t.unless_moving for t in tests if t.port == 49200} == {"db"}


def test_what_is_blocked_fails_and_what_is_unknown_does_not_pass() -> None:
    sources = ("n2", "n3", "n4", "n5")
    wanted = [
        Need("store", PortTest(server="n1", network=net, port=2379, sources=sources), vital=True)
        for net in ("private", "public")
    ]
    answers = {
        "n2": PortAnswer(states={0: "open", 1: "closed"}),
        "n3": PortAnswer(states={0: "open", 1: "blocked"}),
        "n4": PortAnswer(states={0: "blocked", 1: "blocked"}),
    }
    checks = list(judge(wanted, answers))
    assert [check.result for check in checks] == ["PASS", "WARN", "FAIL", "WARN"]
    assert checks[1].reason == "the server cannot reach TCP 2379 of n1 on public (store)"


def test_an_agent_connects_to_servers_only_and_not_to_a_machine_that_moves() -> None:
    scene = Scene().group("web").lead("n1")
    scene.settle()
    network = next(iter(scene.snapshot().specs.servers["n2"].spec.addresses))
    test = PortTest(server="n2", network=network, port=1, sources=(), unless_moving="web")
    assert address_to_test(scene.snapshot(), test)
    assert address_to_test(scene.snapshot(), test.model_copy(update={"server": "x"})) is None
    moving = scene.snapshot().ownerships["web"].record.model_copy(update={"releasing": True})
    scene.tables["ownerships"]["web"] = Stored(moving, 1, NOW)
    assert address_to_test(scene.snapshot(), test) is None


async def test_a_closed_port_is_not_blocked() -> None:
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        assert await port_state(*server.getsockname()) is PortState.CLOSED
        server.listen()
        assert await port_state(*server.getsockname()) is PortState.OPEN
