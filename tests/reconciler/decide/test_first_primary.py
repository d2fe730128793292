"""The advice for a first promotion that waits, and the marks of a deleted resource."""

from dataclasses import replace
from functools import partial

import pytest

from reconciler.decide.keys import Keys
from reconciler.decide.ownership.grant import proven_resources
from reconciler.decide.records import OperationKind, OperationPhase, Phase, StoreLife
from reconciler.decide.records.agent_metadata import Attributes
from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.roles.deleted import forget_deleted
from reconciler.decide.roles.first_primary import (
    advice_for_first,
    awaits_choice,
    due_marks,
    is_first,
    unprobed,
)
from reconciler.decide.roles.promoted import record_promotions
from reconciler.decide.roles.tools import instance_roles
from reconciler.decide.servers.store_life import COUNTER_BITS, forget_owner, plan_store
from reconciler.decide.snapshot import Stored
from tests.reconciler.decide.roles_setup import attributes, primary_on, replicas, report
from tests.support.decide.build import Scene, result


def test_the_advice_names_the_server_that_holds_up_the_promotion():
    scene = replicas()
    assert advice_for_first(scene.snapshot(), "web") is None
    attributes(scene, "n3", {"found-primary-pg": "true"})
    assert "start the primary on n3" in advice_for_first(scene.snapshot(), "web")[0]
    assert advice_for_first(scene.cordon("n3").snapshot(), "web")[1] == "clusterctl undrain n3"
    attributes(scene, "n2", {})
    assert advice_for_first(scene.snapshot(), "web")[1] == "clusterctl describe server/n2"


def test_only_a_found_primary_is_remembered_after_a_deletion():
    kept = {"found-primary-pg": "false", "found-primary-old": "true", "other": "false"}
    marks = Attributes(kept={**kept, "found-primary-gone": "false"})
    (write,) = forget_deleted(replicas().put("attributes", "n2", marks).snapshot(), Keys("demo"))
    assert write.record.kept == kept


def test_an_earlier_mark_does_not_count_while_the_instance_starts_again():
    scene = report(replicas(), "n3", None, phase=Phase.STARTING)
    assert unprobed(scene.snapshot(), "web") == ["n3"]
    assert unprobed(report(scene, "n3", "stopped", phase=Phase.STARTING).snapshot(), "web") == []


def test_resource_agents_see_no_primary_until_an_admin_has_chosen_one():
    scene = attributes(report(replicas(), "n1", "primary"), "n1", {"found-primary-pg": "true"})
    assert instance_roles(scene.snapshot())["pg"]["n1"] == "primary"
    attributes(scene, "n3", {"found-primary-pg": "true"})
    assert instance_roles(scene.snapshot())["pg"] == {"n2": "replica", "n3": "replica"}


def test_a_database_is_new_to_a_group_that_an_older_release_has_granted():
    assert is_first(replicas().own("n1", proven=None).snapshot(), "web")


@pytest.mark.parametrize("proven", [None, {}, {"pg": "digest"}, "no record"])
def test_an_admin_chooses_after_a_restore_whatever_the_backup_says(proven):
    scene = replicas() if proven == "no record" else replicas().own("n1", proven=proven)
    life = Stored(StoreLife(store_id="new", generation=1, doubted=("n1",)), 1, 1)
    for step in (plan_store, partial(forget_owner, name="web")):
        write = step(replace(scene.snapshot(), store_life=life), Keys("demo"))
        if write is not None and write.key == Keys("demo").group("web"):
            scene.put("ownerships", "web", write.record)
    assert awaits_choice(scene.snapshot(), "web")


def restored(scene, generation=1, doubted=()):
    life = StoreLife(store_id="new", generation=generation, doubted=doubted)
    return replace(scene.snapshot(), store_life=Stored(life, 1, 1))


def test_a_rebooted_owner_cannot_show_a_promotion_since_the_restore():
    scene = replicas().own("n1", epoch=(1 << COUNTER_BITS) + 1, proven={"pg": "restored"})
    status = scene.status("n1", 0).group_status["n1", "web"]
    scene.group_status["n1", "web"] = status.model_copy(update={"proven": {"pg": "digest"}})
    snapshot = restored(scene)
    assert proven_resources(snapshot, snapshot.ownerships["web"].record) == {"pg": "restored"}


