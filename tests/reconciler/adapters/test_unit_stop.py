"""A unit that is seen down has stopped, also if a stall used up a timeout."""

import asyncio
from unittest.mock import Mock

import pytest

from reconciler.adapters.linux import unit_stop
from reconciler.ports.host import HostError
from reconciler.ports.units import UnitClaim


async def stop(code: int, state: str) -> None:
    async def systemctl(_limit_s: float, verb: str, *words: str) -> tuple[int, str]:
        if verb == "stop":
            return code, "Job for db.service timed out."
        return 0, state if "ActiveState" in words[0] else ""

    stopping = unit_stop.UnitStop(Mock(), Mock(), Mock(), lambda _: "db")
    await stopping.run_by_command(systemctl, UnitClaim("db.service", 1), set(), 1.0)


async def test_a_failed_job_is_a_stop_if_the_unit_is_down(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(unit_stop, "processes_in", look := Mock(return_value=set()))
    await stop(1, "ActiveState=failed\nJob=\n")
    look.assert_called_with("db")


@pytest.mark.parametrize("state", ["ActiveState=deactivating", "ActiveState=inactive\nJob=7", ""])
async def test_a_failed_job_is_no_stop_otherwise(state: str) -> None:
    with pytest.raises(HostError, match="cannot be stopped"):
        await stop(1, state)


async def test_a_stall_does_not_fail_the_kill_of_leftovers(monkeypatch: pytest.MonkeyPatch) -> None:
    loop = asyncio.get_running_loop()
    time, left = loop.time, {4711}

    def kill_and_stall(_place: str) -> bool:
        monkeypatch.setattr(loop, "time", lambda: time() + 2 * unit_stop.KILL_S)
        left.clear()
        return True

    monkeypatch.setattr(unit_stop, "processes_in", lambda _: set(left))
    monkeypatch.setattr(unit_stop.cgroup, "kill", kill_and_stall)
    await stop(0, "")
    assert not left


async def test_leftovers_that_survive_the_kill_fail_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(unit_stop, "KILL_S", 0.02)
    monkeypatch.setattr(unit_stop, "processes_in", lambda _: {4711})
    monkeypatch.setattr(unit_stop.cgroup, "kill", lambda _: True)
    with pytest.raises(HostError, match="do not exit: 4711"):
        await stop(0, "")
