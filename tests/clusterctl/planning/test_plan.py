"""Nothing stops by surprise: plans, saved plans, the question, and the progress."""

import asyncio
import errno
import json
import re
from collections.abc import Callable
from pathlib import Path
from unittest.mock import Mock

import pytest

from reconciler.decide.records import (
    EventRecord,
    GroupStatus,
    Phase,
    ResourceStatus,
    ServerStatus,
)
from reconciler.decide.records.maintenance import Pause
from reconciler.ports.store import NoLeader
from specs.editing.text_edit import data_of
from tests.clusterctl.planning.apply_effects_setup import failed
from tests.support.cli.apply_setup import NEW
from tests.support.cli.check_setup import SITE, WEB
from tests.support.cli.fixtures import KEYS, SPECS, WALL, FakeCluster, SteadyClock
from tests.support.memory_store import MemoryStore
from tests.support.planning.plan_setup import on_n2

RESTART = SPECS.replace("10.77.2.100", "10.77.2.101")


def revisions(cluster: FakeCluster) -> int:
    return len(cluster.records(KEYS.revisions))


def step(cluster: FakeCluster, what: str, resource: str, took_ms: float, at: float = 0.0) -> None:
    name = f"{len(cluster.records(KEYS.events)):026d}"
    fields = {"group": "web", "resource": resource, "duration_ms": took_ms}
    event = EventRecord(
        id=name, name=f"resource_{what}", server="n1", at_wall=WALL + at, fields=fields
    )
    cluster.put(KEYS.events + name, event)


def at_a_terminal(cluster: FakeCluster) -> None:
    cluster.monkeypatch.setattr("clusterctl.cli.apply_dialog.on_terminal", lambda: True)


def after_the_apply(cluster: FakeCluster, act: Callable[[], None]) -> None:
    async def agents() -> None:
        async for _ in MemoryStore(cluster.state, SteadyClock()).watch(KEYS.head):
            if revisions(cluster) == 2:
                for name in ("n1", "n2", "n3"):
                    status = ServerStatus(server=name, boot_id="", incarnation="", revision=2)
                    cluster.put(KEYS.server_status(name), status)
                act()

    cluster.background.append(agents)


def test_a_plan_estimates_the_outage_from_earlier_starts(cluster: FakeCluster) -> None:
    cluster.online()
    for took in (1000, 5000, 2000):
        step(cluster, "started", "web-server", took)
        step(cluster, "started", "web-ip", 100)
    result = cluster.run("plan", cluster.file("a.yaml", RESTART))
    assert "restart on n1 (down for about 2.1 s, at worst 5.1 s in 3 starts, plus the" in result.out
    assert (result.code, result.err.endswith("--if-revision 1\n"), revisions(cluster)) == (
        1,
        True,
        1,
    )


def test_a_group_that_can_start_nowhere_is_named(cluster: FakeCluster) -> None:
    cluster.online().remove(KEYS.session("n3"))
    result = cluster.run("diff", cluster.file("db.yaml", NEW.replace("n1", "n3")))
    assert "effect: group/db: starts nowhere: " in result.out
    assert "not in your files: group/web, resource/web-ip, resource/web-server\n" in result.err


def test_a_saved_plan_is_applied_once_and_without_its_files(cluster: FakeCluster) -> None:
    path, saved = (
        Path(cluster.online().file("site/a.yaml", RESTART)),
        cluster.file("site/p.json", ""),
    )
    cluster.run("plan", str(path), "--save", saved)
    assert cluster.run("check", str(path.parent)).out == "7 objects, no errors\n"
    path.unlink()
    assert cluster.run("apply", saved).err.endswith(f"next: clusterctl apply --plan {saved}\n")
    whole = Path(saved).read_text()
    for damaged in (whole[:200], whole.replace("2.101", "2.102")):
        assert cluster.run("apply", "--plan", cluster.file("bad.json", damaged)).code == 2
    at_a_terminal(cluster)
    assert "→ 10.77.2.101/24" in cluster.run("apply", "--plan", saved, "--no-wait").out
    again = cluster.run("apply", "--plan", saved)
    assert (again.code, "made at r1, and the specs are at r2" in again.err) == (4, True)


