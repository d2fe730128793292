"""A fence device is outside the store's transactions, and still switched once for a key."""

import asyncio

import pytest

from clusterctl.actions import fencing
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from tests.clusterctl.web.api.changes_setup import KEY, changes, slow_writes
from tests.clusterctl.web.api.fixtures import V1, World

ON, PATH = {"verb": "fence-on", "target": "server/n1"}, f"{V1}/operations"


class Device:
    switched, answers = 0, True

    async def switch_on(self, *_: object) -> None:
        self.switched += 1
        if not self.answers:
            raise Failure("no answer", ExitCode.DIFFERENT)


@pytest.fixture
def device(monkeypatch: pytest.MonkeyPatch) -> Device:
    made = Device()
    monkeypatch.setattr(fencing, "switch_on", made.switch_on)
    return made


async def test_two_servers_switch_once(world: World, device: Device) -> None:
    first = await world.program("admin")
    both = (first, await world.same_on(world.server("n2"), first))
    slow_writes(world)
    await asyncio.gather(*(one.post(PATH, json=ON, headers=KEY) for one in both))
    assert (await first.post(PATH, json=ON, headers=KEY)).json()["repeated"]
    assert device.switched == 1
    assert sorted(await changes(world, "token:admin")) == ["fence-on", "fence-on-attempt"]


async def test_an_unknown_outcome_is_not_repeated_nor_called_done(
    world: World, device: Device
) -> None:
    client, device.answers = await world.program("admin"), False
    assert "no answer" in (await client.post(PATH, json=ON, headers=KEY)).text
    device.answers = True
    again = await client.post(PATH, json=ON, headers=KEY)
    assert (again.status_code, device.switched) == (409, 1)
    assert (await client.post(PATH, json=ON, headers={"Idempotency-Key": "two"})).is_success
