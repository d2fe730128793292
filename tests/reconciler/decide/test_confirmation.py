"""What a server that nobody hears asks the store to confirm, and what it may not claim."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from reconciler.decide.fencing.levels import levels_in_force
from reconciler.decide.local.confirmation import MAX_GROUPS, claims, confirm_within, may_freeze
from reconciler.decide.snapshot import OwnSession
from specs.cluster import PROFILES, TimingSpec
from specs.server import Server
from tests.support.decide.build import KEYS, Scene


def owner() -> Scene:
    """n1 owns web, n2 owns db."""
    return Scene().group("db").own("n1", epoch=7).own("n2", "db")


def test_it_claims_what_it_owns_and_names_all_that_this_hangs_on() -> None:
    scene = owner().fenced("n3")
    (claim,) = claims(scene.snapshot(), KEYS)
    assert claim.groups == ("web",)
    named = dict(claim.depends)
    for key in (KEYS.session("n1"), KEYS.group("web")):
        stored = scene.stored(key)
        assert stored is not None
        assert named.pop(key) == stored.mod_revision
    assert named == {KEYS.fence_slot: 0, KEYS.fence("n1"): 0, KEYS.store_life: 0}


def _another_session(scene: Scene) -> None:
    scene.own_session = OwnSession("another", 1, 1, scene.now + 10.0)


NONE: dict[str, Callable[[Scene], object]] = {
    "it has no session": lambda s: s.no_session("n1"),
    "another agent has it": _another_session,
    "it is being fenced": lambda s: s.slot("n1", executor="n2"),
    "it was declared off": lambda s: s.fenced("n1").session("n1"),
    "it owns nothing": lambda s: s.own("n2", epoch=8),
    "another boot owned it": lambda s: s.own("n1", boot_id="n1-boot-0"),
    "nobody can read who is fenced": lambda s: s.unreadable.add(KEYS.fence_slot),
}


@pytest.mark.parametrize("case", sorted(NONE))
def test_it_claims_nothing_when(case: str) -> None:
    scene = owner()
    NONE[case](scene)
    assert claims(scene.snapshot(), KEYS) == ()


def test_many_groups_are_several_questions() -> None:
    scene = Scene()
    for number in range(MAX_GROUPS + 1):
        scene.own("n1", f"g{number}")
    assert [len(claim.groups) for claim in claims(scene.snapshot(), KEYS)] == [MAX_GROUPS, 1]


@pytest.mark.parametrize(
    ("scene", "freezes"),
    [
        (Scene(), True),
        (Scene().group("web", whenAlone="run"), False),
        (Scene().group("web", proofs=["released", "confirmed"]), False),
        (Scene().server("n1", levels=0), False),
    ],
)
def test_only_what_a_fence_device_can_give_away_stands_still(scene: Scene, freezes: bool) -> None:
    assert may_freeze(scene.snapshot().specs, "n1", "web") is freezes


def test_the_own_watchdog_does_not_lie() -> None:
    specs = Scene().snapshot().specs
    fencing = specs.servers["n1"].spec.fencing
    assert fencing is not None
    pill = fencing.model_copy(update={"levels": ({"type": "poison-pill"},)})
    server = specs.servers["n1"]
    only = server.model_copy(update={"spec": server.spec.model_copy(update={"fencing": pill})})
    assert not may_freeze(replace(specs, servers={"n1": only}), "n1", "web")


def test_a_pill_has_time_for_a_watchdog_that_counts_down_twice() -> None:
    specs = Scene().snapshot().specs
    timing = TimingSpec.model_validate({"stallTolerance": "4s"})
    spec = specs.cluster.spec.model_copy(update={"timing": timing})
    pill = {"type": "poison-pill", "timeout": "5s"}
    written = {
        "addresses": {"private": "10.0.1.1"},
        "watchdog": {"timeout": "1s"},
        "fencing": {"levels": [pill]},
    }
    server = Server.model_validate({"metadata": {"name": "n1"}, "spec": written})
    cluster = specs.cluster.model_copy(update={"spec": spec})
    levels = levels_in_force(replace(specs, cluster=cluster, servers={"n1": server}), "n1")
    assert levels[0]["timeout"] in ("16s", "17s")  # the watchdog has 10 s instead of 1 s


def test_the_others_are_not_given_much_time_beside_a_server_that_runs_on() -> None:
    """They take over once they waited for an answer; see `contact.must_freeze`."""
    for timing in PROFILES.values():
        assert confirm_within(timing) - timing.challenge_timeout <= 1.5
        assert confirm_within(timing) < timing.dead_man
