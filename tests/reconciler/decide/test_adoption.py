"""Who may adopt, release and start a group that runs outside the cluster."""

from typing import Any

import pytest

from reconciler.decide.actions import ProbeAddresses, Want
from reconciler.decide.fencing.drills import why_in_use
from reconciler.decide.local.standby_scripts import standby_action
from reconciler.decide.local.strays import is_superseded
from reconciler.decide.records import (
    CauseCode,
    OperationKind,
    OperationPhase,
    Phase,
    Proof,
    StoreLife,
    Wanted,
)
from reconciler.decide.records.maintenance import ClusterStop, Pause
from reconciler.decide.records.readiness import ServerReadiness
from reconciler.decide.records.surveys import FEATURE, Presence, Survey, Surveys
from reconciler.decide.servers.first_start import has_run
from reconciler.decide.servers.membership import any_boot
from reconciler.decide.snapshot import Stored
from reconciler.resources.mirror_disk import MirrorDisk
from specs.document import Metadata
from specs.resource import Resource
from tests.support.decide.build import Plain, Scene, boot, granted, result

ADOPT, RELEASE, START = OperationKind.ADOPT, OperationKind.RELEASE, OperationKind.START
FORGET = OperationKind.FORGET_RELEASE
SERVERS = ("n1", "n2", "n3")
LEFT: dict[str, Any] = {"left_on": "n2", "wanted": Wanted.OFFLINE, "proof": Proof.RELEASED}


class Adoptable(Plain):
    is_checked: bool = True

    def why_not_adoptable(self) -> str:
        return ""

    @property
    def has_status_check(self) -> bool:
        return self.is_checked


def with_resource(scene: Scene, name: str, group: str = "web", **spec: Any) -> Scene:
    made = Adoptable(group=group, **spec)
    scene.resources[name] = Resource(metadata=Metadata(name=name), spec=made)
    return scene


def cluster(**group: Any) -> Scene:
    scene = Scene().group("web", startup="manual", **group)
    scene.resources.clear()
    for name in SERVERS:
        scene.session(name, features=(FEATURE,))
    return with_resource(scene, "ip")


def surveyed(scene: Scene, *servers: str, on: str = "n2", **changed: str) -> Scene:
    specs = scene.snapshot().specs
    for name in servers or SERVERS:
        found = {n: Presence(runs=name == on and n == "ip") for n in specs.resources_of("web")}
        survey = Survey(spec=changed.get("spec", specs.digest_of("web")), resources=found)
        answers = {changed.get("request", "01"): survey}
        record = Surveys(server=name, boot_id=changed.get("boot_id", boot(name)), answers=answers)
        scene.put("surveys", name, record)
    return scene


def refusal(scene: Scene) -> str:
    decision = scene.decide()
    phase, text = result(decision) or (None, "")
    assert phase is OperationPhase.FAILED
    assert granted(decision) is None
    return text


def test_a_group_is_granted_where_it_runs_and_not_where_it_is_preferred() -> None:
    new = granted(surveyed(cluster()).operation(ADOPT, "group/web").decide())
    assert new is not None
    assert (new.owner, new.epoch, new.adopting) == ("n2", 1, True)


@pytest.mark.parametrize("stale", ["spec", "request", "boot_id"])
def test_an_answer_that_is_not_fresh_is_waited_for_and_then_refused(stale: str) -> None:
    scene = surveyed(surveyed(cluster()), "n3", **{stale: "other"}).operation(ADOPT, "group/web")
    assert granted(scene.decide()) is None
    assert result(scene.decide()) is None
    asked = scene.tables["operations"]["01"].record
    assert "n3 did not report in time" in refusal(scene.put("operations", "01", asked, age=61.0))


@pytest.mark.parametrize("kind", [ADOPT, RELEASE, START])
def test_an_older_agent_refuses_because_it_may_become_the_coordinator(kind: OperationKind) -> None:
    scene = cluster().session("n3")
    scene.own("n2").status("n2", 1) if kind is RELEASE else scene.own(None, **LEFT)
    assert "n3 is too old" in refusal(surveyed(scene).operation(kind, "group/web"))


