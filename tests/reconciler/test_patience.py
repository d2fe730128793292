"""The time in a queue does not count; the time of the work itself does."""

import asyncio
from contextlib import closing

import pytest

from reconciler.patience import in_turn, limited


async def test_waiting_for_a_turn_takes_nothing_from_the_limit() -> None:
    turns = asyncio.Semaphore(1)
    await turns.acquire()
    asyncio.get_running_loop().call_later(0.2, turns.release)
    async with limited(0.1), in_turn(turns):
        await asyncio.sleep(0.01)


async def test_the_work_itself_is_limited() -> None:
    turns = asyncio.Semaphore(1)
    with pytest.raises(TimeoutError):
        async with limited(0.05), in_turn(turns):
            await asyncio.sleep(60)
    assert not turns.locked()


async def test_whoever_gives_up_in_the_queue_takes_no_turn() -> None:
    turns = asyncio.Semaphore(1)

    async def work() -> None:
        async with limited(10), in_turn(turns):
            await asyncio.sleep(60)

    first, second = asyncio.ensure_future(work()), asyncio.ensure_future(work())
    await asyncio.sleep(0.01)
    second.cancel()
    await asyncio.wait({second})
    first.cancel()
    await asyncio.wait({first})
    assert not turns.locked()


async def test_without_a_limit_it_is_only_a_queue() -> None:
    async with in_turn(asyncio.Semaphore(1)):
        pass


def stalled(stalls: dict[float, float], work_s: float, limit_s: float = 10.0) -> bool:
    """Return whether work ends in time while the server stands still at these points of it."""

    class Loop(asyncio.SelectorEventLoop):
        now = 0.0

        def time(self) -> float:
            return self.now

    async def work() -> None:
        async with limited(limit_s):
            for step in range(round(work_s * 10)):
                loop.now += stalls.get(step / 10, 0.1)
                for _ in range(3):
                    await asyncio.sleep(0)

    with closing(Loop()) as loop:
        try:
            loop.run_until_complete(work())
        except TimeoutError:
            return False
    return True


@pytest.mark.parametrize("at", [0.0, 5.0, 9.7])
def test_a_stall_takes_nothing_from_the_limit(at: float) -> None:
    assert stalled({at: 3.5}, work_s=9.9)
    assert not stalled({at: 3.5}, work_s=11.0)


def test_a_server_that_always_stalls_times_out_all_the_same() -> None:
    assert not stalled({step / 10: 30.0 for step in range(90)}, work_s=9.0)
