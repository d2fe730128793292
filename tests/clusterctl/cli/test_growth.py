"""No line of the checks, `get` or `status` runs more often than the cluster is large."""

import json
import sys
from collections import Counter
from types import FrameType
from typing import Any

import pytest

from reconciler.decide.records import (
    FencingTest,
    GroupStatus,
    MonitorState,
    MonitorStatus,
    Operation,
    OperationKind,
    Ownership,
    Phase,
    ServerStatus,
    Session,
)
from reconciler.decide.records.readiness import Lack, LackCode, ServerReadiness
from reconciler.plugin import Registry
from tests.support.cli.fixtures import KEYS, FakeCluster, TestPdu
from tests.support.lab.lab_under_test import SOURCE

OURS = tuple(str(SOURCE / package) for package in ("clusterctl", "specs", "reconciler"))
KINDS = ("groups", "resources", "monitors", "servers")
COMMANDS = ("status", "status -o json", *(f"get {k}{o}" for k in KINDS for o in ("", " -o json")))
SMALL, FACTOR = 6, 3


def _specs(size: int) -> str:
    networks = [{"name": "private", "cidr": "10.77.0.0/16"}]
    objects: list[tuple[str, str, object]] = [("Cluster", "demo", {"networks": networks})]
    for n in range(size):
        fencing = {"levels": [{"type": "test-pdu", "outlet": 10 + n}]}
        apart = [{"group": f"g{n - 1}"}] if n % 2 else []
        group = {"group": f"g{n}"}
        objects += [
            ("Server", f"n{n}", {"addresses": {"private": f"10.77.1.{n + 1}"}, "fencing": fencing}),
            ("Group", f"g{n}", {"servers": [f"n{n}", f"n{(n + 1) % size}"], "apart": apart}),
            (
                "Resource",
                f"a{n}",
                {**group, "type": "floating-ip", "address": f"10.77.2.{n + 1}/16"},
            ),
            ("Resource", f"p{n}", {**group, "type": "application", "command": ["/bin/true"]}),
            ("Monitor", f"m{n}", {"type": "process", "resource": f"p{n}", "target": f"group/g{n}"}),
        ]
    return "\n---\n".join(
        json.dumps(
            {"apiVersion": "clusterctl/v1", "kind": kind, "metadata": {"name": n}, "spec": s}
        )
        for kind, n, s in objects
    )


def _run_everything(cluster: FakeCluster, size: int) -> None:
    for n in range(size):
        server, group, neighbour = f"n{n}", f"g{n}", f"n{(n + 1) % size}"
        who: dict[str, Any] = {"server": server, "boot_id": "b", "incarnation": "i"}
        tests = (FencingTest(server=neighbour, level=0, ok=True, detail="", at_wall=1),)
        heard = {neighbour: {"private": "heard"}}
        state = MonitorState.FAULTY if n % 2 else MonitorState.HEALTHY
        for key, record in {
            KEYS.server_readiness(server): ServerReadiness(
                **who,
                checked={f"p{n}": group},
                lacks={f"p{n}": (Lack(code=LackCode.USER, name="x"),)},
            ),
            KEYS.session(server): Session(**who, lease=1),
            KEYS.server_status(server): ServerStatus(**who, heartbeats=heard, fencing=tests),
            KEYS.group(group): Ownership(group=group, epoch=1, owner=server, boot_id="b"),
            KEYS.group_status(server, group): GroupStatus(
                **who, group=group, epoch=1, phase=Phase.ONLINE
            ),
            KEYS.monitor_status(server, f"m{n}"): MonitorStatus(
                **who, monitor=f"m{n}", group=group, state=state
            ),
            KEYS.operation(group): Operation(
                id=group, kind=OperationKind.CLEAR, target=f"group/{group}"
            ),
        }.items():
            cluster.put(key, record)


def _lines(cluster: FakeCluster, size: int) -> Counter[str]:
    counts: Counter[str] = Counter()

    def count(frame: FrameType, _event: str, _argument: object) -> Any:
        if not frame.f_code.co_filename.startswith(OURS):
            return None
        counts[f"{frame.f_code.co_filename}:{frame.f_lineno}"] += 1
        return count

    cluster.state = type(cluster.state)(cluster.state.clock)
    apply = f"apply -f {cluster.file('specs.yaml', _specs(size))}"
    for command in (apply, *COMMANDS):
        before = sys.gettrace()
        sys.settrace(count)
        try:
            result = cluster.run(*command.split())
        finally:
            sys.settrace(before)
        assert result.code == 0, result.err
        _run_everything(cluster, size)
    return counts


@pytest.mark.long
def test_three_times_the_cluster_runs_no_line_nine_times_as_often(cluster: FakeCluster) -> None:
    monitors = Registry.discover().monitor_types()
    cluster.catalogue = Registry(
        resources=cluster.catalogue.resource_types(), fences=[TestPdu], monitors=monitors
    )
    small, large = _lines(cluster, SMALL), _lines(cluster, FACTOR * SMALL)
    often = {line: n for line, n in large.items() if n > 100 and n > 1.6 * FACTOR * small[line] > 0}
    assert not often, "\n".join(f"{line} {small[line]} {n}" for line, n in sorted(often.items()))
