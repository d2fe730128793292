"""doctor: each check can fail, says why and what to type; scripts get JSON and an exit code."""

import json
from typing import Any

import pytest

from reconciler.decide.records import (
    FencingTest,
    Ownership,
    ServerFacts,
    ServerStatus,
    Session,
)
from reconciler.decide.records.member_facts import MemberFacts
from reconciler.decide.records.server_keys import ServerKeys
from reconciler.decide.records.strays import StrayReport
from reconciler.plugin import Registry
from reconciler.ports.store import MemberHealth
from tests.support.cli.fixtures import KEYS, SPECS, WALL, FakeCluster, TestPdu

SERVERS = ("n1", "n2", "n3")
MEMBER = MemberFacts(
    heartbeat_ms=50,
    election_ms=500,
    addresses=("a", "b"),
    peer_addresses=("a", "b"),
    members_only=True,
    bounds_memory=True,
)


def facts(server: str, **changed: Any) -> ServerFacts:
    healthy: dict[str, Any] = {
        "server": server,
        "boot_id": f"boot-{server}",
        "at_wall": WALL,
        "fsync_ms": 2.0,
        "store_ms": 3.0,
        "boot_s": 20.0,
        "interfaces": {"private": "eth0", "public": "eth1"},
        "clock_offsets": {s: 0.01 for s in SERVERS if s != server},
        "realtime": True,
        "store_member": MEMBER,
    }
    return ServerFacts(**{**healthy, **changed})


def status(server: str, **changed: Any) -> ServerStatus:
    tests = tuple(
        FencingTest(server=s, level=1, ok=True, detail="on", at_wall=WALL - 60)
        for s in SERVERS
        if s != server
    )
    healthy: dict[str, Any] = {
        "server": server,
        "boot_id": f"boot-{server}",
        "incarnation": "i",
        "revision": 1,
        "heartbeats": {s: {"private": "heard", "public": "heard"} for s in SERVERS if s != server},
        "fencing": tests,
    }
    return ServerStatus(**{**healthy, **changed})


def strays(server: str, version: str = "") -> StrayReport:
    return StrayReport(server=server, boot_id=f"boot-{server}", version=version)


