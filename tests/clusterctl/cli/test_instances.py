"""A group whose resources run on every server is one group to its users, with a role on each."""

import asyncio
import json
from collections.abc import Callable
from typing import Any

import pytest

from clusterctl.access.visibility import visible_state
from clusterctl.notices.routing import is_selected, item_of, scope_of
from clusterctl.views.cluster_state import ClusterState, parse_kinds
from clusterctl.views.stored import read_records
from clusterctl.web.series import Scrape
from reconciler.decide.effective_specs import specs_of
from reconciler.decide.records import (
    Cordon,
    Failure,
    FenceOutcome,
    FenceRecord,
    GroupStatus,
    Operation,
    Ownership,
    Phase,
    ResourceStatus,
    ServerStatus,
    Verdict,
    Wanted,
)
from reconciler.decide.records.agent_metadata import Attributes
from reconciler.decide.records.maintenance import Pause, pause_name
from reconciler.decide.records.readiness import Lack, LackCode, ServerReadiness
from reconciler.decide.records.roles import RoleChange
from reconciler.decide.snapshot import Stored, resource_digest
from reconciler.events import Severity
from reconciler.repository import SpecRepository
from specs.notifier import NotifierSpec
from specs.spec_set import KINDS
from tests.support.api.given import client_of, site_of
from tests.support.cli.fixtures import KEYS, SPECS, WALL, FakeCluster, SteadyClock
from tests.support.cli.instances import DB, SERVERS, fail, instance, score, with_db
from tests.support.console.shop import event
from tests.support.decide import build
from tests.support.memory_store import MemoryStore

CHANGED = DB.replace("pgdata: /a", "pgdata: /b")


@pytest.fixture
def db(cluster: FakeCluster) -> FakeCluster:
    return with_db(cluster)


def shown(cluster: FakeCluster, *args: str) -> Any:
    return json.loads(cluster.run(*args, "-o", "json").out)


def roles(cluster: FakeCluster) -> list[str]:
    return [one["role"] for one in shown(cluster, "status")["groups"][0]["instances"]]


def alarms(cluster: FakeCluster) -> list[tuple[str, str]]:
    found = shown(cluster, "status")["attention"]
    return [(one["severity"], one["text"]) for one in found if one["object"] == "group/db"]


async def state_of(cluster: FakeCluster) -> ClusterState:
    clock = SteadyClock()
    stored = await SpecRepository(MemoryStore(cluster.state, clock), KEYS).read()
    records = read_records(KEYS, cluster.records(KEYS.root).items())
    return ClusterState(stored, records, WALL, parse_kinds(stored, KINDS, cluster.catalogue))


def test_a_healthy_group_is_one_row_with_its_roles(db: FakeCluster) -> None:
    status = shown(db, "status")
    assert (status["state"], [one["name"] for one in status["groups"]]) == ("ok", ["db", "web"])
    for command in (("status",), ("get", "groups")):
        assert "● n1 primary  ● n2 replica  ● n3 replica" in db.run(*command).out
    pg = shown(db, "get", "resource/pg")[0]["status"]
    assert (pg["type"], pg["state"], pg["activeOn"]) == ("ocf", "active", list(SERVERS))
    assert db.run("wait", "db", "--for", "healthy").code == 0
    assert db.run("describe", "group/db@n1").code == 2


def test_a_failed_replica_is_a_warning_everywhere_and_no_derived_name_shows(
    db: FakeCluster,
) -> None:
    fail(db, "n2")
    problem = "pg failed to start: no data directory"
    assert alarms(db) == [("warning", f"the instance on n2 has failed: {problem}")]
    for line in (
        "status",
        "status -o json",
        "get groups -o wide",
        "get resources -o wide",
        "describe db",
        "why db",
        "why pg",
        "doctor",
        "drift",
        "wait db --for healthy --timeout 1s",
    ):
        result = db.run(*line.split())
        text = result.out + result.err
        assert problem in text, line
        assert "@n" not in text, line
        assert "primary-role" not in text, line
    assert shown(db, "why", "db")["next"].endswith("clusterctl clear group/db")
    assert shown(db, "get", "resource/pg")[0]["status"]["state"] == "partial"


