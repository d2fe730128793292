"""Few launches at a time, and none waits for one that hangs."""

import asyncio

from reconciler.adapters.linux.throttle import Throttle


async def test_no_more_than_allowed_have_a_turn_and_a_failure_frees_it() -> None:
    throttle, inside, counts = Throttle(2, 3600.0), set[int](), list[int]()

    async def launch(number: int) -> None:
        async with throttle.turn():
            inside.add(number)
            await asyncio.sleep(0)
            counts.append(len(inside))
            inside.remove(number)
            raise OSError

    await asyncio.gather(*map(launch, range(9)), return_exceptions=True)
    assert (len(counts), max(counts)) == (9, 2)


async def test_a_turn_that_hangs_is_passed_on_once() -> None:
    throttle = Throttle(1, 0.0)
    async with throttle.turn(), throttle.turn():
        pass
    await asyncio.sleep(0)
    assert throttle._free._value == 1
