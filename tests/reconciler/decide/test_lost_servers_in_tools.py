"""What agents are told about a lost server. They act on it without asking the cluster again."""

from collections.abc import Callable
from typing import Any
from xml.etree import ElementTree as ET

import pytest

from reconciler.crm_tools.commands import Call, Change, answer
from reconciler.decide.records import FenceOutcome, Proof, StoreLife
from reconciler.decide.records.roles import InstanceRole, Intent, RoleChange, Stage
from reconciler.decide.roles.tools import instance_roles
from reconciler.decide.snapshot import Stored
from reconciler.loops.crm_tools import changed, view_of
from tests.reconciler.decide.roles_setup import primary_on, replicas
from tests.support.decide.build import KEYS, Scene, agent, boot


def output(scene: Scene, line: str) -> str:
    tool, *arguments = line.split()
    return answer(Call(tool, arguments, "pg"), view_of(scene.snapshot())).output


def shown(scene: Scene, server: str = "n2") -> str:
    root = ET.fromstring(output(scene, "crm_mon -1X"))  # noqa: S314 - our own output
    (node,) = root.findall(f"nodes/node[@name='{server}']")
    is_online = {"true": True, "false": False}[node.attrib["online"]]
    assert is_online == (server in output(scene, "crm_node -p").split())
    state = "online" if is_online else "offline"
    return {"true": f"unclean {state}", "false": state}[node.attrib["unclean"]]


def lost() -> Scene:
    return replicas().silence("n2").no_session("n2")


def never_seen() -> Scene:
    scene = lost()
    del scene.tables["ownerships"]["web@n2"]
    return scene


def with_unreadable(key: str) -> Scene:
    scene = lost().fenced("n2")
    scene.unreadable.add(key)
    return scene


def restored() -> Scene:
    scene = lost().release("n2", "web@n2")
    scene.store_life = Stored(StoreLife(store_id="", generation=2, doubted=("n2",)), 50, scene.now)
    return scene


CASES: dict[str, tuple[Callable[[], Scene], str]] = {
    "healthy": (replicas, "online"),
    "late heartbeats": (lambda: replicas().suspect("n2"), "online"),
    "silent, with a session": (lambda: replicas().silence("n2"), "unclean online"),
    "heard, without a session": (lambda: replicas().no_session("n2"), "unclean offline"),
    "silent": (lost, "unclean offline"),
    "being fenced": (lambda: lost().slot("n2"), "unclean offline"),
    "failed fence": (lambda: lost().fenced("n2", FenceOutcome.FAILED), "unclean offline"),
    "fence of an old boot": (
        lambda: lost().fenced("n2", covers=[boot("n2", 0)]),
        "unclean offline",
    ),
    "fenced": (lambda: lost().fenced("n2"), "offline"),
    "fenced, with a session": (lambda: replicas().silence("n2").fenced("n2"), "offline"),
    "released": (lambda: lost().release("n2", "web@n2"), "offline"),
    "drained": (lambda: lost().own(None, "web@n2", proof=Proof.RELEASED), "offline"),
    "released in part": (lambda: lost().own("n2").release("n2"), "unclean offline"),
    "never seen": (never_seen, "unclean offline"),
    "never seen, fenced": (lambda: never_seen().fenced("n2"), "offline"),
    "restored store": (restored, "unclean offline"),
    "unreadable grant": (lambda: with_unreadable(KEYS.group("web@n2")), "unclean offline"),
    "unreadable session": (lambda: with_unreadable(KEYS.session("n2")), "unclean offline"),
    "outdated proof": (lambda: lost().fenced("n2").no_session("n1"), "unclean offline"),
}


@pytest.mark.parametrize("case", CASES)
def test_a_lost_server_is_unclean_until_it_is_proven_stopped(case: str) -> None:
    make, expected = CASES[case]
    assert (shown(make()), shown(make(), "n1")) == (expected, "online")


def test_a_write_for_an_offline_server_ends_its_score() -> None:
    """`pgsql` marks a lost replica as DISCONNECT, but lowers only the score of an online one."""
    before = lost().tables["attributes"]["n2"].record
    after = changed(before, Change("n2", "pg-data-status", "DISCONNECT", kept=True), "")
    assert after.in_boot(boot("n2")) == {"pg-data-status": "DISCONNECT"}


@pytest.mark.parametrize(
    ("operation", "stage", "role"),
    [
        ("demote", Stage.PRE, "primary"),
        ("demote", Stage.POST, "replica"),
        ("stop", Stage.POST, None),
    ],
)
def test_a_notification_sees_the_result_of_its_step(
    operation: str, stage: Stage, role: str | None
) -> None:
    """`redis` would wait without end for its link to a primary that has just been demoted."""
    intent = Intent(demote=("n1",), stop=("n1",))
    scene = in_step(primary_on("n1", me="n2"), operation=operation, stage=stage, intent=intent)
    assert instance_roles(scene.snapshot())["pg"].get("n1") == role


def in_step(scene: Scene, **fields: Any) -> Scene:
    change = RoleChange(group="web", actor="n1", incarnation=agent("n1"), **fields)
    return scene.put("changes", "web", change)


def test_a_start_sees_the_primary_of_its_roll_call_while_that_is_alive() -> None:
    roles = {"n3": InstanceRole.PRIMARY}
    scene = in_step(replicas(), operation="start", stage=Stage.PRE, roles=roles)
    assert instance_roles(scene.snapshot())["pg"]["n3"] == "primary"
    assert "n3" not in instance_roles(scene.fenced("n3").snapshot())["pg"]


def test_the_step_of_a_lost_server_shows_no_primary() -> None:
    intent = Intent(promote=("n1",))
    scene = in_step(replicas(me="n2"), operation="promote", stage=Stage.POST, intent=intent)
    assert instance_roles(scene.snapshot())["pg"]["n1"] == "primary"
    assert "n1" not in instance_roles(scene.no_session("n1").snapshot())["pg"]