def test_a_replica_without_a_report_is_a_warning(db: FakeCluster) -> None:
    db.remove(KEYS.group_status("n3", "db@n3"))
    assert roles(db) == ["primary", "replica", "starting"]
    assert [severity for severity, _ in alarms(db)] == ["warning"]


def lose(cluster: FakeCluster, server: str) -> None:
    cluster.remove(KEYS.session(server))


def drain(cluster: FakeCluster, server: str) -> None:
    name = f"db@{server}"
    cluster.put(KEYS.cordon(server), Cordon(server=server))
    cluster.put(KEYS.group(name), Ownership(group=name, epoch=1, follows="db"))


def drain_and_lose(cluster: FakeCluster, server: str) -> None:
    drain(cluster, server)
    lose(cluster, server)


def drain_after_a_failure(cluster: FakeCluster, server: str) -> None:
    drain(cluster, server)
    fail(cluster, server)


@pytest.mark.parametrize(
    ("remove", "role"), [(lose, "unknown"), (drain, "stopped"), (drain_after_a_failure, "failed")]
)
def test_the_instance_of_a_lost_or_drained_server_adds_no_alarm(db, remove, role) -> None:
    remove(db, "n3")
    assert roles(db) == ["primary", "replica", role]
    assert alarms(db) == []
    assert shown(db, "status")["state"] == "degraded"


@pytest.mark.parametrize(
    ("on_n2", "on_n3", "away", "step"),
    [
        (lose, lose, "n2, n3", "clusterctl describe server/n2"),
        (drain, drain, "n2, n3", "clusterctl undrain n2"),
        (lose, drain, "n2, n3", "clusterctl undrain n3"),
        (drain_and_lose, lose, "n2, n3", "clusterctl describe server/n2"),
        (fail, drain, "n3", "clusterctl undrain n3"),
    ],
)
def test_a_primary_without_a_replica_is_a_warning(db, on_n2, on_n3, away, step) -> None:
    on_n2(db, "n2")
    on_n3(db, "n3")
    text = (
        f"no replica is known to run (drained or not reporting: {away}): "
        "writes may have no second copy, or wait for one if replication is synchronous"
    )
    warning = {"severity": "warning", "object": "group/db", "text": text, "next": step}
    assert warning in shown(db, "status")["attention"]
    assert "no replica is known to run" in db.run("status").out
    # A script that waits for the group during maintenance must not wait for the absent server.
    code = db.run("wait", "db", "--for", "healthy", "--timeout", "1s").code
    assert (code == 0) == (on_n2 is not fail)


def test_only_a_running_primary_misses_its_replicas(db: FakeCluster) -> None:
    drain(db, "n2")
    drain(db, "n3")
    instance(db, "n1", "replica")
    assert not any("no replica" in text for _, text in alarms(db))
    instance(db, "n1", "primary")
    assert any("no replica" in text for _, text in alarms(db))
    # Without the promotion in its owner's report, the group's resource is `all-primary`.
    db.put(
        KEYS.group_status("n1", "db"),
        GroupStatus(group="db", server="n1", epoch=1, phase=Phase.ONLINE),
    )
    assert alarms(db) == []


def test_an_owner_that_is_being_drained_is_no_absent_replica(db: FakeCluster) -> None:
    drain(db, "n2")
    drain(db, "n3")
    db.put(KEYS.cordon("n1"), Cordon(server="n1"))
    assert any("(drained or not reporting: n2, n3)" in text for _, text in alarms(db))


