"""Fence devices that would fail, or end the wrong server, are told at apply, with file and line."""

import asyncio

import pytest

from reconciler.decide.records import FencingTest, Identity, KnownDevice, ServerStatus
from reconciler.fences.agent import Agent
from reconciler.fences.all import All
from reconciler.fences.ipmi import Ipmi
from reconciler.fences.poison_pill import PoisonPill
from reconciler.plugin import Registry
from reconciler.repository import SpecRepository
from tests.support.cli.fixtures import KEYS, WALL, FakeCluster, TestPdu, types
from tests.support.memory_store import MemoryStore

BOARD = "a1234567-89ab-cdef-a123-456789abcde1"
OTHER = "b7654321-89ab-cdef-a123-456789abcde1"
BMC = "type: ipmi, address: 10.77.3.{}, user: admin, passwordFrom: {{env: P}}"
PDU = "type: agent, program: fence_apc, options: {{ip: 10.77.3.50, port: '{}'}}"
ILO = "type: agent, program: fence_ilo5, options: {ip: 10.77.3.11}"


def server(name: str, *levels: str) -> str:
    number = int(name[1:])
    lines = "".join(f"      - {{{level}}}\n" for level in levels)
    return f"""\
apiVersion: clusterctl/v1
kind: Server
metadata: {{name: {name}}}
spec:
  addresses: {{private: 10.77.1.1{number}, public: 10.77.2.1{number}}}
  fencing:
    levels:
{lines}"""


@pytest.fixture
def real(cluster: FakeCluster) -> FakeCluster:
    """With the real types of fence devices."""
    resources = types().resource_types()
    cluster.catalogue = Registry(
        resources=resources, fences=[TestPdu, Ipmi, Agent, PoisonPill, All]
    )
    return cluster.online()


def apply(cluster: FakeCluster, *texts: str) -> tuple[int, str]:
    """Exit code and what is said of the file."""
    result = cluster.run("apply", "-f", cluster.file("servers.yaml", "---\n".join(texts)))
    return result.code, "\n".join(line for line in result.err.splitlines() if "servers" in line)


@pytest.mark.parametrize(
    ("one", "other", "said"),
    [
        (BMC.format(11), ILO, "BMC 10.77.3.11 is also used by server/n1"),
        (PDU.format("7"), PDU.format("6,7"), "outlet 7 of 10.77.3.50 is also used by server/n1"),
        (
            "type: test-pdu, outlet: 7",
            "type: test-pdu, outlet: 7",
            "outlet 7 is also used by server/n1",
        ),
        (
            f"{BMC.format(11)}, guid: {BOARD}",
            f"{BMC.format(12)}, guid: {BOARD.upper()}",
            "has the same GUID",
        ),
    ],
)
def test_two_servers_behind_one_device_are_refused(
    real: FakeCluster, one: str, other: str, said: str
) -> None:
    status, errors = apply(real, server("n1", one), server("n2", other))
    assert (status, errors.count("[E0318]")) == (2, 1)
    assert said in errors
    assert "servers.yaml:17:" in errors
    assert "servers.yaml:1)" in errors, "where the other one is"


def test_several_devices_behind_one_address_are_several(real: FakeCluster) -> None:
    ports = (f"{BMC.format(11)}, port: {port}" for port in (6230, 6231))
    assert apply(real, *map(server, ("n1", "n2"), ports)) == (0, "")


def test_a_mistake_of_before_is_refused_only_where_it_is_changed(real: FakeCluster) -> None:
    """The released version took it: what it stored goes on loading, and other applies go on."""
    store = MemoryStore(real.state)
    wrong = {f"Server/{name}": server(name, "type: test-pdu, outlet: 7") for name in ("n1", "n2")}

    async def as_before() -> None:
        repository = SpecRepository(store, KEYS)
        head = await repository.head()
        await repository.apply(wrong, source="cli", author="", message="", expected_head=head)

    asyncio.run(as_before())
    assert apply(real, server("n3", "type: test-pdu, outlet: 3") + "    afterFence: on\n") == (
        0,
        "",
    )
    status, errors = apply(real, wrong["Server/n1"] + "    afterFence: stay-off\n")
    assert (status, "outlet 7 is also used by server/n2" in errors) == (2, True)
    doctor = real.run("doctor").out.splitlines()
    assert any("FAIL" in line and "outlet 7 is also used by server/n1" in line for line in doctor)


def test_a_pill_for_another_server_is_refused(real: FakeCluster) -> None:
    level = "type: poison-pill, disk: /dev/sdq, server: n2"
    status, errors = apply(real, server("n3", BMC.format(13), level))
    assert status == 2
    assert "servers.yaml:9:" in errors
    assert "this fencing level would reset n2, not n3; write server: n3 [E0318]" in errors


