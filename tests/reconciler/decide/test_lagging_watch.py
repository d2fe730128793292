"""A record that is known before its server's session does not make that server seem gone.

n2 runs its second boot. The watch of run/ lags, so the cache has its first session, or none.
"""

from dataclasses import replace

import pytest

from reconciler.decide.decide import decide
from reconciler.decide.local.elsewhere import elsewhere
from reconciler.decide.local.strays import blocking_stray, standby_reports
from reconciler.decide.mirrors.hybrid import partner_depends
from reconciler.decide.records import Hold, Release, Withheld
from reconciler.decide.records.agent_metadata import Attributes
from reconciler.decide.records.maintenance import (
    Procedure,
    ProcedureKind,
    ProcedureState,
    ProcedureStep,
)
from reconciler.decide.records.readiness import OtherManager, ServerReadiness
from reconciler.decide.records.roles import RoleChange
from reconciler.decide.records.strays import FoundStray, StrayReport
from reconciler.decide.roles.by_hand import is_probed_primary, probe_mark
from reconciler.decide.roles.changes import is_taken
from reconciler.decide.servers.expiry import is_expired
from reconciler.decide.snapshot import resource_digest
from specs.document import Metadata
from specs.resource import Resource
from tests.support.decide.build import KEYS, NOW, WALL, Plain, Scene, agent, boot, granted

SECOND = boot("n2", 2)


def rebooted():
    return Scene().hear("n2", boot_id=SECOND)


def lagging(scene):
    """The snapshot before the watch has reported the scene's last write."""
    return replace(scene.snapshot(), run_revision=scene.revision - 1)


def compares_session(scene, key):
    (write,) = (write for write in decide(lagging(scene)).writes if write.key == key)
    return (KEYS.session("n2"), scene.tables["sessions"]["n2"].mod_revision) in write.depends


def test_a_change_of_roles_stays_with_its_actor():
    change = RoleChange(group="web", actor="n2", incarnation=agent("n2", 2))
    scene = Scene().put("changes", "web", change)
    assert is_taken(lagging(scene), change)
    assert not is_taken(scene.snapshot(), change)
    free = RoleChange(group="web")
    assert not is_taken(lagging(scene.put("changes", "web", free)), free)


@pytest.mark.parametrize(("written_in", "may_run"), [(SECOND, True), (boot("n2"), False)])
def test_a_primary_promoted_by_hand_may_still_run(written_in, may_run):
    scene, spec = rebooted(), Plain(group="web").model_copy(update={"runs": "primary-replica"})
    scene.resources["pg"] = Resource.model_construct(metadata=Metadata(name="pg"), spec=spec)
    scene.put("attributes", "n2", Attributes(boot_id=written_in, kept={probe_mark("pg"): SECOND}))
    assert is_probed_primary(lagging(scene), "web", "n2") is may_run
    assert not is_probed_primary(scene.snapshot(), "web", "n2")


def test_a_new_ownership_does_not_expire_by_the_end_of_an_earlier_session():
    scene = Scene().group("web", onStoreLoss="stop", proofs=["released", "expired"])
    scene.no_session("n2").physical("n2").absent_since["n2"] = NOW - 500
    scene.own("n2", on_store_loss="stop", dead_man_s=5.0, watchdog_s=2.0)
    record = scene.snapshot().ownerships["web"].record
    assert not is_expired(lagging(scene), record)
    assert is_expired(scene.snapshot(), record)


def test_a_stray_blocks_the_start():
    found = {"app": FoundStray(group="web", detail="running")}
    report = StrayReport(server="n2", boot_id=SECOND, version="", found=found)
    snapshot = replace(rebooted().resource("app").own("n1").snapshot(), strays={"n2": report})
    assert "n2" in blocking_stray(snapshot, "web", list(standby_reports(snapshot, "web")))


def test_another_manager_blocks_the_grant():
    scene = rebooted().resource("ip", address="10.0.0.50")
    assert granted(scene.decide()).owner == "n1"
    manager = OtherManager(name="Pacemaker", items={"address 10.0.0.50": True})
    scene.readiness["n2"] = ServerReadiness(server="n2", boot_id=SECOND, managers=(manager,))
    assert granted(scene.decide()).owner is None


def test_a_resource_started_by_hand_blocks_the_first_start():
    scene = rebooted().resource("app").own("n1", proven={})
    scene.readiness["n2"] = ServerReadiness(
        server="n2", boot_id=SECOND, running=("app",), revision=1
    )
    assert elsewhere(scene.snapshot(), "app").unknown == ("n2",)
    assert elsewhere(scene.no_session("n2").snapshot(), "app").unknown == ("n2",)
    assert elsewhere(scene.suspect("n2").snapshot(), "app").unknown == ()