def test_a_stopping_group_misses_no_replica(db: FakeCluster) -> None:
    drain(db, "n2")
    drain(db, "n3")
    role = ResourceStatus(name="pg", type="primary-role", state="active")
    report = GroupStatus(group="db", server="n1", epoch=1, phase=Phase.STOPPING, resources=(role,))
    db.put(KEYS.group_status("n1", "db"), report)
    assert alarms(db) == [("warning", "stopping: pg is not demoted on n1 yet")]


def test_wrong_roles_and_scores_are_not_green(db: FakeCluster) -> None:
    score(db, "n2", "-INFINITY")
    assert alarms(db) == []
    score(db, "n3", "-1")
    assert ["cannot be promoted" in text for _, text in alarms(db)] == [True, True]
    instance(db, "n3", "primary")
    assert alarms(db)[0] == (
        "critical",
        "n1 and n3 are primaries: demote or stop all but one by hand",
    )


def test_a_replica_that_was_promoted_by_hand_needs_a_person(db: FakeCluster) -> None:
    db.put(KEYS.attributes("n3"), Attributes(kept={"diverged-pg": "true"}))
    assert ["promoted by hand" in text for _, text in alarms(db)] == [True]


def test_a_group_is_stopping_until_its_instances_have_stopped(db: FakeCluster) -> None:
    db.put(KEYS.group("db"), Ownership(group="db", epoch=1, wanted=Wanted.OFFLINE))
    assert shown(db, "get", "group/db")[0]["status"]["phase"] == "stopping"
    refused = db.run("delete", "resource/pg")
    assert (refused.code, "active on n1, n2, n3" in refused.err) == (5, True)
    for name in (f"db@{server}" for server in SERVERS):
        db.put(KEYS.group(name), Ownership(group=name, epoch=1, follows="db"))
    assert (roles(db), alarms(db)) == (["stopped"] * 3, [])


def test_a_missing_prerequisite_of_an_instance_is_shown_for_its_group(db: FakeCluster) -> None:
    lacks = {"pg@n2": (Lack(code=LackCode.AGENT, name="pgsqlms"),)}
    report = ServerReadiness(
        server="n2", boot_id="boot-n2", checked={"pg@n2": "db@n2"}, lacks=lacks
    )
    db.put(KEYS.server_readiness("n2"), report)
    assert alarms(db) == [("warning", "db can't go to n2: agent pgsqlms is missing on that server")]


def test_why_shows_scores_labels_and_attributes(db: FakeCluster) -> None:
    rules = "placement: [{attribute: pingd, atLeast: 1}, {label: zone, rule: prefer}]"
    db.put(KEYS.attributes("n1"), Attributes(kept={"pingd": "3", "master-pg": "7"}))
    path = db.file("db.yaml", DB.replace("n3]}", f"n3], {rules}}}"))
    assert db.run("apply", "-f", path, "--yes").code == 0
    told = shown(db, "why", "db")
    assert [one["score"] for one in told["instances"]] == ["7", "990", "1000"]
    assert told["more"]["placement on n1"] == (
        "attribute pingd is 3; label zone is not set (preferred: not met)"
    )
    assert told["more"]["placement on n2"].startswith("attribute pingd is not set (required")


def test_the_restart_of_instances_is_one_operation(db: FakeCluster) -> None:
    db.answers["restart"] = True, "restarted on n1, n2, n3"
    result = db.run("restart", "resource/pg", "--timeout", "5s")
    assert (result.code, "restarted on n1, n2, n3" in result.out) == (0, True)
    assert [(one.target, one.for_s) for one in db.operations()] == [("resource/pg", 5.0)]
    db.answers["restart"] = False, "the restart has halted"
    assert db.run("restart", "pg").code == 6
    db.answers, db.refuses = {}, {"restart": "n2 is not healthy"}
    assert db.run("restart", "pg").code == 5


