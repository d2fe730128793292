"""A witness counts in majorities, and has no other part in decisions."""

from dataclasses import replace

from reconciler.decide.decide import barrier_reason
from reconciler.decide.fencing.attempts import executors
from reconciler.decide.fencing.plan import matters
from reconciler.decide.ownership.placement import availability
from reconciler.decide.servers.membership import Role, hears_majority, role
from reconciler.decide.servers.store_leader import better_leader
from tests.support.decide.build import Scene, granted, intent
from tests.support.decide.store_leader_setup import led_by


def test_it_gets_no_group_even_if_the_group_lists_no_servers() -> None:
    scene = Scene(me="n2").lead("n2").witness("n1")
    assert scene.snapshot().specs.servers_of("web") == ("n2", "n3")
    assert availability(scene.snapshot(), "n1") == "a witness"
    owned = granted(scene.decide())
    assert owned is not None
    assert owned.owner == "n2"


def test_a_server_group_does_not_bring_it_in() -> None:
    scene = Scene().witness("n3").server_group("all", "n3", "n1").group("web", serverGroups=["all"])
    assert scene.snapshot().specs.servers_of("web") == ("n1",)


def test_it_makes_the_majority_of_the_surviving_server() -> None:
    scene = Scene().witness("n3").silence("n2")
    assert hears_majority(scene.snapshot())
    assert not hears_majority(scene.silence("n3").snapshot())


def test_nothing_waits_to_fence_it() -> None:
    scene = Scene().witness("n3").own("n1").silence("n3", since=60)
    assert not matters(scene.snapshot(), "n3")
    assert intent(scene.settle()) is None
    assert not scene.tables["challenges"]


def test_a_server_that_still_owns_a_group_needs_its_proof() -> None:
    assert matters(Scene().witness("n3").own("n3").snapshot(), "n3")


def test_it_fences_nobody() -> None:
    assert executors(Scene().witness("n3").snapshot(), "n2") == ["n1"]
    assert executors(Scene(me="n3").witness("n3").snapshot(), "n2") == ["n1"]


def test_it_neither_becomes_coordinator_nor_keeps_a_server_from_it() -> None:
    assert role(Scene().witness("n1").lead(None).snapshot()) is Role.NONE
    for me, expected in (("n1", Role.NONE), ("n2", Role.DEPUTY)):
        assert role(Scene(me=me).witness("n1").lead("n3").silence("n3").snapshot()) is expected


def test_a_coordinator_that_is_made_a_witness_goes_on() -> None:
    assert role(Scene().witness("n1").snapshot()) is Role.COORDINATOR


def test_a_cold_start_does_not_wait_for_it() -> None:
    scene = Scene().lead(None).no_session("n3").never_heard("n3")
    assert barrier_reason(scene.snapshot()) == "startup barrier: waiting for n3"
    assert barrier_reason(scene.witness("n3").snapshot()) is None


def test_it_is_not_chosen_to_lead_the_store() -> None:
    scene = Scene().witness("n2").own("n1")
    assert better_leader(led_by(scene, "n1")) == "n3"
    assert better_leader(led_by(scene.group("db").own("n3", "db"), "n1")) is None


def test_it_gives_up_the_lead_even_to_an_owner_while_a_server_is_down() -> None:
    scene = Scene().witness("n3").own("n1")
    assert better_leader(led_by(scene, "n3")) == "n2"
    assert better_leader(led_by(scene.no_session("n2").silence("n2"), "n3", silent="n2")) == "n1"


def test_it_keeps_the_lead_during_a_failover() -> None:
    scene = Scene().witness("n3").own("n2").silence("n2")
    assert better_leader(led_by(scene, "n3", silent="n2")) is None
    calm = led_by(Scene().witness("n3").own("n1"), "n3")
    moved = {name: replace(one, seen_at=calm.now) for name, one in calm.ownerships.items()}
    assert better_leader(replace(calm, ownerships=moved)) is None
