"""What a group without an owner remembers of its resources' earlier starts."""

import pytest

from reconciler.decide.records import GroupStatus, Ownership, Phase, Wanted
from reconciler.decide.roles.deleted import forget_deleted
from tests.support.decide.build import KEYS, Scene, granted


@pytest.mark.parametrize(
    ("before", "after"),
    [({}, {"site": "digest"}), ({"gone": "old"}, {"gone": "old", "site": "digest"}), (None, None)],
)
def test_a_stop_records_the_owners_report_unless_nothing_is_known(before, after):
    scene = Scene().resource("site").own("n2", epoch=5, proven=before, wanted=Wanted.OFFLINE)
    scene.release("n2", epoch=5).group_status["n2", "web"] = GroupStatus(
        group="web", server="n2", epoch=5, phase=Phase.OFFLINE, proven={"site": "digest"}
    )
    parked = granted(scene.decide())
    assert (parked.owner, parked.proven) == (None, after)


def test_a_stop_keeps_the_name_of_a_resource_that_was_deleted_in_its_first_epoch():
    """`apply` refuses roles for it, and advises that stop."""
    scene = Scene().resource("site").own("n2", epoch=5, proven={}, wanted=Wanted.OFFLINE)
    ran = {"site": "digest", "gone": "digest"}
    scene.release("n2", epoch=5).group_status["n2", "web"] = GroupStatus(
        group="web", server="n2", epoch=5, phase=Phase.OFFLINE, proven=ran
    )
    assert granted(scene.decide()).proven == {"site": "digest", "gone": ""}


@pytest.mark.parametrize(
    ("group", "kept"),
    [("web", {"site": "digest", "gone": ""}), ("web@n2", {"site": "digest"})],
)
def test_a_deleted_resource_is_forgotten(group, kept):
    record = Ownership(group=group, epoch=5, proven={"site": "digest", "gone": "digest"})
    scene = Scene().resource("site").put("ownerships", group, record)
    (write,) = forget_deleted(scene.snapshot(), KEYS)
    assert write.record.proven == kept
    assert not list(forget_deleted(scene.put("ownerships", group, write.record).snapshot(), KEYS))


def test_a_released_resource_is_not_forgotten():
    scene = Scene().own(None, proven={"gone": "digest"}, left_on="n2")
    assert not list(forget_deleted(scene.snapshot(), KEYS))


def test_the_end_of_a_release_leaves_the_history_unchanged():
    left = {"left_on": "n2", "releasing": True, "wanted": Wanted.OFFLINE}
    scene = Scene().resource("site").own("n2", epoch=5, proven={"site": ""}, **left)
    scene.release("n2", epoch=5).status("n2", epoch=5, site="active")
    parked = granted(scene.decide())
    assert (parked.owner, parked.proven) == (None, {"site": ""})