def test_plan_names_the_group_and_its_servers(db: FakeCluster) -> None:
    def effects(text: str) -> list[tuple[str, str, Any]]:
        found = shown(db, "plan", "-f", db.file("new.yaml", text))["effects"]
        return [(one["group"], one["kind"], one.get("servers") or one["startsOn"]) for one in found]

    assert effects(CHANGED) == [("db", "rolling-restart", ["n2", "n3", "n1"])]
    assert effects(DB.replace("n1, n2", "n2")) == [("db", "stop", ["n1"]), ("db", "move", "n3")]
    other = DB.replace("db", "x").replace("pg}", "y}").replace(".101", ".102")
    assert effects(other) == [("x", "start", list(SERVERS)), ("x", "start", "n1")]
    fail(db, "n2")
    assert ("db", "start", ["n2"]) in effects(CHANGED)


def roll(cluster: FakeCluster, second: Callable[[dict[str, str]], None]) -> tuple[int, str]:
    """Apply a change with --wait. All servers read it; `second` gets the new digests."""

    async def agents() -> None:
        while (state := await state_of(cluster)).revision < 3:  # noqa: ASYNC110
            await asyncio.sleep(0.01)
        specs = specs_of(state.specs, 3) if state.specs else None
        assert specs is not None
        for server in SERVERS:
            status = ServerStatus(
                server=server, boot_id=f"boot-{server}", revision=3, incarnation=f"i{server[1]}"
            )
            cluster.put(KEYS.server_status(server), status)
            role = "primary" if server == "n1" else "replica"
            instance(cluster, server, role, revision=3, outdated=True)
        second({name: resource_digest(one) for name, one in specs.resources.items()})

    cluster.background.append(agents)
    path = cluster.file("db.yaml", CHANGED)
    result = cluster.run("apply", "-f", path, "--yes", "--wait", "--timeout", "3s")
    cluster.background.clear()
    return result.code, result.err


@pytest.mark.parametrize(("restarted", "code"), [(SERVERS, 0), (("n2", "n3"), 7)])
def test_apply_waits_for_the_last_instance(
    db: FakeCluster, restarted: tuple[str, ...], code: int
) -> None:
    def restart(digests: dict[str, str]) -> None:
        for server in restarted:
            role = "primary" if server == "n1" else "replica"
            instance(db, server, role, epoch=2, revision=3, proven=digests)

    found, text = roll(db, restart)
    assert found == code, text
    assert ("the instance on n1 is a primary (outdated)" in text) == bool(code)


def test_apply_reports_a_halted_rolling_restart(db: FakeCluster) -> None:
    code, text = roll(db, lambda _: fail(db, "n2", epoch=2))
    assert code == 6, text
    assert "halted, and the previous spec runs on n1, n3: the instance on n2 has failed" in text
    assert "clusterctl rollback --to 2" in text
    assert any(text.startswith("runs with an older spec on n1, n3") for _, text in alarms(db))


def test_simulate_promotes_by_score_and_shows_one_row(db: FakeCluster) -> None:
    result = shown(db, "simulate", "--kill", "n1")
    assert result["survived"]
    assert "@" not in json.dumps(result)
    assert result["groups"][0]["instances"] == {"n1": "stopped", "n2": "replica", "n3": "primary"}
    files = db.file("all.yaml", f"{SPECS}---\n{DB.replace('n1, n2, n3', 'n2, n3')}")
    assert shown(db, "simulate", "-f", files, "--kill", "n2")["groups"][0]["after"] == ["n3"]


def test_simulate_assumes_the_attributes_of_files(db: FakeCluster) -> None:
    placed = DB.replace("servers: [n1, n2, n3]", "placement: [{attribute: pingd, atLeast: 5}]")
    result = shown(
        db, "simulate", "-f", db.file("all.yaml", f"{SPECS}---\n{placed}"), "--kill", "n1"
    )
    assert result["groups"][0]["after"] == ["n2"]
    assert "assumed to have the attributes" in json.dumps(result)