def test_the_end_of_a_hold_compares_the_session():
    hold = Hold(server="n2", boot_id=SECOND, id="h", for_s=600, until_wall=WALL + 600)
    assert compares_session(rebooted().own("n1").put("holds", "n2", hold), KEYS.hold("n2"))


@pytest.mark.parametrize(
    "end", [{"boot_id": SECOND}, {"last_boot": SECOND, "until_wall": WALL - 1}]
)
def test_the_end_of_a_drain_compares_the_session(end):
    assert compares_session(rebooted().own("n1").cordon("n2", **end), KEYS.cordon("n2"))


def test_the_move_back_after_a_drain_needs_a_current_session():
    scene = rebooted().own("n1")
    scene.cordon("n2", last_boot=SECOND, until_wall=WALL - 1, move_back=True, groups=("web",))
    assert compares_session(scene, KEYS.way_back("web"))
    scene.no_session("n2").unreadable.add(KEYS.session("n2"))
    assert not {KEYS.way_back("web"), KEYS.cordon("n2")} & {w.key for w in scene.decide().writes}


def withholding(owner):
    scene = rebooted().resource("app")
    digest = resource_digest(scene.resources["app"])
    withheld = Withheld(resource="app", spec=digest, server="n2", boot_id=SECOND)
    return scene.own(owner, stopped_resources=("app",), withheld=(withheld,))


def test_the_start_of_a_withheld_resource_compares_the_session():
    assert compares_session(withholding("n1"), KEYS.group("web"))


def test_an_unreadable_session_does_not_block_a_failover():
    scene = withholding("n3").no_session("n2").no_session("n3").fenced("n3")
    scene.unreadable.add(KEYS.session("n2"))
    decision = scene.decide()
    assert (granted(decision).owner, granted(decision).stopped_resources) == ("n1", ("app",))
    assert all(KEYS.session("n2") not in dict(write.depends) for write in decision.writes)


def test_a_grant_compares_the_session_of_a_server_that_left_a_resource():
    scene = rebooted().resource("app").own("n2", boot_id=SECOND, releasing=True)
    release = Release(
        group="web", epoch=1, server="n2", boot_id=SECOND, cause="released", left=("app",)
    )
    assert compares_session(scene.put("releases", "web", release), KEYS.group("web"))


def test_a_grant_of_a_hybrid_disk_compares_the_session_of_its_other_holder():
    scene = Scene(servers=("n1", "n2", "n3", "n4"))
    scene.server_group("a", "n1", "n2").server_group("b", "n3", "n4")
    scene.group("web", serverGroups=["a", "b"]).mirrored(between="server-groups", hybrid=True)
    scene.own("n2", "web-standby", 3).no_session("n2")
    assert (KEYS.session("n2"), 0) in partner_depends(scene.snapshot(), KEYS, "web")


def test_the_step_after_a_reboot_compares_the_session():
    procedure = Procedure(
        id="p",
        kind=ProcedureKind.UPDATE,
        servers=("n2",),
        server="n2",
        boots={"n2": SECOND},
        step=ProcedureStep.POWER,
        begun=("n2",),
        step_wall=WALL,
    )
    scene = rebooted().own("n1").cordon("n2", procedure="p", last_boot=SECOND)
    scene.put("procedures", "cluster", procedure)
    assert compares_session(scene, KEYS.procedure("cluster"))


def test_the_shutdown_of_a_large_cluster_ends_after_the_cold_start():
    names = tuple(f"n{number}" for number in range(1, 131))
    procedure = Procedure(
        id="p",
        kind=ProcedureKind.CLUSTER_SHUTDOWN,
        servers=names,
        boots=dict.fromkeys(names, "earlier"),
        step=ProcedureStep.POWER,
        begun=names,
        step_wall=WALL,
    )
    scene = Scene(servers=names).own("n1").put("procedures", "cluster", procedure)
    scene.store(scene.decide())
    assert scene.tables["procedures"]["cluster"].record.state is ProcedureState.DONE


def test_an_unreadable_session_does_not_end_a_change_of_roles():
    change = RoleChange(group="web", actor="n2", incarnation=agent("n2"))
    snapshot = Scene().no_session("n2").put("changes", "web", change).snapshot()
    assert not is_taken(snapshot, change)
    assert is_taken(replace(snapshot, unreadable={KEYS.session("n2")}), change)


def test_cancelling_a_power_on_compares_the_session():
    scene = Scene().own("n1").fenced("n2", covers=(SECOND,), power_on_due=True)
    assert compares_session(scene, KEYS.fence("n2"))
