"""A change after which a running group could start nowhere is shown as such, and is held."""

import json
from typing import Any

import pytest

from clusterctl.planning.rules.readiness_rules import Survey
from reconciler.decide.records import Cordon, Ownership, Wanted
from reconciler.decide.records.readiness import Lack
from tests.support.cli.fixtures import KEYS, SPECS, FakeCluster
from tests.support.planning.readiness_setup import APP, NEW, report

TYPO = SPECS.replace("python3", "/usr/bin/app")


def answers(cluster: FakeCluster, **lacks: tuple[Lack, ...]) -> None:
    """Let these servers answer the same for each program. The other one is silent."""

    async def ask(_: Any, resources: Any, __: Any) -> Any:
        names = [one.metadata.name for one in resources if one.spec.type == "application"]
        found = {server: dict.fromkeys(names, said) for server, said in lacks.items()}
        return Survey(resources, found, sorted({"n1", "n2"} - set(lacks)))

    cluster.monkeypatch.setattr("clusterctl.planning.rules.readiness_rules._ask", ask)


@pytest.fixture(autouse=True)
def _nobody_has_it(cluster: FakeCluster) -> None:
    report(cluster.online(), "n1")
    report(cluster, "n2")
    answers(cluster, n1=(APP,), n2=(APP,))


def plan(cluster: FakeCluster, text: str = TYPO) -> list[str]:
    result = cluster.run("plan", cluster.file("new.yaml", text), "-o", "json")
    held = json.loads(result.out)["needsConfirmation"]
    assert result.code == (5 if held else 1)
    return held


def test_the_plan_promises_no_short_outage(cluster: FakeCluster) -> None:
    out = cluster.run("plan", cluster.file("new.yaml", TYPO)).out
    assert "web-server restarts on n1 (stays down)" in out
    assert "group/web would stay down: no server could start it (n1: /usr/bin/app is missing" in out


def test_one_server_is_enough_if_it_takes_groups(cluster: FakeCluster) -> None:
    answers(cluster, n1=(APP,), n2=())
    assert not plan(cluster)
    cluster.put(KEYS.cordon("n2"), Cordon(server="n2"))
    assert "n2: drained" in plan(cluster)[0]


def test_a_group_that_keeps_running_for_now_is_held_too(cluster: FakeCluster) -> None:
    assert "would stay down after its next stop" in plan(cluster, NEW)[0]
    cluster.remove(KEYS.session("n3"))
    assert "after its next stop" in plan(cluster, SPECS.replace("[n1, n2]", "[n3]"))[0]


def test_an_old_problem_holds_only_a_change_that_exposes_it(cluster: FakeCluster) -> None:
    report(cluster, "n1", APP)
    report(cluster, "n2", APP)
    answers(cluster, n1=(), n2=())
    assert not plan(cluster, NEW)
    assert not plan(cluster, SPECS.replace("python3", "repaired"))
    assert plan(cluster, SPECS.replace("2.100", "2.101"))


@pytest.mark.parametrize(
    "stopped", [{"wanted": Wanted.OFFLINE}, {"owner": "n1", "stopped_resources": ("web-server",)}]
)
def test_what_is_stopped_may_be_changed(cluster: FakeCluster, stopped: dict[str, Any]) -> None:
    cluster.put(KEYS.group("web"), Ownership(group="web", epoch=3, boot_id="boot-n1", **stopped))
    assert not plan(cluster)


def test_sync_holds_through_silence_until_the_program_is_installed(cluster: FakeCluster) -> None:
    sync = ("sync", str(cluster.directory / "git"), "--settle", "0", "--once")
    cluster.file("git/specs.yaml", SPECS)
    assert cluster.run(*sync).code == 0
    cluster.file("git/specs.yaml", TYPO)
    for said in ({"n1": (APP,), "n2": (APP,)}, {"n1": (APP,)}, {}):
        answers(cluster, **said)
        assert cluster.run(*sync).code == 5
    answers(cluster, n1=(), n2=())
    assert cluster.run(*sync).code == 0


def test_a_terminal_asks(cluster: FakeCluster) -> None:
    cluster.monkeypatch.setattr("clusterctl.cli.apply_dialog.on_terminal", lambda: True)
    apply = ("apply", "--no-wait", cluster.file("new.yaml", NEW))
    assert [cluster.run(*apply, stdin=answer).code for answer in (b"\n", b"y\n")] == [5, 0]


def test_a_rename_does_not_hide_it(cluster: FakeCluster) -> None:
    renamed = ("plan", cluster.file("new.yaml", TYPO.replace("web", "shop")), "--prune", "--stop")
    assert "group/shop would stay down" in cluster.run(*renamed).out
    answers(cluster, n1=(), n2=())
    assert cluster.run(*renamed).code == 1