def test_only_a_lost_primary_needs_all_its_replicas(db: FakeCluster) -> None:
    """The replicas of this cluster do not report that they have followed the primary."""
    db.put(KEYS.change("db"), RoleChange(group="db", primary="n1"))
    assert not shown(db, "simulate", "--kill", "n1")["survived"]

    async def planned_move() -> str:
        async with client_of(site_of(db.state, db.catalogue)) as client:
            asked = {"verb": "move", "target": "group/db"}
            return (await client.post("/api/v1/operations/plan", json=asked)).text

    assert '"startsOn":"n3"' in asyncio.run(planned_move()).replace(" ", "")


def test_the_group_is_not_renamed_while_a_lost_primary_has_no_successor(db: FakeCluster) -> None:
    db.put(KEYS.change("db"), RoleChange(group="db", primary="n1"))
    db.put(KEYS.group("db"), Ownership(group="db", epoch=1, wanted=Wanted.OFFLINE))
    renamed = DB.replace("name: db}", "name: sql}").replace("group: db", "group: sql")
    assert "has no successor yet" in db.run("plan", "-f", db.file("new.yaml", renamed)).err


def test_resume_warns_of_a_second_primary(db: FakeCluster) -> None:
    db.put(KEYS.pause(pause_name("group/db")), Pause(target="group/db", for_s=600.0, revision=2))
    instance(db, "n2", "primary")
    told = db.run("--timeout", "1s", "resume", "db", "--dry-run")
    assert "the primary on n2 will be demoted" in told.out, told.err


def test_resume_names_two_primaries_that_were_promoted_by_hand(db: FakeCluster) -> None:
    db.put(KEYS.pause(pause_name("group/db")), Pause(target="group/db", for_s=600.0, revision=2))
    for number, server in enumerate(("n2", "n1"), 1):
        instance(db, server, "primary")
        db.put(KEYS.attributes(server), Attributes(kept={"promoted-in-pause-pg": str(number)}))
    told = db.run("--timeout", "1s", "resume", "db", "--dry-run")
    assert "n1 and n2 are primaries" in told.out, told.err
    assert "will be demoted" not in told.out


def test_resume_warns_of_a_primary_on_a_rebooted_server(db: FakeCluster) -> None:
    db.put(KEYS.pause(pause_name("group/db")), Pause(target="group/db", for_s=600.0, revision=2))
    db.put(KEYS.attributes("n2"), Attributes(kept={"probed-primary-pg": "boot-n2"}))
    told = db.run("--timeout", "1s", "resume", "db", "--dry-run")
    assert "the primary on n2 will be demoted" in told.out, told.err


def test_resume_warns_of_a_server_that_cannot_check_its_instance(db: FakeCluster) -> None:
    db.put(KEYS.pause(pause_name("group/db")), Pause(target="group/db", for_s=600.0, revision=2))
    db.put(KEYS.attributes("n2"), Attributes(kept={"unchecked-since-pause-pg": "boot-n2"}))
    instance(db, "n1", "replica")
    resume = ("--timeout", "1s", "resume", "db", "--dry-run")
    assert "stays blocked" not in db.run(*resume).out
    db.remove(KEYS.session("n2"))
    assert "stays blocked, because n2 may have been promoted by hand" in db.run(*resume).out


@pytest.mark.parametrize("mark", ["unchecked-since-pause-pg", "promoted-in-pause-pg"])
@pytest.mark.parametrize("edit", [("[n1, n2, n3]", "[n1, n2]"), ("{name: pg}", "{name: pg2}")])
def test_a_change_does_not_hide_a_promotion_by_hand(
    db: FakeCluster, mark: str, edit: tuple[str, str]
) -> None:
    file = db.file("db.yaml", f"{SPECS}---\n{CHANGED.replace(*edit)}")
    words = ("--timeout", "1s", "apply", file, "--prune", "--stop", "--dry-run")
    assert "promoted by hand" not in db.run(*words).err
    db.put(KEYS.attributes("n3"), Attributes(kept={mark: "1"}))
    told = db.run(*words)
    assert "promoted by hand on n3" in " ".join(told.err.split())
    assert told.code == 5


