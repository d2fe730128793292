"""Who may give up on a member of the store."""

from dataclasses import replace

from reconciler.decide.fencing.store_failover import is_gone, suspected
from tests.support.decide.build import Scene


def test_a_member_is_avoided_at_a_suspicion_and_left_only_when_all_agree() -> None:
    for scene in (Scene().suspect("n3"), Scene().silence("n3", agreed=False)):
        assert suspected(scene.snapshot()) == ["n3"]
        assert not is_gone(scene.snapshot(), "n3")
    assert is_gone(Scene().silence("n3").snapshot(), "n3")


def test_a_server_that_is_alone_or_late_or_new_gives_up_on_nobody() -> None:
    timely = Scene().silence("n3").snapshot()
    late = replace(timely, peers=replace(timely.peers, late_ms=500))
    alone = Scene().silence("n2").silence("n3").snapshot()
    for snapshot in (alone, late, Scene().never_heard("n3").snapshot()):
        assert suspected(snapshot) == []
        assert not is_gone(snapshot, "n3")
