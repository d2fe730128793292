"""What a restarted agent takes from the status that its predecessor wrote."""

from unittest.mock import AsyncMock, Mock

import pytest

from reconciler.decide.actions import Cause, LocalWant, Want
from reconciler.decide.records import GroupStatus, Phase
from reconciler.decide.snapshot import resource_digest
from reconciler.loops.group_start import GroupStart
from reconciler.ports.driver import ResourceError
from specs.document import Metadata
from specs.resource import Resource
from tests.support.loops.act_setup import World
from tests.support.simulator.specs import SimResource


def test_only_the_starts_of_the_same_epoch_are_repeated():
    """Otherwise an earlier promotion would count as one of the current epoch."""
    state = World().agent("n1")
    state.cache.group_status["n1", "db"] = GroupStatus(
        group="db", server="n1", epoch=2, phase=Phase.ONLINE, proven={"pg": "digest"}
    )
    state.cache.status_synced.set()
    start = GroupStart(state, Mock(group="db"), Mock())
    assert (start.history(2), start.history(3)) == ({"pg": "digest"}, {})


async def test_a_status_that_arrives_during_a_start_counts():
    """Otherwise the group would go online without a resource that has run."""
    state = World().agent("n1")
    resources = {
        name: Resource(
            metadata=Metadata(name=name), spec=SimResource(group="db", name=name, level=n)
        )
        for name, n in (("old", 10), ("added", 60))
    }
    digests = {name: resource_digest(one) for name, one in resources.items()}
    start = GroupStart(state, Mock(group="db", slots={}, look_at=AsyncMock()), Mock())

    async def activate(chosen, _epoch):
        state.cache.group_status["n1", "db"] = GroupStatus(
            group="db", server="n1", epoch=2, phase=Phase.OFFLINE, proven=digests
        )
        state.cache.status_synced.set()
        return {"added": ResourceError("it fails")} if "added" in chosen else {}

    start._activate = activate
    start.adopt({"old": digests["old"]})
    want = LocalWant(Want.RUN, 2, Cause(""), proven=frozenset({digests["old"]}))
    state.snapshot = lambda: None
    with pytest.raises(ResourceError, match="it fails"):
        await start.start(resources, resources, want)