def test_a_plan_is_stale_once_it_would_stop_something_else(cluster: FakeCluster) -> None:
    saved = cluster.online().file("p.json", "")
    cluster.run("plan", cluster.file("a.yaml", SPECS.replace("[n1, n2]", "[n1]")), "--save", saved)
    on_n2(cluster)
    result = cluster.run("apply", "--plan", saved)
    assert (result.code, "moves from n2 to n1" in result.err, revisions(cluster)) == (4, True, 1)


def test_only_a_stop_needs_an_answer_and_only_at_a_terminal(cluster: FakeCluster) -> None:
    restart = ("apply", cluster.online().file("a.yaml", RESTART), "--no-wait")
    assert cluster.run(*restart).code == 0
    at_a_terminal(cluster)
    declined = cluster.run("rollback", stdin=b"\n")
    assert (declined.code, "restart on n1" in declined.err, revisions(cluster)) == (5, True, 2)
    assert cluster.run("rollback", "--no-wait", stdin=b"y\n").out.endswith("r3 (as r1)\n")
    assert cluster.run(*restart).code == 130
    assert cluster.run(*restart, "--yes").code == 0
    assert cluster.run("apply", cluster.file("db.yaml", NEW), "--no-wait").code == 0
    assert revisions(cluster) == 5


def test_a_yes_counts_only_for_what_was_shown(cluster: FakeCluster) -> None:
    at_a_terminal(cluster.online())
    cluster.monkeypatch.setattr("click.confirm", lambda *_, **__: on_n2(cluster) or True)
    assert (cluster.run("apply", cluster.file("a.yaml", RESTART)).code, revisions(cluster)) == (
        4,
        1,
    )


def test_if_revision_keeps_the_change_of_somebody_else(cluster: FakeCluster) -> None:
    first = cluster.applied().run("apply", cluster.file("db.yaml", NEW), "--if-revision", "1")
    assert "W0603" in first.err
    late = cluster.run("apply", cluster.file("a.yaml", RESTART), "--if-revision", "1")
    assert (late.code, late.err.splitlines()[-1]) == (4, "next: clusterctl diff --rev 1..2")
    assert cluster.run("apply", cluster.file("a.yaml", RESTART)).err == ""  # not their warning


@pytest.mark.parametrize(("answer", "code"), [((False, "stuck"), 6), ((True, "started again"), 5)])
def test_nothing_is_removed_unless_it_has_stopped(
    cluster: FakeCluster, answer: tuple[bool, str], code: int
) -> None:
    path = cluster.online().file("a.yaml", SITE)
    assert (
        "apply would refuse this change:\n  group/web is"
        in cluster.run("diff", path, "--prune").out
    )
    cluster.answers["stop"] = answer
    result = cluster.run("apply", path, "--prune", "--stop")
    assert (result.code, revisions(cluster)) == (code, 1)
    assert [one.target for one in cluster.operations()] == ["group/web"]
    assert result.err.endswith("start them again: clusterctl start group/web\n")


def test_the_outage_is_from_the_first_stop_to_the_last_start(cluster: FakeCluster) -> None:
    def restart() -> None:
        step(cluster, "stopped", "web-server", 500, at=1.0)
        step(cluster, "started", "web-server", 900, at=3.0)
        up = [ResourceStatus(name=n, type="", state="active") for n in ("web-ip", "web-server")]
        report = GroupStatus(
            group="web", server="n1", epoch=3, phase=Phase.ONLINE, revision=2, resources=tuple(up)
        )
        cluster.put(KEYS.group_status("n1", "web"), report)

    step(cluster.online(), "stopped", "web-server", 500, at=-60.0)
    after_the_apply(cluster, restart)
    result = cluster.run("apply", cluster.file("a.yaml", RESTART), "--wait", "-o", "json")
    assert [(o["result"], o["outageMs"]) for o in json.loads(result.out)["outcomes"]] == [
        ("done", 2500)
    ]
    assert result.err.count("n1: web-server has stopped (500 ms)") == 1


def test_wait_ends_with_the_way_back_if_the_group_fails_or_is_late(cluster: FakeCluster) -> None:
    after_the_apply(cluster.online(), lambda: failed(cluster))
    result = cluster.run("apply", cluster.file("a.yaml", RESTART), "--wait")
    assert (result.code, result.err.endswith("clusterctl rollback --to 1\n")) == (6, True)
    late = cluster.run("set", "web", "labels.a=b", "--wait", "--wait-timeout", "10ms")
    assert (late.code, "server/n1 has not read r3" in late.err) == (7, True)


