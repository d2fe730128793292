"""Moves during which a group goes on running: who may resume it, and when it has to stop."""

import pytest

from reconciler.decide.actions import Want
from reconciler.decide.decide import decide
from reconciler.decide.local.circumstances import circumstances
from reconciler.decide.records import OperationKind, OperationPhase, Ownership, Phase, Wanted
from tests.support.decide.build import KEYS, Scene, agent, boot, granted, written


def running(me: str = "n1") -> Scene:
    """Group web runs on n1, and all of it can move while it runs."""
    return Scene(me).resource("mail", live=True).own("n1", epoch=4)


def copied(me: str = "n1", **more: str) -> Scene:
    """All that ran on n1 was copied to n2, and has ended on n1."""
    scene = Scene(me).resource("mail", live=True)
    scene.own("n1", epoch=4, releasing=True, migrates_to="n2", operation="01")
    scene.dropped["web"] = 4
    return scene.local("web", Phase.OFFLINE, 4, migrated_to="n2", **more)


def test_a_move_names_the_next_server_in_advance() -> None:
    scene = running().operation(OperationKind.MOVE, "group/web", phase=OperationPhase.RUNNING)
    record = granted(scene.decide())
    assert record is not None
    assert (record.owner, record.releasing, record.migrates_to) == ("n1", True, "n2")


def test_a_stop_is_no_move() -> None:
    scene = running().operation(OperationKind.STOP, "group/web", phase=OperationPhase.RUNNING)
    record = granted(scene.decide())
    assert record is not None
    assert (record.wanted, record.migrates_to) == (Wanted.OFFLINE, "")


def test_the_owner_is_told_where_to_copy_it() -> None:
    scene = running().own("n1", epoch=4, releasing=True, migrates_to="n2")
    want = scene.local("web", Phase.ONLINE, 4).decide().local["web"]
    assert (want.want, want.migrate_to) == (Want.RELEASE, "n2")


def test_the_next_server_knows_at_which_epoch_it_will_get_it() -> None:
    for me, epoch in (("n2", 5), ("n3", 0), ("n1", 0)):
        scene = running(me).own("n1", epoch=4, releasing=True, migrates_to="n2")
        assert circumstances(scene.snapshot(), "web").receives == epoch


def test_the_owner_gives_the_group_to_where_it_was_copied() -> None:
    record = granted(copied().decide())
    assert record is not None
    assert (record.owner, record.epoch, record.boot_id) == ("n2", 5, boot("n2"))
    assert (record.incarnation, record.operation) == (agent("n2"), "01")
    assert (record.migrated, record.releasing, record.migrates_to) == (True, False, "")
    assert written(copied().decide(), KEYS.release("web")) is None


def test_only_the_new_owner_resumes_it() -> None:
    for me in ("n1", "n2", "n3"):
        scene = Scene(me).own("n2", epoch=5, migrated=True)
        assert circumstances(scene.snapshot(), "web").migrated == (me == "n2")


def test_the_hand_over_compares_what_a_grant_compares() -> None:
    scene = copied()
    (write,) = (w for w in scene.decide().own_writes if isinstance(w.record, Ownership))
    compared = dict(write.depends)
    sessions = scene.tables["sessions"]
    assert write.expected == scene.tables["ownerships"]["web"].mod_revision
    assert compared[KEYS.session("n2")] == sessions["n2"].mod_revision
    assert compared[KEYS.session("n1")] == sessions["n1"].mod_revision
    for key in (KEYS.fence_slot, KEYS.store_life, KEYS.fence("n1"), KEYS.fence("n2")):
        assert compared[key] == 0
    assert KEYS.release("web") in compared


@pytest.mark.parametrize("trouble", ["silence", "cordon", "no_session", "slot"])
def test_a_server_that_cannot_have_it_any_more_gets_nothing(trouble: str) -> None:
    scene = copied()
    getattr(scene, trouble)("n2")
    decision = decide(scene.snapshot())
    assert granted(decision) is None
    assert written(decision, KEYS.release("web")) is not None


def test_what_was_not_seen_stopped_is_not_given_away() -> None:
    for phase in (Phase.ONLINE, Phase.STOPPING):
        scene = copied().local("web", phase, 4, migrated_to="n2")
        assert granted(scene.decide()) is None


def test_a_copy_for_another_server_counts_for_nothing() -> None:
    """Somebody may have changed the record meanwhile."""
    scene = copied().own("n1", epoch=4, releasing=True, migrates_to="n3")
    decision = scene.decide()
    assert granted(decision) is None
    assert written(decision, KEYS.release("web")) is not None


def test_after_a_crash_of_the_owner_the_copy_is_not_resumed() -> None:
    """Its disk may be newer than the memory that has arrived."""
    scene = copied("n2").fenced("n1").lead("n2")
    record = granted(scene.decide())
    assert record is not None
    assert (record.epoch, record.migrated, record.migrates_to) == (5, False, "")
