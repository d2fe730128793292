"""A service that a package upgrade stopped is started when the upgrade ends."""

import pytest

from reconciler.ports.units import UnitState, UnitView, Upgrade
from tests.reconciler.loops.group_runner_setup import RUN, as_service, running, until
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of, permit
from tests.support.resources.service_setup import RESOURCE, UNIT


@pytest.mark.parametrize("by_hand", ["revert", "pause", "follow"])
async def test_the_service_rests_during_the_upgrade_and_starts_after_it(
    by_hand: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("reconciler.loops.group_runner.GroupRunner.permit", lambda _, e: permit(e))
    monkeypatch.setattr("reconciler.loops.resource_slot.OBSERVE_EVERY_S", 3600.0)
    host = MemoryHost()
    async with running(driver_of(RESOURCE, host)) as runner:
        as_service(runner, by_hand)
        runner.want(RUN)
        await until(lambda: runner.is_settled)
        host.units.end(UNIT, UnitView(UnitState.INACTIVE, upgrade=Upgrade.RUNNING))
        await until(lambda: bool(runner.status().reasons))
        assert "a package upgrade stopped nginx.service" in runner.status().reasons[0]
        assert not runner.is_settled
        assert UNIT not in host.units.running
        host.units.end(UNIT, UnitView(UnitState.INACTIVE, upgrade=Upgrade.FINISHED))
        await until(lambda: UNIT in host.units.running and runner.is_settled)
        await runner.close()
