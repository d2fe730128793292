"""What an agent has of its simulated machine: its events and its power."""

import asyncio
from typing import TYPE_CHECKING, Any

from tests.support.simulator.devices import judge_lie
from tests.support.simulator.facts import Told
from tests.support.simulator.world import World

if TYPE_CHECKING:
    from tests.support.simulator.cluster import SimCluster


class SimEvents:
    def __init__(self, world: World, server: str) -> None:
        self._world, self._server = world, server

    def emit(self, name: str, /, **fields: Any) -> None:
        self._world.note(f"{self._server} {name}", **fields)
        self._world.emit(Told(self._world.loop.now, self._server, name, tuple(fields.items())))
        if name == "fence_executed" and fields["outcome"] == "confirmed-off":
            judge_lie(self._world, self._server, fields["server"])


class SimMachine:
    def __init__(self, cluster: "SimCluster", server: str) -> None:
        self._cluster, self._server = cluster, server

    def boot_id(self) -> str:
        return self._cluster.world.hosts[self._server].boot_id

    def system_uuid(self) -> str:
        host = self._cluster.world.hosts[self._server]
        return host.board if host.has_uuid else ""

    async def reset(self, reason: str) -> None:
        self._cluster.world.note("reset", server=self._server, reason=reason)
        self._cluster.set_power(self._server, False, "itself")
        self._cluster.set_power(self._server, True, "itself")
        await self._cluster.loop.create_future()  # what works does not return

    async def power_off(self, reason: str) -> None:
        self._cluster.world.note("power_off", server=self._server, reason=reason)
        if takes_s := self._cluster.world.hosts[self._server].shutdown_s:
            await asyncio.sleep(takes_s)
        self._cluster.set_power(self._server, False, "itself")

    async def crash(self, reason: str) -> None:
        await self.power_off(reason)
