"""BMCs of simulated servers, and the network's word on who still answers for an address.

Modes: ok; dead; slow (answers late, goes on with what its caller gave up); says-on (works and never
confirms); says-off (reads off whatever is, does nothing); lies (takes the command, reads off from
then on, does nothing); swapped (it is the BMC of another server). Stories alone have: stuck-off
(reads off, whatever is), left-behind (the same, and it is that of a machine that was replaced),
minutes (it needs half of one to switch off) and drowsy (it needs that before it answers).
"""

from collections.abc import Callable, Mapping, Sequence
from contextvars import Context
from typing import Any

from reconciler.ports.power import (
    FenceDevice,
    FenceError,
    PowerOffReport,
    PowerState,
    SelfTest,
    Wanted,
    always,
)
from specs.instances import plain_name
from specs.scalars import parse_duration
from tests.support.simulator.database import NAME as DATABASE
from tests.support.simulator.ears import MISSES
from tests.support.simulator.facts import Deceived, PairShot, PowerCommand
from tests.support.simulator.pair.machines import IN_PAIR_LOOP
from tests.support.simulator.quorum import SimPill
from tests.support.simulator.virtual_time import SimClock
from tests.support.simulator.world import NETWORKS, World, board

MODES = ("ok", "dead", "slow", "says-on", "says-off", "lies", "swapped")
LIES = ("says-off", "lies")
# Off is not the power: it cuts a server from its storage, say, and nobody can tell.
SPARES = "spares-it"
TIMEOUT_S = 2.0
MINUTES_S = 30.0
STEADY_S = 1.0
# A device that is slow to open its session (1.5 s) sends what was right when that began.
HEARD_S = 2.0

SetPower = Callable[[str, bool, str], None]


def _is_cut(world: World, victim: str, executor: str) -> bool:
    return not any(world.link_up(victim, executor, network) for network in NETWORKS)


def judge_lie(world: World, executor: str, victim: str) -> None:
    """Note at a confirmed fence that nothing could have contradicted its false report.

    An operator can fence a server that is not yet silent, and the network can fail just then.
    """
    host, now = world.hosts[victim], world.loop.now
    lied_at = host.memory.pop(f"lie to {executor}", None)
    if lied_at is None or not _is_cut(world, victim, executor):
        return
    is_silent = world.ears.missed(victim, executor) >= MISSES
    if is_silent and world.ears.silent_s(victim, executor) >= now - lied_at:
        world.emit(Deceived(now, host.name, host.boot_id))


