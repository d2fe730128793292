"""Renewals spare a watch its questions. It is stale only after one that got no answer."""

import asyncio
from typing import Any, cast

import pytest

from reconciler.adapters.etcd.endpoints import Watermark
from reconciler.adapters.etcd.failure import AttemptFailed
from reconciler.adapters.etcd.watch import Watch, WatchTiming
from tests.reconciler.store.ending_watch_setup import nothing
from tests.reconciler.store.memory_determinism_setup import VirtualLoop


class Member:
    """A member and its stream, last heard through a renewal at time 0."""

    confirmed = (0.0, 0)

    def __init__(self, down_since: float | None, answer_s: float) -> None:
        self.down_since, self._answer_s = down_since, answer_s
        self.answered = asyncio.Event()

    def wire(self) -> "Member":
        return self

    async def ask_progress(self) -> None:
        asyncio.get_running_loop().call_later(self._answer_s, self.answered.set)


def listen(member: Member, silent_s: float) -> None:
    """Let a watch wait on virtual time, after so long without a question."""
    fake, loop = cast(Any, member), VirtualLoop()
    watch = Watch("/x/", fake, Watermark(), nothing, WatchTiming())
    watch._relist_at, loop.moment = float("inf"), silent_s
    with asyncio.Runner(loop_factory=lambda: loop) as runner:
        reader = loop.create_task(fake.answered.wait())
        runner.run(watch._until_heard(fake, reader, fake, ahead=False))


@pytest.mark.parametrize(
    ("down_since", "silent_s"), [(0.75, 0.75), (None, 3.0)], ids=["another call failed", "stalled"]
)
def test_the_member_gets_time_to_answer(down_since: float | None, silent_s: float) -> None:
    healthy = Member(down_since, answer_s=0.25)
    listen(healthy, silent_s)
    assert healthy.answered.is_set()
    with pytest.raises(AttemptFailed, match="silent for"):
        listen(Member(down_since, answer_s=0.75), silent_s)
