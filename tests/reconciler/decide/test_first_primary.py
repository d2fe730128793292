"""The advice for a first promotion that waits, and the marks of a deleted resource."""

from reconciler.decide.keys import Keys
from reconciler.decide.records import Phase
from reconciler.decide.records.agent_metadata import Attributes
from reconciler.decide.roles.deleted import forget_deleted
from reconciler.decide.roles.first_primary import advice_for_first, unprobed
from reconciler.decide.roles.tools import instance_roles
from tests.reconciler.decide.roles_setup import attributes, replicas, report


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
