"""What a restarted agent takes from the status that its predecessor wrote."""

from unittest.mock import Mock

from reconciler.decide.records import GroupStatus, Phase
from reconciler.loops.group_start import GroupStart
from tests.support.loops.act_setup import World


def test_only_the_starts_of_the_same_epoch_are_repeated():
    """Otherwise an earlier promotion would count as one of the current epoch."""
    state = World().agent("n1")
    state.cache.group_status["n1", "db"] = GroupStatus(
        group="db", server="n1", epoch=2, phase=Phase.ONLINE, proven={"pg": "digest"}
    )
    state.cache.status_synced.set()
    start = GroupStart(state, Mock(group="db"), Mock())
    assert (start.history(2), start.history(3)) == ({"pg": "digest"}, {})
