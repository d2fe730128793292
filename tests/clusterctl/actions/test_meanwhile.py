"""What else happens while an update or a shutdown is under way."""

from typing import Any

import pytest

from clusterctl.views.cordon import undrain
from clusterctl.views.stored import read_records
from reconciler.decide.local.machine_actions import needed_here
from reconciler.decide.local.procedure import may_begin
from reconciler.decide.records import Operation, OperationKind, OperationPhase, Wanted
from reconciler.decide.records.maintenance import CLUSTER, Procedure, ProcedureState, WayBack
from reconciler.decide.servers.store_leader import better_leader
from tests.support.decide.build import KEYS, WALL, Scene, boot, result, written
from tests.support.decide.store_leader_setup import led_by


def at_step(scene: Scene, step: str, **more: Any) -> Procedure:
    """Put an update of n3 into the scene."""
    fields = {"id": "1", "kind": "update", "servers": ("n3",), "server": "n3", "reboot": True}
    fields |= {"step": step, "step_wall": WALL, "boots": {"n3": boot("n3")}}
    procedure = Procedure.model_validate(fields | more)
    scene.put("procedures", CLUSTER, procedure).cordon("n3", last_boot=boot("n3"), procedure="1")
    return procedure


def decided(scene: Scene) -> Procedure:
    return written(scene.decide(), KEYS.procedure(CLUSTER))


@pytest.mark.parametrize("step", ["command", "power"])
def test_a_server_does_not_go_once_another_one_has_died(step: str) -> None:
    scene = Scene("n3")
    procedure = at_step(scene, step)
    assert may_begin(scene.snapshot(), procedure)
    assert not may_begin(scene.silence("n2").snapshot(), procedure)


def test_the_command_waits_for_a_member_of_the_store_that_went_during_the_drain() -> None:
    scene = Scene().members_answer("n1", "n3")
    at_step(scene, "drain")
    assert decided(scene).step == "drain"


def test_no_final_action_counts_on_a_server_that_is_about_to_reboot() -> None:
    scene = Scene()
    at_step(scene, "power")
    assert needed_here(scene.snapshot())


def test_the_last_server_of_a_group_is_not_rebooted() -> None:
    scene = Scene(servers=[f"n{i}" for i in range(1, 6)]).group("web", servers=["n2", "n3"])
    at_step(scene.own("n2").silence("n2").fenced("n2"), "quorum", homes={"web": "n3"})
    assert decided(scene.at(30)).state is ProcedureState.HALTED


def test_undrain_is_refused() -> None:
    scene = Scene().operation(OperationKind.UNDRAIN, "server/n3")
    at_step(scene, "power")
    said = result(scene.decide())
    assert said is not None
    assert said[0] is OperationPhase.FAILED


def test_a_server_that_was_once_fenced_can_be_shut_down() -> None:
    scene = Scene().fenced("n3", covers=["earlier"]).no_session("n3").silence("n3")
    at_step(scene, "power", kind="server shutdown", reboot=False, begun=("n3",))
    assert decided(scene).state is ProcedureState.DONE


def test_a_cold_start_counts_with_a_server_that_missed_the_shutdown() -> None:
    scene, boots = Scene().no_session("n2").never_heard("n2"), {"n1": "old", "n2": "old"}
    at_step(scene, "power", kind="cluster shutdown", boots=boots, begun=tuple(boots))
    assert decided(scene).state is ProcedureState.DONE


def test_a_start_that_waits_for_another_group_is_bound_to_no_server() -> None:
    scene = Scene().group("db", startup="manual").group("web", after=[{"group": "db"}])
    scene.own(None, wanted=Wanted.OFFLINE, operation="stop")
    scene.put("returns", "web", WayBack(group="web", server="n1", epoch=1, stopped_by="stop"))
    records = [write.record for write in scene.at(60).decide().writes]
    assert [one.to for one in records if isinstance(one, Operation)] == [None]


def test_the_store_is_not_led_by_the_server_that_is_being_updated() -> None:
    scene = Scene().own("n1")
    at_step(scene, "command", server="n2", boots={"n2": boot("n2")})
    assert better_leader(led_by(scene, "n1")) == "n3"


def test_no_undrain_is_advised_that_would_be_refused() -> None:
    stored = (KEYS.procedure(CLUSTER), at_step(Scene(), "command").to_bytes())
    records = read_records(KEYS, [stored])
    assert undrain("n3", records) == "clusterctl update status"
    assert undrain("n2", records) == "clusterctl undrain n2"
