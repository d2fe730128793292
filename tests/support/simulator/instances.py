"""The driver of a simulated instance with roles, which behaves like that of an OCF agent.

It knows only what its last monitor action has seen. Its actions outlive the cluster agent, and it
sets scores through the product's `crm_master`.
"""

import asyncio
from collections.abc import Callable
from contextvars import Context
from dataclasses import dataclass
from pathlib import Path

from reconciler.crm_tools.commands import Call
from reconciler.decide.records.roles import InstanceRole, Stage
from reconciler.decide.roles.changes import Notice
from reconciler.loops.crm_tools import CrmTools
from reconciler.loops.state import AgentState
from reconciler.ports.driver import Driver, Observation, Permit, ResourceError, ResourceState
from reconciler.ports.host import HostError
from reconciler.ports.roles import OnStart, RoleTiming, Siblings
from specs.instances import PROMOTABLE
from specs.resource import Resource
from tests.support.simulator.database import BROKEN, NAME
from tests.support.simulator.ports import SimDriver
from tests.support.simulator.virtual_time import SimClock
from tests.support.simulator.world import Running, World

MONITOR_S = 2.0
TIMEOUT_S = 5.0
POLL_S = 0.05


@dataclass(slots=True)
class _Action:
    """A process of the resource agent. It ends with the instance, or is killed."""

    process: Running | None
    is_over: bool = False


class SimResourceAgent:
    """What one cluster agent process knows of the instances on its server."""

    def __init__(
        self, world: World, state: AgentState, siblings: Callable[[Resource], Siblings]
    ) -> None:
        self.world, self.state, self.siblings = world, state, siblings
        self.has_failed = False
        self.news = asyncio.Event()
        self._tools = CrmTools(state, Path("unused"))

    def driver(self, resource: Resource) -> Driver:
        if resource.spec.runs in PROMOTABLE:
            return SimInstance(self, resource)
        return SimProgram(
            self.world, self.state.me, resource, self.world.hosts[self.state.me].clock
        )

    def note(self, *, has_failed: bool) -> None:
        if has_failed != self.has_failed:
            self.has_failed, news, self.news = has_failed, self.news, asyncio.Event()
            news.set()

    async def publish_score(self, server: str, lifetime: str) -> None:
        score, whose = self.world.database.scores.get(server, "10"), ["-l", lifetime, "-N", server]
        known = await self._tools.answer(Call("crm_master", [*whose, "-Gq"], NAME))
        if (known.output.strip() or None) != score:
            change = ["-D"] if score is None else ["-v", score]
            await self._tools.answer(Call("crm_master", [*whose, *change], NAME))

    async def last_primary(self, *options: str) -> str:
        """Read or write the attribute. Like the Redis agent, ignore a failure."""
        arguments = ["--type", "crm_config", "--name", "primary", "-q", *options]
        call = Call("crm_attribute", arguments, NAME, {"notify": "true"})
        return (await self._tools.answer(call)).output.strip()

    async def depose(self, server: str) -> None:
        """Like PAF, repeat the write until it is read back."""
        read = Call("crm_master", ["-N", server, "-Gq"], NAME)
        while (await self._tools.answer(read)).output.strip() != "-1000":
            await self._tools.answer(Call("crm_master", ["-N", server, "-v", "-1000"], NAME))
            await self.state.clock.sleep(POLL_S)


class SimProgram(SimDriver):
    """The resource without roles. It does not start with a broken spec."""

    def __init__(self, world: World, server: str, resource: Resource, clock: SimClock) -> None:
        super().__init__(world, server, resource, clock)
        self._version = str(getattr(resource.spec, "version", ""))

    def _start(self, epoch: int, began: float | None = None) -> None:
        if self._version == BROKEN:
            raise ResourceError("simulated: the spec is broken")
        found = self._running
        super()._start(epoch, began)
        started = self._world.hosts[self._server].active[self._name]
        started.version, started.is_primary = self._version, bool(found and found.is_primary)