@pytest.fixture
def healthy(cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> FakeCluster:
    cluster.online()
    for server in SERVERS:
        cluster.put(KEYS.server_status(server), status(server))
        cluster.put(KEYS.server_facts(server), facts(server))
        cluster.put(KEYS.server_strays(server), strays(server))
        cluster.put(
            KEYS.server_keys(server), ServerKeys(server=server, trusts=("a",), holds=("a",))
        )
    members(monkeypatch, away=())
    return cluster


def members(
    monkeypatch: pytest.MonkeyPatch,
    away: tuple[str, ...],
    names: tuple[str, ...] = SERVERS,
    alarm: str = "",
    size: int = 0,
) -> None:
    async def answer(_self: object) -> tuple[MemberHealth, ...]:
        return tuple(
            MemberHealth(
                name,
                f"https://{name}",
                name not in away,
                is_leader=False,
                answered_at=0.0,
                alarm=alarm,
                size=size,
            )
            for name in names
        )

    monkeypatch.setattr("tests.support.memory_store.MemoryStore.members", answer)


def found(cluster: FakeCluster, check: str, subject: str) -> dict[str, str]:
    result = cluster.run("doctor", "-o", "json")
    checks = [c for c in json.loads(result.out) if (c["id"], c["subject"]) == (check, subject)]
    assert len(checks) == 1, result.out
    assert result.code == (1 if "FAIL" in result.out else 0)
    return dict(checks[0])


def test_a_store_that_takes_no_writes_is_not_green(
    healthy: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert found(healthy, "store-writes", "cluster")["result"] == "PASS"
    members(monkeypatch, away=(), alarm="the store's space is used up, so it accepts no writes")
    assert found(healthy, "store-writes", "cluster")["result"] == "FAIL"
    screen = healthy.run("status").out
    assert "CRITICAL" in screen
    assert "store: the store's space is used up, so it accepts no writes" in screen
    assert healthy.run("status", "--check").code == 2


@pytest.mark.parametrize(("mib", "result"), [(20, "PASS"), (1100, "WARN"), (1900, "FAIL")])
def test_the_size_of_the_store_is_judged_before_it_is_full(
    healthy: FakeCluster, monkeypatch: pytest.MonkeyPatch, mib: int, result: str
) -> None:
    members(monkeypatch, away=(), size=mib * 2**20)
    assert found(healthy, "store-size", "cluster")["result"] == result


@pytest.mark.parametrize(
    "old",
    [
        {"election_ms": 2500},
        {"peer_addresses": ("a",)},
        {"members_only": False},
        {"bounds_memory": False},
        {"restart_due": True},
        None,
    ],
)
def test_members_that_need_the_rolling_step_are_named(
    healthy: FakeCluster, old: dict[str, Any] | None
) -> None:
    member = old and MEMBER.model_copy(update=old)
    healthy.put(KEYS.server_facts("n2"), facts("n2", store_member=member))
    assert found(healthy, "store-member", "n1")["result"] == "PASS"
    check = found(healthy, "store-member", "n2")
    assert (check["result"], check["next"]) == ("WARN", "on n2: clusterctl cluster refresh")


def test_a_peer_port_that_is_open_despite_its_settings_is_named(healthy: FakeCluster) -> None:
    member = MEMBER.model_copy(update={"ignores_members_only": True})
    healthy.put(KEYS.server_facts("n2"), facts("n2", store_member=member))
    check = found(healthy, "store-member", "n2")
    assert check["result"] == "WARN"
    assert "docs/operating/store.md" in str(check)


def test_a_member_is_judged_by_its_own_settings(healthy: FakeCluster) -> None:
    member = MEMBER.model_copy(update={"election_ms": 200, "addresses": ("a",), "ports": (12379,)})
    healthy.put(KEYS.server_facts("n2"), facts("n2", store_member=member, fsync_ms=300.0))
    assert found(healthy, "fsync", "n2")["result"] == "FAIL"
    assert found(healthy, "store-networks", "n2")["result"] == "WARN"
    listener = "apiVersion: clusterctl/v1\nkind: Listener\nmetadata: {name: x}\nspec: {port: 12379}"
    assert healthy.run("apply", "-f", healthy.file("x.yaml", listener)).code == 0
    assert found(healthy, "store-ports", "n2")["result"] == "FAIL"


def test_a_standby_that_does_not_check_for_strays_is_named(healthy: FakeCluster) -> None:
    healthy.put(KEYS.server_strays("n2"), strays("n2", "before a downgrade"))
    assert found(healthy, "strays", "n2")["result"] == "WARN"


def test_an_older_agent_or_pulse_is_named(healthy: FakeCluster) -> None:
    older = Session(server="n1", boot_id="boot-n1", incarnation="i", lease=1)
    healthy.put(KEYS.session("n1"), older)
    healthy.put(KEYS.server_status("n2"), status("n2", old_pulse=True))
    assert "its agent predates" in found(healthy, "upgrade", "n1")["reason"]
    assert found(healthy, "upgrade", "n2")["next"] == "clusterctl server reboot n2"


def test_a_healthy_cluster_is_ready(healthy: FakeCluster) -> None:
    result = healthy.run("doctor")
    assert result.code == 0, result.out + result.err
    assert result.out.startswith("0 failed, 0 warnings, ")
    assert "ready for a failover" in result.out
    assert "dead" in healthy.run("doctor", "--all").out  # the sums are worked out


def test_lost_majority_of_the_store(healthy: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    members(monkeypatch, away=("n3",))
    one = found(healthy, "quorum", "cluster")
    assert one["result"] == "WARN"
    assert "n3" in one["reason"]
    members(monkeypatch, away=("n2", "n3"))
    assert found(healthy, "quorum", "cluster")["result"] == "FAIL"


def test_two_members_need_a_witness(healthy: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    members(monkeypatch, away=(), names=("n1", "n2"))
    check = found(healthy, "witness", "cluster")
    assert (check["result"], check["next"]) == ("FAIL", "clusterctl cluster token")


def test_a_stopped_agent_and_old_specs(healthy: FakeCluster) -> None:
    healthy.remove(KEYS.session("n3"))
    healthy.put(KEYS.server_status("n2"), status("n2", revision=0))
    assert found(healthy, "agent", "n3")["result"] == "FAIL"
    assert found(healthy, "agent", "n2")["result"] == "WARN"


def test_a_fence_device_that_fails_was_never_tested_or_long_ago(healthy: FakeCluster) -> None:
    def test_of_n1(**changed: Any) -> None:
        test = FencingTest(**{"server": "n1", "level": 1, "ok": True, "detail": "on", **changed})
        for server in ("n2", "n3"):
            healthy.put(KEYS.server_status(server), status(server, fencing=(test,)))

    test_of_n1(ok=False, detail="login refused", at_wall=WALL)
    broken = found(healthy, "fencing", "n1")
    assert broken["result"] == "FAIL"
    assert "login refused" in broken["reason"]
    assert broken["next"] == "on n2: clusterctl fence test n1"
    test_of_n1(at_wall=WALL - 3600)
    assert found(healthy, "fencing", "n1")["result"] == "WARN"
    for server in ("n2", "n3"):
        healthy.put(KEYS.server_status(server), status(server, fencing=()))
    assert found(healthy, "fencing", "n1")["result"] == "WARN"


@pytest.mark.parametrize(
    ("check", "changed", "result"),
    [
        ("fsync", {"fsync_ms": 80.0}, "WARN"),
        ("fsync", {"fsync_ms": 900.0}, "FAIL"),
        ("round-trip", {"store_ms": 50.0}, "WARN"),
        ("round-trip", {"store_ms": 90.0}, "FAIL"),
        ("interfaces", {"interfaces": {"private": "eth0", "public": "eth0"}}, "WARN"),
        ("interfaces", {"interfaces": {"private": "eth0", "public": ""}}, "FAIL"),
        ("clock", {"clock_offsets": {"n1": 4.0}}, "WARN"),
        ("clock", {"clock_offsets": {"n1": -60.0}}, "FAIL"),
        ("real-time", {"realtime": False}, "WARN"),
        ("boot-time", {"boot_s": 3.0}, "PASS"),
    ],
)
def test_what_a_server_measured(
    healthy: FakeCluster, check: str, changed: dict[str, Any], result: str
) -> None:
    healthy.put(KEYS.server_facts("n2"), facts("n2", **changed))
    assert found(healthy, check, "n2")["result"] == result


def test_facts_of_an_earlier_boot_do_not_count(healthy: FakeCluster) -> None:
    healthy.put(KEYS.server_facts("n2"), facts("n2", boot_id="before"))
    assert found(healthy, "timing-measured", "n2")["result"] == "WARN"


def test_a_cut_heartbeat_path(healthy: FakeCluster) -> None:
    heard = {"n1": {"private": "silent", "public": "heard"}}
    healthy.put(KEYS.server_status("n2"), status("n2", heartbeats=heard))
    check = found(healthy, "ports", "n2")
    assert check["result"] == "FAIL"
    assert "n1 on private" in check["reason"]


def test_a_ca_key_that_exists_once_or_not_at_all_is_a_warning(healthy: FakeCluster) -> None:
    assert found(healthy, "ca-key", "cluster")["result"] == "PASS"
    for server in ("n2", "n3"):
        healthy.remove(KEYS.server_keys(server))
    check = found(healthy, "ca-key", "cluster")
    assert (check["result"], "only on n1" in check["reason"]) == ("WARN", True)
    healthy.remove(KEYS.session("n1"))
    assert "cert restore-ca" in found(healthy, "ca-key", "cluster")["reason"]
    healthy.put(KEYS.server_keys("n2"), ServerKeys(server="n2", trusts=("a", "b"), holds=("a",)))
    assert found(healthy, "ca-key", "cluster")["next"] == "clusterctl cluster rotate-ca"
    healthy.put(KEYS.server_keys("n2"), ServerKeys(server="n2", trusts=("b",), rotating=True))
    assert found(healthy, "ca-key", "cluster")["next"] == "clusterctl cluster rotate-ca"


def test_certificates_that_end(healthy: FakeCluster) -> None:
    for days, result in ((400, "PASS"), (12, "WARN"), (-1, "FAIL")):
        ends = {"ca": WALL + 4000 * 86400, "agent": WALL + days * 86400}
        healthy.put(KEYS.server_facts("n2"), facts("n2", certificates=ends))
        check = found(healthy, "certificates", "n2")
        assert check["result"] == result
        assert "certificate agent" in check["reason"]
        assert check["next"] == ("" if result == "PASS" else "clusterctl cert renew")


def test_servers_that_an_nvme_disk_takes_for_one_are_told_apart(healthy: FakeCluster) -> None:
    real = Registry.discover()
    healthy.catalogue = Registry(real.resource_types(), real.monitor_types(), [TestPdu])
    disk = """---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: data}
spec:
  {group: web, type: shared-disk, device: /dev/disk/by-id/nvme-a, reservation: nvme, mountPoint: /d}
"""
    assert healthy.run("apply", "-f", healthy.file("specs.yaml", SPECS + disk)).code == 0
    for server, host in (("n1", "a"), ("n2", "a"), ("n3", "a")):
        healthy.put(KEYS.server_facts(server), facts(server, nvme_host=host))
    check = found(healthy, "nvme-host", "n2")
    assert (check["result"], "both could write to data" in check["reason"]) == ("FAIL", True)
    healthy.put(KEYS.server_facts("n2"), facts("n2", nvme_host="b"))
    said = healthy.run("doctor", "-o", "json").out
    assert "nvme-host" not in said, "n3 does not run the group"


def test_a_watchdog_that_specs_name_must_be_armed(healthy: FakeCluster) -> None:
    fencing = "  fencing: {levels: [{type: test-pdu, outlet: 1}]}\n"
    specs = SPECS.replace(fencing, fencing + "  watchdog: {timeout: 1s}\n")
    assert specs != SPECS
    assert healthy.run("apply", "-f", healthy.file("specs.yaml", specs)).code == 0
    check = found(healthy, "watchdog", "n1")
    assert check["result"] == "FAIL"
    assert "/dev/watchdog is not armed" in check["reason"]
    session = Session(server="n1", boot_id="boot-n1", incarnation="i1", lease=1, watchdog_s=1.0)
    healthy.put(KEYS.session("n1"), session)
    assert found(healthy, "watchdog", "n1")["result"] == "PASS"
    healthy.put(KEYS.session("n1"), session.model_copy(update={"watchdog_s": 6.0}))
    check = found(healthy, "watchdog", "n1")
    assert (check["result"], "does not support 5 s" in check["reason"]) == ("WARN", True)


DNS = """\
apiVersion: clusterctl/v1
kind: Group
metadata: {name: dns}
spec: {apart: [{group: web}]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: dns-ip}
spec: {group: dns, type: floating-ip, address: 10.77.2.101/24}
"""


def test_a_group_that_would_find_no_server_apart_from_another(healthy: FakeCluster) -> None:
    assert healthy.run("apply", "-f", healthy.file("dns.yaml", DNS)).code == 0
    healthy.put(KEYS.group("dns"), Ownership(group="dns", epoch=1, owner="n2", boot_id="boot-n2"))
    check = found(healthy, "relations", "dns")
    assert (check["result"], check["reason"]) == ("PASS", "it could fail over to n3")
    healthy.remove(KEYS.session("n3"))
    check = found(healthy, "relations", "dns")
    assert check["result"] == "WARN"
    assert check["reason"].endswith("`with` and `apart` rules: n1 runs web")
