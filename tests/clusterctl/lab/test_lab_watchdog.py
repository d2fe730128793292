"""The simulated hardware watchdog of a lab server, in virtual time."""

import asyncio
from contextlib import closing
from types import SimpleNamespace

import pytest

from clusterctl.lab import power, watchdog
from tests.support.simulator.virtual_time import SimLoop


@pytest.mark.parametrize(
    ("first_timeout", "second_boot", "expires_at"),
    [("3", "first", 3.0), ("3", "next", 5.5), ("60", "next", 5.5)],
)
def test_arming_restarts_the_timer_only_in_a_new_boot(
    tmp_path, monkeypatch, first_timeout, second_boot, expires_at
) -> None:
    offs = []

    async def power_off() -> None:
        offs.append(loop.time())

    async def story() -> None:
        device = watchdog.LabWatchdog(tmp_path, "n1", power_off)
        running = asyncio.create_task(device.run())
        for boot, timeout, pause_s in (("first", first_timeout, 2.5), (second_boot, "3", 10.0)):
            power.write(tmp_path, power.Power(on=True, boot_id=boot))
            device._take(["timeout", timeout])
            await asyncio.sleep(pause_s)
        running.cancel()
        await asyncio.wait([running])

    with closing(SimLoop(1)) as loop:
        monkeypatch.setattr(watchdog, "time", SimpleNamespace(monotonic=loop.time))
        loop.run_until_complete(story())
    assert offs == [pytest.approx(expires_at + watchdog.LATE_S, abs=0.01)]
