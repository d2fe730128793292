"""n3 has recovered the store, and has removed the others or replaced the keys since."""

from dataclasses import replace

import pytest

from reconciler.decide.actions import AskMembers
from reconciler.decide.records import OperationKind, OperationPhase, Phase
from reconciler.decide.servers.other_store import MIN_SEARCH_S, maybe_replaced
from tests.support.decide.build import Scene, boot, granted, intent, verdict


def missing(barrier: str = "0s") -> Scene:
    scene = Scene().no_session("n3").never_heard("n3").members_answer("n1", "n2")
    scene.cluster["startupBarrier"] = barrier
    return scene


def foreign(scene: Scene, for_s: float = 10.0) -> Scene:
    since = scene.now - for_s
    scene.members = tuple(
        replace(m, foreign_since=since) if m.server == "n3" else m for m in scene.members
    )
    return scene


@pytest.mark.parametrize("barrier", ["0s", "60s"])
@pytest.mark.parametrize("rebooted", [True, False])
@pytest.mark.parametrize("owner", ["n1", "n3"])
def test_servers_that_were_given_up_neither_start_nor_fence(
    owner: str, barrier: str, *, rebooted: bool
) -> None:
    scene = missing(barrier).own(owner, epoch=7, boot_id=boot(owner, 0))
    if not rebooted:
        scene.silence("n3").group("db").own("n1", "db")
    if owner == "n1":
        scene.release("n1", epoch=7, cause="the server was restarted")
    scene.challenge("n3").members_answer("n1", "n2")
    assert (granted if owner == "n1" else intent)(scene.decide()) is not None
    decision = foreign(scene).decide()
    assert (granted(decision), intent(decision)) == (None, None)
    assert "n3 runs a different etcd cluster" in verdict(decision).reasons[0]  # type: ignore[union-attr]


def test_they_take_nothing_over_with_a_proof() -> None:
    scene = missing().own("n3", epoch=7).fenced("n3")
    assert granted(scene.decide()) is not None
    assert granted(foreign(scene).decide()) is None


def test_a_group_that_runs_is_left_alone() -> None:
    decision = foreign(missing().own("n1").status("n1", 7, phase=Phase.ONLINE)).decide()
    assert (granted(decision), verdict(decision)) == (None, None)


def test_it_can_be_stopped_but_not_moved() -> None:
    stop = missing().own("n1").operation(OperationKind.STOP, "group/web")
    move = missing().own("n1").operation(OperationKind.MOVE, "group/web", to="n2")
    assert granted(move.decide()) is not None
    assert granted(foreign(move).decide()) is None
    assert granted(foreign(stop).decide()) is not None


def test_a_server_that_is_heard_counts_only_with_a_session() -> None:
    scene = foreign(missing().hear("n3"))
    assert maybe_replaced(scene.snapshot()) is not None
    assert granted(scene.session("n3").decide()) is not None


def test_a_cold_start_without_a_barrier_looks_first() -> None:
    scene = missing().lead(None)
    assert granted(scene.decide()) is None
    scene = missing("200s")
    scene.members = tuple(
        replace(m, answered_at=scene.now - MIN_SEARCH_S / 4) for m in scene.members
    )
    assert AskMembers() in scene.decide().effects


def test_only_a_bypass_after_the_finding_counts() -> None:
    scene = missing().operation(OperationKind.BYPASS_BARRIER, "cluster", phase=OperationPhase.DONE)
    assert granted(foreign(scene, for_s=0.0).decide()) is None
    assert granted(foreign(scene, for_s=60.0).decide()) is not None


@pytest.mark.parametrize("coordinator", ["n2", "n3"])
def test_every_server_follows_up_on_its_finding(coordinator: str) -> None:
    """Otherwise it would outlive the repair of n3, and block the fence at its next crash."""
    scene = Scene().lead(coordinator).members_answer("n1", "n2")
    scene.members = tuple(replace(m, answered_at=scene.now - 60) for m in scene.members)
    assert AskMembers() not in scene.decide().effects
    assert AskMembers() in foreign(scene).decide().effects
    assert AskMembers() not in foreign(scene.members_answer("n1", "n2")).decide().effects