def test_a_release_is_refused_while_any_server_is_offline() -> None:
    scene = cluster(servers=["n1", "n2"]).own("n2").status("n2", 1).operation(RELEASE, "group/web")
    del scene.tables["sessions"]["n3"]
    assert "n3 would not learn of the release" in refusal(scene)
    scene.settle()
    assert scene.snapshot().ownerships["web"].record.left_on is None


def test_a_group_that_would_move_at_once_is_refused() -> None:
    failback = surveyed(cluster(failback="auto")).operation(ADOPT, "group/web")
    assert "would move from n2 to n1" in refusal(failback)
    drained = surveyed(cluster().cordon("n2")).operation(ADOPT, "group/web")
    assert "n2 cannot run group web (drained)" in refusal(drained)


def test_a_mirror_is_refused_with_the_procedure_that_keeps_its_data() -> None:
    scene = cluster()
    spec = {"group": "web", "file": "/var/data.img", "size": "256MiB", "mountPoint": "/srv/data"}
    mirror = MirrorDisk.model_validate(spec)
    scene.resources["data"] = Resource(metadata=Metadata(name="data"), spec=mirror)
    assert "planned outage" in refusal(scene.operation(ADOPT, "group/web"))


def test_a_resource_that_does_not_run_is_not_started() -> None:
    scene = surveyed(with_resource(cluster(), "app")).operation(ADOPT, "group/web")
    assert "app on n2: the resource does not run" in refusal(scene)


def test_a_script_without_a_status_check_needs_an_operator_to_vouch_for_it() -> None:
    scene = surveyed(with_resource(cluster(), "hook", is_checked=False))
    assert "hook has no status script" in refusal(scene.operation(ADOPT, "group/web"))
    assert granted(scene.operation(ADOPT, "group/web", even_unready=True).decide()) is not None


def test_what_is_being_adopted_is_no_stray_to_be_stopped() -> None:
    assert is_superseded(cluster().own("n2").snapshot(), "web", "ip")
    assert not is_superseded(cluster().own("n2", adopting=True).snapshot(), "web", "ip")


def test_a_release_is_refused_while_another_group_would_stop_with_it() -> None:
    scene = cluster().group("app", after=[{"group": "web", "whenStopped": "stop"}])
    scene.own("n2").status("n2", 1).own("n2", "app").operation(RELEASE, "group/web")
    assert "group app would stop" in refusal(scene)


def test_a_group_that_awaits_its_turn_in_a_cluster_stop_can_be_released() -> None:
    scene = cluster().group("app", after=[{"group": "web"}]).own("n2").status("n2", 1)
    scene.own("n2", "app").put("stops", "cluster", ClusterStop()).operation(RELEASE, "group/web")
    scene.settle()
    assert scene.snapshot().ownerships["web"].record.left_on == "n2"


def test_an_agent_that_restarts_after_its_release_stops_nothing() -> None:
    scene = cluster().own("n1", releasing=True, wanted=Wanted.OFFLINE, left_on="n1").release("n1")
    want = scene.decide().local["web"]
    assert (want.want, want.lets_go) == (Want.STOP, True)


def test_a_release_that_is_stuck_does_not_reset_the_server() -> None:
    scene = cluster().own(None, **{**LEFT, "left_on": "n1"})
    effects = scene.local("web", Phase.STOPPING, stuck="no answer").decide().effects
    assert "ResetSelf" not in repr(effects)


def test_a_release_runs_no_standby_script() -> None:
    assert standby_action(cluster().own(None, **LEFT).snapshot(), "web") is None


def test_a_released_group_stays_released_when_it_is_deleted_and_applied_again() -> None:
    scene = cluster().own(None, **LEFT)
    del scene.groups["web"]
    scene.settle()
    scene.group("web").settle()
    record = scene.snapshot().ownerships["web"].record
    assert (record.owner, record.left_on) == (None, "n2")