def test_only_a_database_that_may_be_new_may_start_on_any_server():
    scene = replicas()
    assert "on any server" in advice_for_first(restored(scene), "web")[0]
    attributes(scene, "n3", {"found-primary-pg": "true"})
    assert advice_for_first(restored(scene), "web")[0].endswith("where the data is newest")


@pytest.mark.parametrize(
    ("proven", "doubted", "later_generation", "is_trusted"),
    [
        ({}, (), 1, True),
        ({}, (), 2, False),
        ({}, ("n3",), 1, False),
        ({"pg": "restored"}, (), 1, False),
    ],
)
def test_a_mark_that_a_restore_put_in_doubt_stays_so(proven, doubted, later_generation, is_trusted):
    scene = Scene("n1").resource("pg", runs="primary-replica")
    scene.own(None, epoch=1 << COUNTER_BITS, proven=proven)
    ((server, mark),) = due_marks(restored(scene, 1, doubted), "web", InstanceRole.PRIMARY).items()
    recreated = attributes(replicas(), server, {"found-primary-pg": mark})
    assert awaits_choice(restored(recreated, later_generation), "web") is not is_trusted
    assert not due_marks(restored(recreated, later_generation), "web", InstanceRole.PRIMARY)


@pytest.mark.parametrize(
    ("to", "phase", "text"),
    [("n1", OperationPhase.DONE, "already owned"), ("n2", OperationPhase.FAILED, "stop it before")],
)
def test_a_forced_start_succeeds_only_on_the_chosen_server(to, phase, text):
    scene = primary_on("n1").own("n1", proven={"pg": "digest"})
    scene.operation(OperationKind.START, "group/web", to=to, accepts_data_loss=True)
    ended, said = result(scene.decide())
    assert (ended, text in said) == (phase, True), said


@pytest.mark.parametrize(
    "fields",
    [
        {"proven": {}},
        {"proven": {"pg": "restored"}},
        {"proven": {"pg": "digest"}, "is_forced": True},
    ],
)
def test_a_promotion_is_recorded_once_and_uses_up_the_consent(fields):
    scene, keys = replicas().own("n1", **fields).status("n1", 1), Keys("demo")
    assert not list(record_promotions(scene.snapshot(), keys))
    status = scene.group_status["n1", "web"]
    scene.group_status["n1", "web"] = status.model_copy(update={"proven": {"pg": "digest"}})
    (write,) = record_promotions(scene.snapshot(), keys)
    assert (write.record.proven, write.record.is_forced) == ({"pg": "digest"}, None)
    scene.put("ownerships", "web", write.record)
    assert not list(record_promotions(scene.snapshot(), keys))


@pytest.mark.parametrize("is_leaving", [False, True])
def test_no_promotion_is_recorded_while_the_leader_of_the_group_leaves(is_leaving):
    scene = replicas().own("n1", proven={}).status("n1", 1)
    status = scene.group_status["n1", "web"]
    scene.group_status["n1", "web"] = status.model_copy(update={"proven": {"pg": "digest"}})
    scene.group("web", **{"with": [{"group": "db", "rule": "require"}]})
    scene.group("db").own("n1", "db", releasing=is_leaving)
    assert bool(list(record_promotions(scene.snapshot(), Keys("demo")))) is not is_leaving


@pytest.mark.parametrize(
    ("fields", "is_recorded"),
    [
        ({"proven": {}}, False),
        ({"proven": {"pg": "restored"}}, True),
        ({"proven": {"pg": "restored"}, "releasing": True}, False),
    ],
)
def test_only_the_mark_of_a_restore_ends_before_the_group_is_online(fields, is_recorded):
    scene = replicas().own("n1", **fields).status("n1", 1)
    starting = {"phase": Phase.STARTING, "proven": {"pg": "digest"}}
    scene.group_status["n1", "web"] = scene.group_status["n1", "web"].model_copy(update=starting)
    assert bool(list(record_promotions(scene.snapshot(), Keys("demo")))) is is_recorded
