"""The product's `PulseSetup` of a simulated agent: what its pulse is told beside reports."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from reconciler.decide.snapshot import Specs
from reconciler.loops.pulse_setup import PulseSetup
from reconciler.loops.state import AgentState
from tests.support.simulator.hardware import SimKeeper
from tests.support.simulator.pulse import SimPeers
from tests.support.simulator.world import World


@dataclass(frozen=True, slots=True)
class _Workload:
    """As a runner records one."""

    name: str
    cgroup: str
    main: None = None
    exit_code: None = None


class _Host:
    """The part of `LinuxHost` that `kill_list` asks: here a resource is a cgroup of its epoch."""

    def __init__(self, world: World, server: str) -> None:
        self._host = world.hosts[server]
        self.runners = self.network = self.units = self.virtual_machines = self.domains = self
        self.processes = self.disks = self.raw = self

    def recorded(self) -> list[_Workload]:
        active = self._host.active
        return [_Workload(name, f"/{name}@{active[name].epoch}") for name in sorted(active)]

    def claims(self) -> dict[str, Any]:
        """No simulated server has units."""
        return {}

    def all(self) -> dict[str, Any]:
        """No simulated server has raw disks."""
        return {}

    async def outside(self, records: object) -> list[Any]:
        return []

    async def followed_addresses(self) -> list[Any]:
        return []


class SimPulseSetup(PulseSetup):
    def __init__(
        self,
        world: World,
        state: AgentState,
        peers: SimPeers,
        group_of: Callable[[str], str],
        adopted: asyncio.Event,
    ) -> None:
        self._state, self._peers = state, peers  # type: ignore[assignment]
        self._tell = peers.configure
        self._host = _Host(world, state.me)  # type: ignore[assignment]
        self._group_of, self._adopted = group_of, adopted
        self._watchdog = SimKeeper(world, state.me)  # type: ignore[assignment]
        self._armed: tuple[float, float] | None = None
        self._deadline, self._has_waited = 0.0, False
        self._applied = self._saved = state.local_state.timeouts()
        self._registered, self._listing = None, asyncio.Lock()
        state.send_kill_list = self._confirm_kill_list
        self._has_watchdog = bool(world.variant.watchdog_s)

    async def run(self) -> None:
        """For ever. Nothing of a watchdog is looked after where there is none."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self.keep_kill_list())
            if self._has_watchdog:
                tasks.create_task(self.keep_watchdog())

    def configure(self, specs: Specs) -> None:
        if self._choose_deadline(specs):
            self._tell(self._deadline)