def test_a_deleted_group_starts_like_a_new_one_once_its_release_is_forgotten() -> None:
    scene = cluster().own(None, proven={"ip": "digest"}, **LEFT)
    del scene.groups["web"], scene.resources["ip"]
    scene.operation(FORGET, "group/web").settle()
    snapshot = scene.snapshot()
    assert snapshot.operations["01"].record.phase is OperationPhase.DONE
    assert snapshot.ownerships["web"].record.left_on is None


@pytest.mark.parametrize("kind", [ADOPT, START])
def test_a_release_does_not_end_while_a_deleted_resource_may_run(kind: OperationKind) -> None:
    scene = cluster().own(None, proven={"ip": "digest", "gone": "digest"}, **LEFT)
    surveyed(scene, on="n2" if kind is ADOPT else "").operation(kind, "group/web")
    assert "gone was released with group web and then deleted" in refusal(scene)


def test_only_deleted_resources_are_forgotten() -> None:
    scene = cluster().own(None, proven={"ip": "digest", "gone": "digest"}, **LEFT)
    scene.operation(FORGET, "group/web").settle()
    record = scene.snapshot().ownerships["web"].record
    assert (record.left_on, record.proven) == ("n2", {"ip": "digest"})
    assert "has no resource that was" in refusal(scene.operation(FORGET, "group/web"))


def test_a_release_is_not_forgotten_before_the_owner_has_let_go() -> None:
    scene = cluster().own("n2", proven={"gone": "digest"}, left_on="n2", releasing=True)
    assert "has not let go" in refusal(scene.operation(FORGET, "group/web"))


def test_a_released_group_is_not_started_under_a_new_name() -> None:
    scene = cluster().own(None, proven={"ip": "digest"}, **LEFT)
    del scene.groups["web"]
    with_resource(scene.group("shop"), "ip", "shop").settle()
    record = scene.snapshot().ownerships["shop"].record
    assert (record.owner, record.left_on) == (None, "n2")


def test_a_released_group_starts_without_a_server_only_once_that_is_fenced() -> None:
    scene = surveyed(cluster().own(None, **LEFT), "n1", "n3").operation(START, "group/web")
    assert "n2 is not online" in refusal(scene.no_session("n2").silence("n2"))
    assert "still off" in refusal(scene.machine("n2", "").fenced("n2"))
    new = granted(scene.operation(START, "group/web", even_unready=True).decide())
    assert new is not None
    assert (new.owner, new.left_on) == ("n1", None)


def test_a_fence_does_not_count_once_the_server_has_reported_another_boot() -> None:
    scene = surveyed(cluster().own(None, **LEFT), "n1", "n3").operation(START, "group/web")
    scene.no_session("n2").silence("n2").machine("n2", "").fenced("n2")
    scene.readiness["n2"] = ServerReadiness(server="n2", boot_id="later")
    assert "n2 is not online" in refusal(scene)


def test_a_confirmation_checks_the_released_addresses_of_a_server_without_reports() -> None:
    scene = Scene().resource("ip", address="10.0.0.100").own(None, **LEFT)
    scene.no_session("n2").silence("n2")
    scene.operation(OperationKind.CONFIRM_FENCE, "server/n2", boot_id=any_boot(0))
    assert ProbeAddresses("01", ("10.0.0.100",)) in scene.decide().effects


def renamed(scene: Scene, old: str, new: str) -> Scene:
    del scene.groups[old]
    with_resource(scene.group(new), "ip", new).settle()
    return scene


def test_a_group_that_is_renamed_during_its_adoption_is_not_started() -> None:
    new = granted(surveyed(cluster()).operation(ADOPT, "group/web").decide())
    assert new is not None
    scene = renamed(cluster().put("ownerships", "web", new), "web", "shop")
    record = scene.snapshot().ownerships["shop"].record
    assert (record.owner, record.left_on) == (None, "n2")


