"""What `doctor` and `apply` say of stalls, hypervisors and profiles."""

import json
from pathlib import Path
from typing import Any

import pytest

from clusterctl.host.facts import Facts
from clusterctl.planning.doctor.stall_advice import findings
from reconciler.adapters.linux.hypervisor import hypervisor
from reconciler.decide.records import EventRecord, ServerFacts
from specs.cluster import TimingSpec
from tests.support.cli.fixtures import KEYS, SPECS, WALL, FakeCluster

GUEST = {"n1": ServerFacts(server="n1", boot_id="b", hypervisor="QEMU")}


@pytest.mark.parametrize(
    ("timing", "facts", "stall_s", "advice"),
    [
        ({}, {}, 1.9, []),
        ({}, {}, 3.2, ["stallTolerance=7s"]),
        ({"profile": "fast-lan"}, {}, 0.15, ["stallTolerance=1s"]),
        ({"dead_man": 5}, {}, 0.0, ["stallTolerance=4s"]),
        ({"dead_man": 5, "stall_tolerance": 0}, {}, 0.0, []),
        ({}, GUEST, 0.0, ["profile=virtual"]),
        ({"profile": "virtual"}, GUEST, 10.0, []),
        ({"stall_tolerance": 10}, GUEST, 0.0, []),
    ],
)
def test_the_advice(timing: dict[str, Any], facts: Any, stall_s: float, advice: list[str]) -> None:
    found = findings("demo", TimingSpec(**timing), facts, {"n1": stall_s})
    wanted = [f"clusterctl set cluster/demo timing.{one}" for one in advice]
    assert [one.command for one in found if one.command] == wanted


def test_doctor_advises_from_the_longest_stall(cluster: FakeCluster) -> None:
    assert cluster.run("apply", "-f", cluster.file("specs.yaml", SPECS)).code == 0
    for number, late_ms in enumerate((3200.0, 80.0)):
        event = EventRecord(
            id=str(number),
            name="pulse_paused",
            server="n2",
            at_wall=WALL,
            fields={"late_ms": late_ms},
        )
        cluster.put(KEYS.event(event.id), event)
    checks = {c["id"]: c for c in json.loads(cluster.run("doctor", "-o", "json").out)}
    assert "stallTolerance 4s, deadMan 10s, sessionTTL 24s" in checks["stall-tolerance"]["reason"]
    assert (checks["stalls"]["subject"], checks["stalls"]["result"]) == ("n2", "WARN")
    assert cluster.run(*checks["stalls"]["next"].split()[1:]).code == 0
    assert "stallTolerance 7s" in cluster.run("doctor", "--all").out


@pytest.mark.parametrize(
    ("vendor", "product", "flags", "found"),
    [
        ("QEMU", "Standard PC", "fpu hypervisor", "QEMU"),
        ("Microsoft Corporation", "Virtual Machine", "", "Microsoft Corporation"),
        ("Amazon EC2", "m5.metal", "fpu", ""),
        ("Dell Inc.", "PowerEdge R650", "fpu vmx", ""),
    ],
)
def test_a_hypervisor_is_noticed(
    tmp_path: Path, vendor: str, product: str, flags: str, found: str
) -> None:
    for name, text in (("sys_vendor", vendor), ("product_name", product)):
        (tmp_path / name).write_text(f"{text}\n")
    (tmp_path / "cpuinfo").write_text(f"flags\t: {flags}\n")
    assert hypervisor(tmp_path, tmp_path / "cpuinfo") == found


def test_a_profile_of_init_is_not_lost_silently(
    cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    facts = Facts(
        cluster="demo", networks={}, profile="virtual", etcd_heartbeat_ms=1, etcd_election_ms=10
    )
    monkeypatch.setattr("clusterctl.planning.rules.init_profile.read_facts", lambda _: facts)
    said = cluster.run("apply", "-f", cluster.file("specs.yaml", SPECS))
    assert (said.code, "write timing: {profile: virtual}" in said.err) == (0, True)
    assert "--profile" not in cluster.run("set", "cluster/demo", "timing.profile=wan").err