def test_prune_says_why_it_needs_the_cluster_in_the_files(cluster: FakeCluster) -> None:
    result = cluster.applied().run("apply", cluster.file("a.yaml", WEB), "--prune", "--yes")
    assert (result.code, "get cluster,servers -o yaml" in result.err) == (2, True)


def test_a_pause_hides_no_effect(cluster: FakeCluster) -> None:
    cluster.online().put(KEYS.pause("cluster"), Pause(target="cluster", until_wall=WALL + 60))
    result = cluster.run("plan", cluster.file("a.yaml", SPECS.replace("[n1, n2]", "[n2]")))
    assert "group/web: after the pause, moves from n1 to n2" in result.out


def test_older_agents_get_only_texts_that_they_can_read(cluster: FakeCluster) -> None:
    cluster.online()
    escaped = {**data_of(NEW), "metadata": {"name": "db", "labels": {"a": "\U00020bb7"}}}
    for text in (NEW.replace("kind: ", "kind:\t"), f"%YAML 1.2\n---\n{NEW}", json.dumps(escaped)):
        refused = cluster.run("apply", path := cluster.file("db.yaml", text))
        assert refused.code == 5
        cluster.run(*refused.err.partition("next: clusterctl")[2].split())
        assert cluster.run("apply", path).code == 0


def test_a_pause_refuses_a_prune_before_any_stop(cluster: FakeCluster) -> None:
    cluster.online().put(KEYS.pause("group.web"), Pause(target="group/web", until_wall=WALL + 60))
    for verb in ("plan", "apply"):
        result = cluster.run(verb, cluster.file("a.yaml", SITE), "--prune", "--stop")
        assert (result.code, "group/web is paused" in result.out + result.err) == (5, True)
    assert not cluster.operations()


@pytest.mark.parametrize(
    ("where", "error", "said"),
    [
        ("planning.progress.store_position", NoLeader(), "r2 is applied, .* no quorum"),
        ("planning.progress.follow", NoLeader(), "r2 is applied, .* no quorum"),
        ("render.plan.painted_changes", OSError(errno.ENOSPC, "full"), "r2 is applied, .* full"),
        ("planning.apply._store", asyncio.CancelledError(), "may have been stored"),
    ],
)
def test_a_change_that_breaks_off_says_whether_it_is_stored(
    cluster: FakeCluster, where: str, error: BaseException, said: str
) -> None:
    cluster.online().monkeypatch.setattr(f"clusterctl.{where}", Mock(side_effect=error))
    result = cluster.run("set", "web", "labels.a=b", "--wait", "--wait-timeout", "10ms")
    assert re.search(said, result.err)


def test_the_progress_names_a_silent_store_once(cluster: FakeCluster) -> None:
    def silent(_: object, on_silence: Callable[[str], None]) -> None:
        on_silence("no leader")
        on_silence("connection refused")
        raise NoLeader

    cluster.online().monkeypatch.setattr("clusterctl.planning.progress.follow", silent)
    result = cluster.run("set", "web", "labels.a=b", "--wait")
    assert (result.code, result.err.count("the store does not answer")) == (3, 1)
    at_a_terminal(cluster)
    unasked = cluster.run("apply", cluster.file("a.yaml", RESTART), "--yes")
    assert (unasked.code, "r3 is applied" in unasked.err) == (0, True)


def test_without_agents_a_plan_does_not_promise_that_nothing_stops(cluster: FakeCluster) -> None:
    cluster.online()
    for name in ("n1", "n2", "n3"):
        cluster.remove(KEYS.session(name))
    file = cluster.file("moved.yaml", SPECS.replace("[n1, n2]", "[n2, n3]"))
    assert "group/web: may stop on n1" in cluster.run("plan", "-f", file).out
    assert json.loads(cluster.run("plan", "-f", file, "-o", "json").out)["interrupts"]
    cluster.remove(KEYS.group("web"))
    said = cluster.run("plan", "-f", file).out
    assert "not known, because no agent is connected to the store" in said
    assert "nothing that runs" not in said
