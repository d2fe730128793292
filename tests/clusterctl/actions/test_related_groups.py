"""Drains, shutdowns and move-backs keep every combination of relations, without any timeout."""

import random
from collections.abc import Iterator
from itertools import combinations, permutations, product
from typing import Any

import pytest

from reconciler.decide.maintenance.doubts import about_moves
from reconciler.decide.records import OperationKind, OperationPhase, Wanted
from reconciler.decide.records.maintenance import CLUSTER, Pause, WayBack
from tests.clusterctl.actions.obedient import Obedient
from tests.support.decide.build import boot

Groups = dict[str, dict[str, Any]]
DB, APP = [{"group": "db"}], [{"group": "app"}]
STACK: Groups = {"app": {"with": DB, "after": DB}, "db": {"stopAfter": APP}}


def every_combination(names: str) -> Iterator[Groups]:
    """Yield all graphs of `with`, `after` and `stopAfter` without a cycle, up to their names."""
    orders = [list(combinations(order, 2)) for order in permutations(names)]
    graphs = sorted(
        {tuple(sorted(c)) for o in orders for n in range(4) for c in combinations(o, n)}
    )
    trees = [edges for edges in graphs if len(dict(edges)) == len(edges)]
    everything, seen = list(product(trees, graphs, graphs)), set[object]()
    random.Random(0).shuffle(everything)  # Groups are planned by name, so the names must vary.
    for chosen in everything:
        if tuple(map(frozenset, chosen)) in seen:
            continue
        for new in (dict(zip(names, order, strict=True)) for order in permutations(names)):
            seen.add(tuple(frozenset((new[a], new[b]) for a, b in edges) for edges in chosen))
        yield {
            name: {
                key: [{"group": other} for one, other in edges if one == name]
                for key, edges in zip(("with", "after", "stopAfter"), chosen, strict=True)
            }
            for name in names
        }


def on_n1(groups: Groups, seed: int = 0, **elsewhere: str) -> Obedient:
    return Obedient(groups, dict.fromkeys(groups, "n1") | elsewhere, seed)


def drain(scene: Obedient, **more: Any) -> OperationPhase:
    scene.operation(OperationKind.DRAIN, "server/n1", move_back=True, **more).play()
    return scene.tables["operations"]["01"].record.phase


def undrain(scene: Obedient) -> None:
    scene.log.clear()
    scene.operation(OperationKind.UNDRAIN, "server/n1", "02").play()


def assert_moved_in_order(scene: Obedient, groups: Groups, target: str) -> None:
    story = f"{groups}\n{scene.log}"
    assert scene.online == dict.fromkeys(groups, target), story
    when = [entry[:2] for entry in scene.log].index
    for name, spec in groups.items():
        for first in (entry["group"] for entry in spec.get("stopAfter", ())):
            assert when(("stopped", first)) < when(("stopping", name)), story
            if {"group": name} in groups[first].get("after", ()):
                assert when(("online", name)) < when(("granted", first)), story
    assert len(scene.log) == 4 * len(groups), f"a group moved twice: {story}"


def leave_and_return(groups: Groups, seed: int) -> None:
    scene = on_n1(groups, seed)
    assert drain(scene) is OperationPhase.DONE, groups
    assert_moved_in_order(scene, groups, "n2")
    undrain(scene)
    assert_moved_in_order(scene, groups, "n1")
    scene = on_n1(groups, seed)
    assert drain(scene, boot_id=boot("n1")) is OperationPhase.DONE, groups
    assert_moved_in_order(scene, groups, "n2")


def test_every_combination_of_two_groups() -> None:
    for seed, groups in enumerate(every_combination("ab")):
        leave_and_return(groups, seed)


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("part", range(10))
def test_every_combination_of_three_groups(part: int) -> None:
    for seed, groups in list(enumerate(every_combination("abc")))[part::10]:
        leave_and_return(groups, seed)


@pytest.mark.parametrize("steps", range(1, 7))
def test_a_drain_that_ends_half_way_brings_everything_back(steps: int) -> None:
    scene = on_n1({name: spec | {"servers": ["n2", "n1"]} for name, spec in STACK.items()})
    scene.operation(OperationKind.DRAIN, "server/n1", move_back=True)
    for _ in range(steps):
        scene.step()
    undrain(scene)
    assert scene.online == {"app": "n1", "db": "n1"}


@pytest.mark.parametrize(
    "limit",
    [{"servers": ["n1", "n3"]}, {"apart": [{"group": "other"}]}, {"exclusion": "require"}],
)
def test_a_leader_goes_only_where_its_follower_can(limit: dict[str, Any]) -> None:
    likes_n2 = STACK["db"] | {"with": [{"group": "other", "rule": "prefer"}]}
    groups = {"app": STACK["app"] | limit, "db": likes_n2, "other": {"exclusion": "require"}}
    scene = on_n1(groups, other="n2")
    assert drain(scene) is OperationPhase.DONE
    assert scene.online == {"app": "n3", "db": "n3", "other": "n2"}
    scene = on_n1(groups, other="n2").cordon("n3")
    assert "no other server can run group db" in next(about_moves(scene.snapshot(), "n1"))
    assert (drain(scene), scene.log) == (OperationPhase.FAILED, [])


