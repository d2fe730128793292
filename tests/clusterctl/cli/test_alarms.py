"""`status` raises one alarm for one cause, and none for what is as it was specified."""

import json

from reconciler.decide.records import (
    FenceOutcome,
    FenceRecord,
    GroupStatus,
    MonitorState,
    MonitorStatus,
    Operation,
    OperationKind,
    Ownership,
    Phase,
    ResourceStatus,
    ServerStatus,
    Verdict,
)
from reconciler.decide.records.readiness import ReadinessWarning, ServerReadiness
from reconciler.plugin import Registry
from reconciler.ports.store import NoLeader
from tests.support.cli.fixtures import KEYS, FakeCluster, TestPdu


def test_a_server_that_blocks_several_groups_is_one_alarm(cluster: FakeCluster) -> None:
    cluster.online().remove(KEYS.session("n1"))
    for server in ("n1", "n2", "n3"):
        cluster.remove(KEYS.server_status(server))
    cluster.put(KEYS.group("jobs"), Ownership(group="jobs", epoch=1, owner="n1", boot_id="boot-n1"))
    failed = {"outcome": FenceOutcome.FAILED, "executor": "n2", "detail": "no BMC"}
    cluster.put(KEYS.fence("n1"), FenceRecord(server="n1", covers=("boot-n1",), **failed))
    shown = cluster.run("status").out
    assert "server/n1: is not proven stopped (no BMC); blocked: jobs, web" in shown
    assert shown.count("no BMC") == shown.count("fence confirm n1") == 1
    for_scripts = json.loads(cluster.run("status", "-o", "json").out)["attention"]
    assert {"group/web", "group/jobs"} <= {item["object"] for item in for_scripts}


def test_a_missing_proof_is_an_alarm_once_the_group_has_a_new_owner(cluster: FakeCluster) -> None:
    parked = Ownership(group="web", epoch=1, previous_owner="n2", proof="none", wanted="offline")
    cluster.online().put(KEYS.group("web"), parked)
    assert "may run twice" not in cluster.run("status").out
    owned = Ownership(group="web", epoch=2, owner="n1", boot_id="boot-n1", proof="none")
    cluster.put(KEYS.group("web"), owned)
    assert "may run twice" in cluster.run("status").out
    cluster.put(KEYS.group("web"), owned.model_copy(update={"previous_owner": "n1"}))
    assert "may run twice" not in cluster.run("status").out


def test_an_agent_without_specs_shows_its_reason_and_the_next_step(cluster: FakeCluster) -> None:
    reason = "resource type 'pool' of acme 1.0 cannot be used"
    status = ServerStatus(server="n1", boot_id="boot-n1", incarnation="", specs_refusal=reason)
    cluster.online().put(KEYS.server_status("n1"), status)
    assert reason not in cluster.run("status").out, "a session proves that it has specs again"
    cluster.remove(KEYS.session("n1"))
    shown = cluster.run("status").out
    assert f"so it supervises no group: {reason}" in shown
    assert "next: on n1: install the extension" in shown


def test_a_group_with_manual_startup_is_no_problem(cluster: FakeCluster) -> None:
    cluster.online().remove(KEYS.group("web"))
    waits = Verdict(group="web", phase=Phase.OFFLINE, next_command="clusterctl start group/web")
    cluster.put(KEYS.verdict("web"), waits)
    assert cluster.run("status", "--check").code == 0


def test_a_failure_is_said_once(cluster: FakeCluster) -> None:
    cluster.online().put(KEYS.group("web"), Ownership(group="web", epoch=3, cause="it broke"))
    failed = Verdict(group="web", phase=Phase.FAILED, reasons=("it broke",))
    cluster.put(KEYS.verdict("web"), failed)
    assert cluster.run("status", "--check").out == "CRITICAL - demo: group/web failed: it broke\n"


def test_a_request_that_waits_is_shown(cluster: FakeCluster) -> None:
    asked = {"who": "ann", "result": "waiting for group db"}
    start = Operation(id="01", kind=OperationKind.START, target="group/web", **asked)
    cluster.online().put(KEYS.operation("01"), start)
    assert (
        "the start requested by ann is pending: waiting for group db" in cluster.run("status").out
    )


def test_a_lost_quorum_is_critical(cluster: FakeCluster) -> None:
    cluster.store_errors.append(NoLeader("no leader"))
    assert cluster.run("status", "--check").code == 2


def test_a_config_sync_conflict_is_shown_once(cluster: FakeCluster) -> None:
    text = "the local version of /etc/shop.conf was replaced"
    monitor = (
        "{apiVersion: clusterctl/v1, kind: Monitor, metadata: {name: check},"
        " spec: {type: custom, target: group/web, command: ['true']}}"
    )
    real = Registry.discover()
    cluster.catalogue = Registry(real.resource_types(), real.monitor_types(), [TestPdu])
    applied = cluster.online().run("apply", "-f", cluster.file("monitor.yaml", monitor))
    assert applied.code == 0, applied.err
    files = ResourceStatus(name="files", type="config-sync", state="active", reason=text)
    report = GroupStatus(group="web", server="n1", epoch=3, phase=Phase.ONLINE, resources=(files,))
    probed = MonitorStatus(
        monitor="check", server="n1", state=MonitorState.HEALTHY, warning=True, reason=text
    )
    cluster.put(KEYS.monitor_status("n1", "check"), probed)
    assert cluster.run("status").out.count(text) == 1
    cluster.put(KEYS.group_status("n1", "web"), report)
    assert cluster.run("status").out.count(text) == 1

    warnings = {"files": (ReadinessWarning(code="config-conflict", text=text),)}
    for server, problems in (("n1", 1), ("n2", 2)):  # a conflict on a standby is another problem
        cluster.remove(KEYS.server_readiness("n1"))
        found = {"checked": {"files": "web"}, "warnings": warnings}
        ready = ServerReadiness(server=server, boot_id=f"boot-{server}", **found)
        cluster.put(KEYS.server_readiness(server), ready)
        assert cluster.run("status").out.count(text) == problems
