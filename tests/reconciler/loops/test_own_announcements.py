"""A server announces its own addresses while, and only while, it tolerates a silence."""

import asyncio
from contextlib import closing
from types import SimpleNamespace
from typing import Any

import pytest

from reconciler.loops.own_announcements import announce_during_silences
from tests.support.decide.build import Scene
from tests.support.simulator.virtual_time import SimClock, SimLoop


@pytest.mark.parametrize(
    ("tolerance", "back_s", "last_s"), [("4s", 2.0, 2.0), ("4s", 9.0, 4.0), ("0s", 2.0, None)]
)
def test_announcements_last_as_long_as_the_tolerated_silence(
    tolerance: str, back_s: float, last_s: float | None
) -> None:
    scene, wake = Scene().silence("n2"), asyncio.Event()
    scene.cluster["timing"] = {"stallTolerance": tolerance}
    specs = scene.snapshot().specs
    own = next(iter(specs.servers["n1"].spec.addresses.values()))
    sent: list[tuple[float, str]] = []

    async def addresses() -> list[Any]:
        return [SimpleNamespace(address=one, interface="eth0") for one in (own, "192.0.2.9")]

    async def announce(address: str, _: str) -> None:
        sent.append((loop.now, address))

    network: Any = SimpleNamespace(addresses=addresses, announce=announce)
    with closing(SimLoop(1)) as loop:
        state: Any = SimpleNamespace(
            me="n1",
            specs=specs,
            clock=SimClock(loop),
            new_wake=lambda: wake,
            peers=SimpleNamespace(view=lambda: scene.snapshot().peers),
        )
        wake.set()
        loop.call_later(back_s, scene.hear, "n2")
        with pytest.raises(TimeoutError):
            loop.run_until_complete(asyncio.wait_for(announce_during_silences(state, network), 12))
    assert {address for _, address in sent} == ({own} if last_s else set())
    assert last_s is None or sent[-1][0] == pytest.approx(last_s, abs=0.15)