@pytest.mark.parametrize("found", ["true", "true@1", "false"])
@pytest.mark.parametrize("edit", [("[n1, n2, n3]", "[n1, n2]"), ("{name: pg}", "{name: pg2}")])
def test_a_change_does_not_hide_the_primary_of_the_first_apply(
    db: FakeCluster, found: str, edit: tuple[str, str]
) -> None:
    file = db.file("db.yaml", f"{SPECS}---\n{CHANGED.replace(*edit)}")
    db.put(KEYS.attributes("n3"), Attributes(kept={"found-primary-pg": found}))
    told = db.run("--timeout", "1s", "apply", file, "--prune", "--stop", "--dry-run")
    assert (told.code == 5 and "n3 may have the only data" in told.err) is (found != "false")


@pytest.mark.parametrize("gone", ["resource/pg", "server/n3"])
@pytest.mark.parametrize("mark", ["unchecked-since-pause", "promoted-in-pause", "probed-primary"])
def test_a_possible_primary_is_forgotten_only_when_it_is_off(
    db: FakeCluster, gone: str, mark: str
) -> None:
    db.put(KEYS.attributes("n3"), Attributes(kept={f"{mark}-pg": "1"}))
    db.put(KEYS.server_readiness("n3"), ServerReadiness(server="n3", boot_id="boot-n3"))
    db.remove(KEYS.session("n3"))
    assert db.run("--timeout", "1s", "set", "group/db", "servers-", "--yes").code == 0
    delete = ("--timeout", "1s", "delete", gone, "--yes", "--dry-run")
    for boot, is_refused in (("an-earlier-boot", True), ("boot-n3", False)):
        off = FenceOutcome.CONFIRMED_BY_PERSON
        db.put(
            KEYS.fence("n3"), FenceRecord(server="n3", covers=(boot,), outcome=off, executor="n1")
        )
        told = " ".join(db.run(*delete).err.split())
        if gone == "server/n3" and mark != "probed-primary":  # only a forced start gives it up
            assert "may have been promoted by hand on n3" in told
        else:
            assert ("n3 may run a primary" in told) is is_refused


def test_a_silent_primary_that_was_started_by_hand_stays_on_the_list(db: FakeCluster) -> None:
    db.put(KEYS.attributes("n3"), Attributes(kept={"probed-primary-pg": "boot-n3"}))
    db.remove(KEYS.session("n3"))
    told = db.run("--timeout", "1s", "set", "group/db", "servers=[n1, n2]", "--yes")
    assert (told.code, "n3 may run a primary" in told.err) == (5, True)


def test_accepting_the_loss_of_commits_needs_a_server(db: FakeCluster) -> None:
    start = ("start", "db", "--accept-data-loss", "--no-wait")
    assert "--to" in db.run(*start).err
    assert not db.records(KEYS.operations)
    assert db.run(*start, "--to", "n2").code == 0
    assert Operation.from_bytes(*db.records(KEYS.operations).values()).forced == "n2"


def test_events_and_notifications_find_an_instance_by_its_group(db: FakeCluster) -> None:
    failed = event("group_failed", 1, "n2", group="db@n2", reason="pg@n2 has exited")
    db.put(f"{KEYS.events}{failed.id}", failed)
    assert "group_failed" in db.run("events", "--group", "db").out
    assert "group_failed" not in db.run("events", "--group", "web").out
    item = item_of(failed)
    assert (item.subject, item.severity) == ("group/db", Severity.WARNING)
    assert item.line.startswith("group/db, instance on n2: group failed: pg has exited")
    routes = {"routes": [{"groups": ["db"]}], "syslog": {}}
    assert is_selected(item, NotifierSpec.model_validate(routes), {})
    others = (event("group_online", 2, "n1", group=name) for name in ("db", "db@n1"))
    assert scope_of(item) not in {scope_of(item_of(one)) for one in others}


