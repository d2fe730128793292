"""The store in a real lab: other ports, a changed profile, and a dead switch before a failover."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from clusterctl.lab.faults import spare_host
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab

pytestmark = [*needs_lab, pytest.mark.long]
NAMES = ("n1", "n2", "n3")


@pytest.fixture
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    options = ("--servers", "3", "--store-ports", "12379,12380")
    with LabUnderTest.running(tmp_path_factory.mktemp("networks") / "d", *options) as made:
        yield made


def owner(lab: LabUnderTest) -> str | None:
    """Return where the group is online. This machine is only in the private network, so ask n3."""
    code, out, _ = lab.run("n3", "clusterctl", "get", "group/web", "-o", "json")
    status = json.loads(out)[0]["status"] if code == 0 else {}
    return str(status["owner"]) if status.get("phase") == "online" else None


def events(lab: LabUnderTest) -> set[str]:
    paths: list[Path] = [lab.directory / "servers" / n / "state/events.jsonl" for n in NAMES]
    return {json.loads(line)["name"] for path in paths for line in path.read_text().splitlines()}


@pytest.mark.timeout(500)
def test_the_store_outlives_a_rolling_step_and_a_dead_switch(lab: LabUnderTest) -> None:
    clusterctl("apply", "examples/01-web")
    clusterctl("wait", "group/web", "--for", "online", "--timeout", "60s")
    first = owner(lab)
    assert first in ("n1", "n2")

    clusterctl("set", "cluster/demo", "timing.profile=no-realtime", "--yes")
    for name in NAMES:
        answer = json.loads(lab.output(name, "clusterctl", "cluster", "refresh", "-o", "json"))
        assert answer["etcd"] == "restarted"
        config = json.loads(lab.output(name, "cat", "/etc/clusterctl/etcd.yaml"))
        assert config["election-timeout"] == 1000

    def are_up_to_date() -> bool:
        checks = json.loads(clusterctl("doctor", "-o", "json", check=False).stdout)
        return [c["result"] for c in checks if c["id"] == "store-member"] == ["PASS"] * 3

    eventually(are_up_to_date, "doctor sees the new timers", 60.0)
    for name in NAMES:
        lab.lab("cut", name, "--network", "private")

    def takes_a_write() -> bool:
        return lab.run("n3", "clusterctl", "set", "web", "labels.switch=dead")[0] == 0

    eventually(takes_a_write, "a quorum on the public network", 60.0)
    eventually(lambda: owner(lab) == first, "the group stays", 60.0)
    assert not events(lab) & {"fence_requested", "group_stopped"}

    lab.lab("crash", first)
    eventually(lambda: owner(lab) not in (None, first), "a failover", 90.0)
    spare_host(lab.plan)
    assert "online" in clusterctl("get", "group/web").stdout
    assert len(lab.lab("status")["cuts"]) == 3