class SimInstance(SimProgram):
    """`ports.roles.Promotes`."""

    def __init__(self, agent: SimResourceAgent, resource: Resource) -> None:
        self._host = agent.world.hosts[agent.state.me]
        super().__init__(agent.world, agent.state.me, resource, self._host.clock)
        self._agent, self._resource, self._database = agent, resource, agent.world.database
        # PAF's scores outlast their servers' sessions, and its election guard relies on that.
        self._lifetime = "forever" if getattr(resource.spec, "elects", False) else "reboot"

    async def observe(self) -> Observation:
        if self._host.unclear:
            return Observation(ResourceState.UNKNOWN, "simulated: nobody can tell")
        if (epoch := self._host.memory.get("instance")) is None:
            return Observation(ResourceState.INACTIVE)
        if self._agent.has_failed:
            return Observation(ResourceState.FAILED, "monitor action: not running", epoch)
        return Observation(ResourceState.ACTIVE, epoch=epoch)

    async def changed(self) -> None:
        await self._agent.news.wait()

    async def activate(self, permit: Permit) -> None:
        if self._host.memory.get("instance") not in (None, permit.epoch):
            permit.check()
            await self.deactivate(permit.epoch)
        if self._running is None:
            self._record("start")
        self._host.memory["instance"] = permit.epoch
        self._agent.note(has_failed=self._running is None)
        await super().activate(permit)
        self._agent.note(has_failed=False)

    async def deactivate(self, epoch: int) -> None:
        if self._host.memory.get("instance", 0) > epoch:
            return
        if "instance" not in self._host.memory and self._server in self._database.unanswered:
            return  # without a record of a start, only what the monitor finds is stopped
        if (action := self._host.memory.get("action")) is not None:
            action.is_over = True
        if self._running is not None:
            self._record("stop")
        await super().deactivate(epoch)
        self._host.memory.pop("instance", None)

    async def role_timing(self) -> RoleTiming:
        return RoleTiming(self._database.monitor_s, TIMEOUT_S if self._database.notifies else 0.0)

    async def check_role(self, permit: Permit, *, periodic: bool) -> InstanceRole:
        least_s = self._database.slow_monitor_s.get(self._server, 0.005)
        await self._clock.sleep(least_s + self._world.rng.random() * 0.02)
        if self._running is not None and not self._running.still:
            await self._agent.publish_score(self._server, self._lifetime)
        if self._running and self._running.is_primary and self._server in self._database.deposes:
            await self._agent.depose(self._database.deposes[self._server])
        running, action = self._running, self._host.memory.get("action")
        if (running is not None and running.still) or self._server in self._database.unanswered:
            await self._clock.sleep(MONITOR_S)
            return InstanceRole.UNKNOWN
        if (action and not action.is_over) or self._host.unclear or not permit.is_valid():
            return InstanceRole.UNKNOWN
        self._agent.note(has_failed=running is None)
        if running is None:
            has_crashed = self._server in self._database.crashed
            return InstanceRole.FAILED_PRIMARY if has_crashed else InstanceRole.STOPPED
        return InstanceRole.PRIMARY if running.is_primary else InstanceRole.REPLICA

    async def start_id(self) -> str:
        if self._server in self._database.unreadable_starts:
            return ""
        return f"start-{self._database.quick_restarts.get(self._server, 0)}"

    async def knows_its_position(self) -> bool:
        """Return whether a primary really runs, from which this replica can stream."""
        if self._server in self._database.refuses_queries:
            raise HostError("the query failed")
        running = (one for host in self._world.hosts.values() for one in host.active.values())
        return any(one.is_primary for one in running)

    def _record(self, action: str) -> Notice | None:
        notice = self._agent.siblings(self._resource).notice
        self._database.actions.append((self._server, action, notice))
        about = f"{notice.stage.value}-{notice.operation}" if notice and notice.stage else ""
        self._world.note("action", server=self._server, action=about or action)
        return notice

    async def run_action(self, action: str, permit: Permit, on_start: OnStart = None) -> None:
        permit.check()
        notice, database = self._record(action), self._database
        if action == "promote":
            await self._refuse_if_behind(notice)
        if action == "promote" and self._server in database.declines:
            return
        if action == "promote" and self._server in database.patient:
            await asyncio.Event().wait()
        took = database.action_s.get(action, 0.01 + self._world.rng.random() * 0.05)
        if action == "notify":
            took = database.slow_notify_s.get(self._server, took)
        if action == "promote" and self._server in database.late_s:
            self._later(database.late_s[self._server], _Action(self._running), action)
            took = 2 * TIMEOUT_S
        elif (self._server, action) in database.hangs or self._host.hung_drivers:
            took = 2 * TIMEOUT_S
        begun = self._host.memory["action"] = _Action(self._running)
        self._later(took, begun, action)
        until = self._clock.now() + TIMEOUT_S
        if on_start is not None:
            await on_start()
        while not begun.is_over:
            await self._clock.sleep(POLL_S)
            if self._clock.now() >= until:
                begun.is_over = True
                raise ResourceError(f"its {action} took longer than {TIMEOUT_S:g} s")
        if action != "notify" and (begun.process is None or begun.process is not self._running):
            raise ResourceError(f"its {action}: not running", retry=False)
        if database.follows is not None:
            await self._follow(database.follows, action, notice)

    async def _follow(self, follows: dict[str, str], action: str, notice: Notice | None) -> None:
        is_over = notice and (notice.stage, notice.operation) == (Stage.POST, "promote")
        if action == "promote":
            follows.pop(self._server, None)
            await self._agent.last_primary("-v", self._server)
        elif is_over and self._server not in notice.intent.promote:
            follows[self._server] = await self._agent.last_primary("--query")

    async def _refuse_if_behind(self, notice: Notice | None) -> None:
        positions = self._database.positions
        running = [s for s, role in (notice.roles if notice else {}).items() if role.is_running]
        best = max((self._server, *running), key=lambda server: positions.get(server, 0))
        if best != self._server:
            self._database.scores |= {self._server: "1", best: "1000"}
            for server in (self._server, best):
                await self._agent.publish_score(server, self._lifetime)
            raise ResourceError(f"its promote: {best} has more data", retry=False)

    def _later(self, delay_s: float, begun: _Action, action: str) -> None:
        self._world.loop.call_later(delay_s, self._complete, begun, action, context=Context())

    def _complete(self, begun: _Action, action: str) -> None:
        process = begun.process if begun.process is self._running else None
        if begun.is_over:
            return
        if process is not None and (process.still or self._server in self._world.frozen):
            self._later(POLL_S, begun, action)
            return
        begun.is_over = True
        if process is not None and action != "notify":
            self._world.set_primary(self._server, self._name, is_primary=action == "promote")