def test_metrics_and_limited_callers_see_the_roles(db: FakeCluster) -> None:
    fail(db, "n2")
    state = asyncio.run(state_of(db))
    text = Scrape("demo", "n3", None, state, ()).text().decode()
    for sample in (
        'instance_role{cluster="demo",group="db",role="primary",server="n1"} 1.0',
        'instance_healthy{cluster="demo",group="db",server="n2"} 0.0',
        'resource_active{cluster="demo",group="db",resource="pg",server="n3"} 1.0',
    ):
        assert sample in text
    assert "@" not in text
    assert visible_state(state, ["db"]).group("db").instances == state.group("db").instances
    assert not visible_state(state, ["web"]).records.instances_of


def test_the_console_shows_the_roles(db: FakeCluster) -> None:
    async def pages() -> None:
        async with client_of(site_of(db.state, db.catalogue)) as client:
            for path in ("/", "/groups", "/group/db", "/resource/pg"):
                answer = await client.get(path)
                assert answer.status_code == 200, path
                assert "primary-role" not in answer.text
                assert "group/db@" not in answer.text
                assert "replica" in answer.text, path
                assert "failed" in answer.text, path

    fail(db, "n2")
    asyncio.run(pages())


def test_the_verdict_of_a_removed_instance_is_deleted() -> None:
    scene = build.Scene()
    scene.tables["verdicts"]["web@n3"] = Stored(Verdict(group="web@n3", phase=Phase.OFFLINE), 1, 0)
    scene.store(scene.decide())
    assert "web@n3" not in scene.tables["verdicts"]


def test_a_group_whose_own_instance_has_failed_is_critical(db: FakeCluster) -> None:
    fail(db, "n1")
    assert ("critical", "does not serve: it runs on n1, whose instance has failed") in alarms(db)


@pytest.mark.parametrize("phase", [Phase.STARTING, Phase.STOPPING])
def test_it_stays_critical_during_each_retry(db: FakeCluster, phase: Phase) -> None:
    critical = ("critical", "does not serve: it runs on n1, whose instance has failed")
    failure = Failure(server="n1", epoch=1, reason="no data directory", at_wall=WALL)
    db.put(KEYS.verdict("db@n1"), Verdict(group="db@n1", phase=phase, failures=(failure,)))
    instance(db, "n1", "stopped", epoch=2, state="inactive", phase=phase)
    assert roles(db)[0] == phase.value
    assert critical in alarms(db)
    instance(db, "n1", "primary", epoch=2)
    assert critical not in alarms(db)
    instance(db, "n1", "stopped", epoch=3, state="inactive", phase=phase)  # a planned restart
    assert critical not in alarms(db)


def test_a_slow_promotion_is_named(db: FakeCluster) -> None:
    instance(db, "n1", "replica")
    role = (ResourceStatus(name="pg", type="primary-role", state="inactive"),)
    status = GroupStatus(group="db", server="n1", epoch=1, phase=Phase.STARTING, resources=role)
    db.put(KEYS.group_status("n1", "db"), status)
    assert alarms(db) == [("warning", "starting: pg is not promoted on n1 yet")]


def test_doctor_warns_of_placement_rules_that_leave_no_standby(db: FakeCluster) -> None:
    def findings() -> list[tuple[str, str]]:
        return [(c["result"], c["reason"]) for c in shown(db, "doctor") if c["id"] == "placement"]

    path = db.file("db.yaml", DB.replace("n3]}", "n3], placement: [{attribute: pingd}]}"))
    assert db.run("apply", "-f", path, "--yes").code == 0
    ((result, text),) = findings()
    assert (result, "n2: attribute pingd is not set" in text) == ("WARN", True)
    db.put(KEYS.attributes("n3"), Attributes(kept={"pingd": "1"}))
    assert findings() == [("PASS", "its rules allow n3")]
    assert "runs primary-replica" in db.run("topology").out