def test_what_cannot_tell_whose_power_it_switches_is_a_warning(real: FakeCluster) -> None:
    status, errors = apply(real, server("n1", PDU.format("7")))
    assert (status, "servers.yaml:7:" in errors) == (0, True)
    assert "if n1 is found already powered off, its groups wait for an operator" in errors
    assert "fence_apc cannot tell which server it powers off" in errors
    assert apply(real, server("n1", PDU.format("7"), BMC.format(11))) == (0, "")


def doctor(cluster: FakeCluster, check: str) -> str:
    """What it says of n1."""
    lines = cluster.run("doctor", "--all").out.splitlines()
    (found,) = (line for line in lines if check in line and " n1 " in line)
    return found


SCSI = "type: agent, program: fence_scsi, options: {devices: /dev/sdq}"


def test_what_cuts_off_disks_only_switches_nobody_off(real: FakeCluster) -> None:
    status, errors = apply(real, server("n1", SCSI))
    assert (status, errors.count("[W0617]"), errors.count("[W0616]")) == (0, 1, 0)
    assert "fence_scsi can only isolate n1" in errors
    assert "FAIL" in doctor(real, "fence-device")
    assert apply(real, server("n1", SCSI, BMC.format(11))) == (0, "")
    assert "PASS" in doctor(real, "fence-device")


@pytest.mark.parametrize(
    ("levels", "result"),
    [
        ((BMC.format(11),), "WARN"),
        ((ILO,), "WARN"),
        ((f"type: all, devices: [{{{BMC.format(11)}}}, {{{PDU.format(7)}}}]",), "WARN"),
        ((BMC.format(11), PDU.format(7)), "PASS"),
        ((BMC.format(11), "type: poison-pill, disk: /dev/sdq, server: n1"), "PASS"),
    ],
)
def test_a_pulled_plug_needs_a_proof_that_lives_on(
    real: FakeCluster, levels: tuple[str, ...], result: str
) -> None:
    assert apply(real, server("n1", *levels))[0] == 0
    assert result in doctor(real, "fence-power")


def tell(cluster: FakeCluster, uuid: str, guid: str | None, *devices: KnownDevice) -> None:
    """n1's firmware and its BMC say this."""
    identity = Identity(server="n1", uuid=uuid, boots=("boot-n1",), devices=devices)
    cluster.put(KEYS.identity("n1"), identity)
    test = FencingTest(server="n1", level=0, ok=True, detail="on", guid=guid, at_wall=WALL)
    status = ServerStatus(server="n2", boot_id="boot-n2", incarnation="i2", fencing=(test,))
    cluster.put(KEYS.server_status("n2"), status)


OWN = {"outlets": "BMC 10.77.3.11", "guid": BOARD}


@pytest.mark.parametrize(
    ("uuid", "guid", "device", "said"),
    [
        (BOARD, BOARD, OWN, ""),
        (BOARD, BOARD, None, ""),
        (BOARD, None, None, "BMC 10.77.3.11 reports no GUID; next: update its firmware"),
        (
            "",
            BOARD,
            None,
            f"the firmware of n1 reports no UUID; next: set guid: {BOARD} in this fence level",
        ),
        (
            BOARD,
            OTHER,
            None,
            f"next: clusterctl fence drill n1, or set guid: {OTHER} in this level",
        ),
        (BOARD, OTHER, {**OWN, "belongs_to": "n2"}, "BMC 10.77.3.11 belongs to n2; next: correct"),
        (
            BOARD,
            BOARD,
            {**OWN, "read_off": True},
            "reported power off while n1 was running; next: clusterctl fence t",
        ),
    ],
)
def test_what_self_tests_found_is_told_by_apply_and_doctor(
    real: FakeCluster, uuid: str, guid: str | None, device: dict[str, object] | None, said: str
) -> None:
    first = server("n1", BMC.format(11))
    assert apply(real, first) == (0, ""), "nobody has tested it yet"
    tell(real, uuid, guid, *([KnownDevice.model_validate(device)] if device else []))
    status, errors = apply(real, first + "    afterFence: stay-off\n")
    assert (status, bool(errors)) == (0, bool(said))
    assert said in errors
    check = doctor(real, "fence-device")
    assert ("PASS" in check, said.rpartition("; next")[0] in check) == (not said, True)
    moved = first.replace("10.77.3.11", "10.77.3.99")
    assert apply(real, moved) == (0, ""), "another device, which nobody has tested"
    typed = first.replace("passwordFrom", f"guid: {OTHER}, passwordFrom")
    assert apply(real, typed) == (0, ""), "a person says whose it is"
