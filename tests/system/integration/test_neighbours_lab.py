"""`heartbeatNeighbours` on five real servers: switched on while they run, then used by faults."""

import json
from pathlib import Path
from typing import Any

import pytest

from reconciler.pulse.ring import in_order, nearest
from tests.support.lab.lab_under_test import LabUnderTest, eventually, in_process, needs_lab

pytestmark = [*needs_lab, pytest.mark.long]
RING = in_order(f"n{number}" for number in range(1, 6))
GROUP = """apiVersion: clusterctl/v1
kind: Group
metadata: {name: web}
spec: {servers: %s}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: web}
spec: {group: web, type: application, command: [sleep, infinity]}
"""


def _run(*words: str) -> str:
    code, out, errors = in_process(*words)
    assert code == 0, errors + out
    return out


def _json(*words: str) -> Any:
    return json.loads(_run(*words, "-o", "json"))


def _set_neighbours(file: Path, count: int | None) -> None:
    cluster = _json("get", "cluster")[0]
    cluster.pop("status", None)
    cluster["spec"]["heartbeatNeighbours"] = count
    file.write_text(json.dumps(cluster))
    _run("apply", "-f", str(file))
    _until_each_reports(count or 4)


def _until_each_reports(count: int) -> None:
    def reported() -> dict[str, set[str]]:
        found = [one for one in _json("get", "servers") if one["status"]["state"] == "online"]
        return {one["metadata"]["name"]: set(one["status"]["heartbeats"]) for one in found}

    wanted = {name: set(nearest(name, RING, count)) for name in RING}
    eventually(lambda: reported() == wanted, f"each server reports {count} neighbours", 90)


def _until_only_neighbours_are_sent_to(lab: LabUnderTest) -> None:
    def datagrams_a_second() -> int:
        look = "grep '^Udp: [0-9]' /proc/net/snmp"
        first, last = lab.output("n1", "sh", "-c", f"{look}; sleep 1; {look}").splitlines()
        return int(last.split()[4]) - int(first.split()[4])

    eventually(lambda: datagrams_a_second() < 120, "80 heartbeats a second, not 160")


def _until_web_runs_on(server: str) -> None:
    def runs() -> bool:
        code, out, _ = in_process("get", "group/web", "-o", "json")
        status = {} if code else json.loads(out)[0]["status"]
        return (status.get("owner"), status.get("phase")) == (server, "online")

    eventually(runs, f"web runs on {server}", 60)


def _events(name: str) -> list[Any]:
    return list(_json("events", "--since", "1h", "--name", name) or ())


def _far_from_the_coordinator() -> list[str]:
    here = RING.index(_json("status")["coordinator"])
    return [RING[(here + step) % 5] for step in (2, 3, 1)]


@pytest.mark.timeout(450)
def test_servers_that_the_coordinator_does_not_watch_are_fenced(tmp_path: Path) -> None:
    file, shown = tmp_path / "spec.yaml", [("events", "--since", "1h")]
    with LabUnderTest.running(tmp_path / "lab", "--servers", "5", shown=shown) as lab:
        owner, beside, heir = order = _far_from_the_coordinator()
        file.write_text(GROUP % json.dumps(order))
        _run("apply", "-f", str(file))
        _until_web_runs_on(owner)
        before = len(_events("server_suspected"))
        for count in (2, None, 2):
            _set_neighbours(file, count)
            if count:
                _until_only_neighbours_are_sent_to(lab)
        assert len(_events("server_suspected")) == before

        lab.lab("crash", owner)
        lab.lab("crash", beside)
        _until_web_runs_on(heir)
        _until_each_reports(2)
        _until_only_neighbours_are_sent_to(lab)

        far = _far_from_the_coordinator()[0]
        _run("fence", far, "--yes-i-mean", far)
        assert not _events("fence_failed")