def test_apply_demotes_no_primary_for_a_removal_that_it_would_refuse(db: FakeCluster) -> None:
    group, _, address = DB.split("---\n")
    rest = db.file("db.yaml", f"{SPECS}---\n{group}---\n{address}")
    result = db.run("apply", "-f", rest, "--prune", "--stop", "--yes")
    assert (result.code, db.operations()) == (5, [])
    assert "clusterctl stop group/db" in result.err
    db.refuses["stop"] = "not now"
    db.run("apply", "-f", db.file("db.yaml", SPECS), "--prune", "--stop", "--yes")
    assert [one.target for one in db.operations()] == ["group/db"]


def test_a_server_that_never_joined_can_be_confirmed_for_the_first_promotion(
    cluster: FakeCluster,
) -> None:
    cluster.applied().answers["confirm-fence"] = (True, "n2 is now treated as off")
    cluster.put(KEYS.attributes("n1"), Attributes(kept={"found-primary-pg": "false"}))
    assert cluster.run("fence", "confirm", "n2", "--yes-i-mean", "n2").code == 0
    assert cluster.operations()[0].boot_id == "before-generation-0"


@pytest.mark.parametrize(
    ("is_specified", "groups", "is_refused"),
    [
        (True, {"db": {"epoch": 0}}, False),
        (True, {"db": {"proven": {}}}, True),
        (True, {"db": {"left_on": "n1", "proven": {"pg": "digest"}}}, True),
        (False, {"db": {"proven": {}}}, False),
        (False, {"db": {"proven": {"pg": "digest"}}}, True),
        (False, {"db": {"proven": {"pg": ""}}}, True),
        (False, {"db": {"proven": {"pg": "digest"}}, "db@n1": {}}, False),
        (False, {"db": {"owner": "n1", "proven": {"pg": "digest"}}, "db@n1": {}}, True),
    ],
)
def test_a_resource_that_has_run_alone_cannot_get_roles(
    cluster: FakeCluster, is_specified, groups, is_refused
) -> None:
    cluster.monkeypatch.setattr("clusterctl.client.agent_inquiry.REPLY_TIMEOUT_S", 0.01)
    cluster.applied()
    if is_specified:
        alone = DB.replace("primary-replica", "once")
        assert cluster.run("apply", "-f", cluster.file("db.yaml", alone)).code == 0
    for name, fields in groups.items():
        cluster.put(KEYS.group(name), Ownership(**{"group": name, "epoch": 1, **fields}))
    told = cluster.run("apply", "-f", cluster.file("db.yaml", DB))
    assert (told.code, "without roles" in told.err) == (5 if is_refused else 0, is_refused)


@pytest.mark.parametrize(
    ("runs", "digest", "name", "refusal"),
    [
        ("once", "digest", "db", "without roles"),
        ("primary-replica", "restored", "db", "last primary"),
        ("primary-replica", "restored", "pg", "last primary"),
    ],
)
def test_a_rename_does_not_leave_the_first_primary_to_the_scores(
    cluster: FakeCluster, runs, digest, name, refusal
) -> None:
    cluster.monkeypatch.setattr("clusterctl.client.agent_inquiry.REPLY_TIMEOUT_S", 0.01)
    specs = DB.replace("pgsqlms", "redis")
    before = cluster.file("db.yaml", specs.replace("primary-replica", runs))
    assert cluster.applied().run("apply", "-f", before, "--source", "db").code == 0
    stopped = Ownership(group="db", epoch=1, wanted="offline", proven={"pg": digest})
    cluster.put(KEYS.group("db"), stopped)
    after = cluster.file("db.yaml", specs.replace(f": {name}", ": renamed"))
    told = cluster.run("apply", "-f", after, "--source", "db", "--prune", "--yes")
    assert (told.code, refusal in told.err) == (5, True), told.err