class SimDevice:
    """`compares_guid`: as the product's device types do before they command anything."""

    compares_guid = True

    def __init__(
        self,
        world: World,
        me: str,
        level: Mapping[str, Any],
        clock: SimClock,
        power: SetPower,
        guid: str | None,
    ) -> None:
        self._world, self._me, self._clock, self._power = world, me, clock, power
        self._named, self._guid = str(level["server"]), level.get("guid") or guid
        self._timeout_s = parse_duration(str(level.get("timeout", f"{TIMEOUT_S:g}s")))

    @property
    def _mode(self) -> str:
        """One that lies about a server that nobody can hear or reach is beyond most promises."""
        world, mode = self._world, self._world.hosts[self._named].bmc
        believed = mode in LIES and not self._can_be_caught()
        return "dead" if believed and not world.variant.deceives else mode

    def _can_be_caught(self) -> bool:
        world, host = self._world, self._world.hosts[self._named]
        if self._named == self._me or not host.powered:
            return True
        if world.ears.missed(self._named, self._me) < MISSES:
            return True
        reachable = world.link_up(self._named, self._me, "public")
        # The database has no address to probe, which leaves only the server's etcd member.
        has_address = any(plain_name(resource) != DATABASE for resource in host.active)
        answers = has_address or world.paths.answers(self._me, self._named)
        return world.answering and bool(host.active) and reachable and answers

    @property
    def _server(self) -> str:
        """Whom this device really controls."""
        if self._mode != "swapped":
            return self._named
        names = self._world.names
        return names[(names.index(self._named) + 1) % len(names)]

    async def _answer(self) -> str:
        mode = self._mode
        if mode == "dead":
            await self._clock.sleep(self._timeout_s)
            raise FenceError(f"no answer within {self._timeout_s:.0f} s")
        if mode == "drowsy":
            await self._clock.sleep(MINUTES_S)
        await self._clock.sleep(
            0.005 + self._world.rng.random() * (1.5 if mode == "slow" else 0.01)
        )
        return mode

    def _reads(self, mode: str) -> PowerState:
        if mode in ("stuck-off", "left-behind"):
            return PowerState.OFF
        lied = self._world.hosts[self._named].memory.get("bmc_lied", False)
        on = self._world.hosts[self._server].powered or mode == "says-on"
        on = on and mode != "says-off" and not (mode in ("lies", SPARES) and lied)
        if self._world.variant.deceives and mode in LIES and not on and not self._can_be_caught():
            host = self._world.hosts[self._named]
            self._world.emit(Deceived(self._world.loop.now, host.name, host.boot_id))
        return PowerState.ON if on else PowerState.OFF

    def _told(self) -> str:
        host = self._world.hosts[self._server]
        return board(host.name) if host.bmc == "left-behind" else host.board

    def _identity(self) -> str:
        guid = self._told()
        if self.compares_guid and self._guid is not None and guid != self._guid:
            raise FenceError(f"the device is {guid}, expected {self._guid}")
        return guid

    async def power_off(
        self, valid_until: float, boots: tuple[str, ...] = (), wanted: Wanted = always
    ) -> PowerOffReport:
        mode = await self._answer()
        guid, before = self._identity(), self._reads(mode)
        if self._clock.now() >= valid_until:
            raise FenceError("too late to send the command")
        if before is PowerState.ON:
            wanted()
        if before is PowerState.ON:
            self._command(mode)
            mode = await self._off(mode)
        after, host = self._reads(mode), self._world.hosts[self._named]
        is_lie = mode in LIES and after is PowerState.OFF and host.powered
        is_hidden = is_lie and _is_cut(self._world, self._named, self._me)
        host.memory[f"lie to {self._me}"] = self._world.loop.now if is_hidden else None
        return PowerOffReport(before, after, guid, 10.0)

    def _command(self, mode: str) -> None:
        world, victim = self._world, self._server
        world.note("power_command", server=victim, by=self._me, bmc=mode)
        world.emit(self._pair_shot(victim) if IN_PAIR_LOOP.get() else self._power_command(victim))
        if mode in ("lies", SPARES):
            world.hosts[self._named].memory["bmc_lied"] = True
        elif mode in ("slow", "minutes"):
            delay = MINUTES_S if mode == "minutes" else world.rng.random() * 4
            world.loop.call_later(delay, self._power, victim, False, "bmc", context=Context())
        else:
            self._power(victim, False, "bmc")

    def _silent_s(self, victim: str) -> float:
        return self._world.ears.silent_s(victim, self._me) if victim != self._me else 0.0

    def _power_command(self, victim: str) -> PowerCommand:
        return PowerCommand(
            self._world.loop.now,
            victim,
            self._me,
            self._hearers(victim),
            self._answers(victim),
            self._quorum_without(victim),
            self._silent_s(victim),
            self._world.variant.tolerance_s,
        )

    def _pair_shot(self, victim: str) -> PairShot:
        world = self._world
        is_steady = world.loop.now - world.changed_at > HEARD_S + STEADY_S
        return PairShot(
            world.loop.now,
            victim,
            self._me,
            is_steady and world.paths.answers(self._me, victim),
            world.ears.silent_s(victim, self._me),
            world.variant.tolerance_s,
            is_asked=bool(world.pair and world.pair.run(self._me).get("request")),
        )

    async def _off(self, mode: str) -> str:
        """Read until off, or until the time is over."""
        end = self._clock.now() + self._timeout_s
        is_late = mode in ("slow", "minutes")
        while is_late and self._reads(mode) is PowerState.ON and self._clock.now() < end:
            await self._clock.sleep(0.2)
        return await self._answer()

    def _hearers(self, victim: str) -> tuple[str, ...]:
        """Whom the executor hears, and who hears the victim, both without a doubt for a while."""
        world = self._world
        near = [n for n in world.names if n not in (victim, self._me) and world.stands(n)]
        near = [n for n in near if world.ears.is_steady(n, self._me, HEARD_S)]
        return tuple(n for n in near if world.ears.is_steady(victim, n, HEARD_S))

    def _quorum_without(self, victim: str) -> bool:
        world = self._world
        others = sum(world.stands(name) for name in world.names if name != victim)
        unsteady = world.loop.now - world.machines_at < 2 * STEADY_S
        if world.pair and (world.pair.holds(self._me) or world.pair.is_armed(self._me)):
            others += 1  # the spare
        return unsteady or others * 2 > len(world.names)

    def _answers(self, victim: str) -> bool:
        world, host = self._world, self._world.hosts[victim]
        troubles = world.changed_at, world.store_trouble_at, world.store_stall_until
        steady = world.loop.now - max(*troubles, host.agent_since)
        return bool(
            host.incarnations.get("agent")
            and host.incarnations["agent"] not in world.loop.paused
            and steady > 5.0
            and world.stands(victim)
            and not (world.store_trouble or world.lag)
            and world.loop.now > world.lag_ends_at + STEADY_S
            and world.paths.reachable(victim)
            and world.paths.reachable(self._me)
        )

    async def power_on(self) -> None:
        await self._answer()
        self._identity()
        self._power(self._server, True, "bmc")

    async def power_cycle(self) -> None:
        await self._answer()
        self._identity()
        self._power(self._server, False, "bmc")
        self._power(self._server, True, "bmc")

    async def status(self) -> PowerState:
        return self._reads(await self._answer())

    async def identify(self, seconds: int) -> None:
        await self._answer()

    async def self_test(self) -> SelfTest:
        mode = await self._answer()
        return SelfTest(True, "ok", 10.0, self._told(), self._reads(mode))

    async def prepare(self) -> None:
        await self._answer()

    async def look(self) -> tuple[str | None, PowerState]:
        mode = await self._answer()
        return self._identity(), self._reads(mode)


class SimPower:
    def __init__(self, world: World, me: str, clock: SimClock, power: SetPower) -> None:
        self._world, self._me, self._clock, self._set = world, me, clock, power

    def device(self, level: Mapping[str, Any], guid: str | None = None) -> FenceDevice:
        if level["type"] == "poison-pill":
            return SimPill(self._world, self._me, level, self._clock)
        return SimDevice(self._world, self._me, level, self._clock, self._set, guid)

    def outlets(self, level: Mapping[str, Any]) -> str:
        return f"{level['type']} {level['server']}"

    def tells_whose(self, level: Mapping[str, Any]) -> bool:
        return True


class SimProber:
    """Asks the public network who still answers for an address (a resource's name here)."""

    def __init__(self, world: World, me: str, clock: SimClock) -> None:
        self._world, self._me, self._clock = world, me, clock

    async def probe(self, addresses: Sequence[str]) -> Mapping[str, str]:
        await self._clock.sleep(0.03)
        found = {}
        for address in addresses if self._world.answering else ():
            for host in self._world.hosts.values():
                runs = address in host.active and host.powered and host.name != self._me
                if runs and self._world.link_up(host.name, self._me, "public"):
                    found[address] = f"mac-of-{host.name}"
        return found