def test_a_server_must_be_ready_for_the_follower_in_both_directions() -> None:
    scene = on_n1(STACK).lacks("n2", group="app")
    drain(scene)
    assert scene.online == {"app": "n3", "db": "n3"}
    undrain(scene.lacks("n1", group="app"))
    assert scene.log == []
    scene.readiness.clear()
    scene.play()
    assert_moved_in_order(scene, STACK, "n1")


@pytest.mark.parametrize(("mirrored", "together"), [("app", DB), ("db", [])])
def test_the_move_back_waits_for_the_mirror_of_a_related_group(
    mirrored: str, together: Any
) -> None:
    groups = STACK | {"app": {"with": together, "after": DB}}
    scene = on_n1(groups)
    drain(scene)
    undrain(scene.mirrored(group=mirrored).copies("n2").side("n1").side("n2"))
    assert scene.log == []
    scene.copies("n1", "n2").play()
    assert_moved_in_order(scene, groups, "n1")


def test_nothing_stops_while_a_follower_could_not_start_again() -> None:
    scene = on_n1(STACK | {"app": {"with": DB, "after": [{"group": "ldap"}]}})
    scene.group("ldap").own(None, "ldap", wanted=Wanted.OFFLINE)
    assert (drain(scene), scene.log) == (OperationPhase.RUNNING, [])
    assert not scene.tables["verdicts"]["app"].record.stranded


def test_a_shutdown_keeps_the_order_of_groups_that_have_nowhere_to_go() -> None:
    scene = on_n1({"app": {}, "db": STACK["db"]}).cordon("n2").cordon("n3")
    assert drain(scene) is OperationPhase.FAILED
    assert drain(scene, boot_id=boot("n1")) is OperationPhase.DONE
    assert [group for _, group, _ in scene.log] == ["app", "app", "db", "db"]


@pytest.mark.parametrize("spec", [{"apart": DB}, {"exclusion": "require"}])
def test_two_drains_do_not_stop_two_rivals_for_one_server(spec: dict[str, Any]) -> None:
    scene = on_n1({"app": spec, "db": {"exclusion": "require"}}, db="n2")
    scene.cordon("n1").cordon("n2").play()
    assert sorted(scene.online.values()) in (["n1", "n3"], ["n2", "n3"])


def test_a_shutdown_during_a_pause_keeps_the_order() -> None:
    scene = on_n1(STACK).put("pauses", CLUSTER, Pause(target=CLUSTER, for_s=600))
    scene.cordon("n1", boot_id=boot("n1")).play()
    assert [group for _, group, _ in scene.log] == ["app", "app", "db", "db"]


@pytest.mark.parametrize(("drained", "server"), [((), "n3"), (("n3",), "n1")])
def test_a_follower_that_starts_before_its_leader_starts_once(
    drained: tuple[str, ...], server: str
) -> None:
    needs = [{"group": "app"}, {"group": "ldap"}]
    scene = on_n1({"app": {"with": DB}, "db": {"stopAfter": APP, "after": needs}, "ldap": {}})
    scene.operation(OperationKind.MOVE, "group/db", to="n3").step()
    del scene.group_status["n1", "ldap"]
    for name in drained:
        scene.cordon(name)
    scene.own(None, "ldap", wanted=Wanted.OFFLINE).play()
    assert [entry for entry in scene.log if entry[0] == "granted"] == [("granted", "app", server)]


def test_the_order_holds_while_the_first_group_of_a_move_back_is_starting() -> None:
    ldap = [{"group": "ldap"}]
    groups = {"app": {"after": DB}, "db": {"after": ldap, "stopAfter": [*ldap, *APP]}, "ldap": {}}
    for seed in range(4):
        leave_and_return(groups, seed)


def test_nothing_leaves_for_a_server_that_is_not_ready_for_the_follower() -> None:
    scene = on_n1(STACK).lacks("n2", group="app").cordon("n3")
    assert (drain(scene), scene.log) == (OperationPhase.FAILED, [])


def test_a_detour_that_did_not_happen_is_reported_and_moves_nobody_else() -> None:
    scene = on_n1({"app": {"apart": DB}, "db": {}}, db="n2")
    for group, home, epoch in (("app", "n2", 1), ("db", "n1", 2)):
        scene.put(
            "returns", group, WayBack(group=group, server=home, epoch=epoch, since_wall=scene.wall)
        )
    (write,) = scene.decide().writes
    assert "way_back_given_up" in repr(write.reason)