def test_a_release_follows_each_rename_and_ends_with_the_adoption() -> None:
    scene = cluster().own(None, proven={"ip": "digest"}, **LEFT)
    renamed(renamed(renamed(scene, "web", "shop"), "shop", "web"), "web", "store")
    left = {name: one.record.left_on for name, one in scene.snapshot().ownerships.items()}
    assert left == {"web": None, "shop": None, "store": "n2"}
    scene.own("n2", "store", 2).release("n2", "store", 2)
    assert renamed(scene, "store", "last").snapshot().ownerships["last"].record.owner is not None


def test_a_release_follows_a_rename_of_the_resources_and_then_of_the_group() -> None:
    scene = cluster().own(None, proven={"old-ip": "digest"}, **LEFT)
    scene.settle()
    record = renamed(scene, "web", "shop").snapshot().ownerships["shop"].record
    assert (record.owner, record.left_on) == (None, "n2")


@pytest.mark.parametrize(
    ("area", "halt"), [("stops", ClusterStop()), ("pauses", Pause(target="cluster", for_s=600))]
)
def test_a_release_follows_renames_while_nothing_may_start(area: str, halt: Any) -> None:
    scene = cluster().own(None, proven={"ip": "digest"}, **LEFT).put(area, "cluster", halt)
    renamed(scene, "web", "shop").resources.clear()
    with_resource(scene, "vip", "shop").settle()
    del scene.tables[area]["cluster"]
    scene.settle()
    record = scene.snapshot().ownerships["shop"].record
    assert (record.owner, record.left_on) == (None, "n2")


def test_a_resource_that_was_added_after_the_release_does_not_count_as_started() -> None:
    scene = with_resource(cluster().own(None, proven={"ip": "digest"}, **LEFT), "app")
    scene.settle()
    assert not has_run(scene.snapshot(), "web", "app")
    new = granted(surveyed(scene, on="").operation(START, "group/web").decide())
    assert new is not None
    assert (new.owner, new.proven) == ("n1", {"ip": "digest"})


def test_a_stopped_group_that_gets_a_released_resource_counts_as_released() -> None:
    scene = cluster().own(None, proven={"ip": "digest"}, **LEFT).group("shop")
    with_resource(scene.own(None, "shop", wanted=Wanted.OFFLINE), "ip", "shop").settle()
    assert scene.snapshot().ownerships["shop"].record.left_on == "n2"


def test_a_stop_does_not_end_the_check_for_what_another_manager_left() -> None:
    claimed = {"cause": "claimed", "cause_code": CauseCode.OTHER_MANAGER}
    scene = cluster().own(None, wanted=Wanted.OFFLINE, **claimed)
    scene.operation(OperationKind.STOP, "group/web", "00").settle()
    assert scene.tables["operations"]["00"].record.phase is OperationPhase.DONE
    assert "runs outside" in refusal(surveyed(scene).operation(START, "group/web"))


def test_a_record_from_a_backup_has_no_stray_stopped() -> None:
    scene = cluster().own("n2")
    scene.store_life = Stored(StoreLife(store_id="", generation=1, doubted=("n3",)), 1, 0.0)
    assert not is_superseded(scene.snapshot(), "web", "ip")


def test_a_group_that_must_run_beside_another_one_is_refused_elsewhere() -> None:
    scene = (
        cluster(**{"with": [{"group": "db"}]})
        .group("db")
        .own("n1", "db")
        .status("n1", 1, group="db")
    )
    assert "n2 cannot run group web" in refusal(surveyed(scene).operation(ADOPT, "group/web"))


def test_a_fence_drill_spares_the_server_of_a_released_group() -> None:
    snapshot = cluster().own(None, **LEFT).cordon("n2").cordon("n3").snapshot()
    assert "was released" in str(why_in_use(snapshot, "n2"))
    assert why_in_use(snapshot, "n3") is None
