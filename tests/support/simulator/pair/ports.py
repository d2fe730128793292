"""The ports of `PairLoop` on a simulated server."""

import errno
from collections.abc import Sequence
from typing import Any

from reconciler.decide.pair.files import Fork, Holder, Memory, Orders, Report, Request, Tickets
from reconciler.decide.pair.view import Histories, Member, SpareState
from reconciler.loops.fence import FenceLoop
from reconciler.loops.pair import PairLoop, PairPorts
from reconciler.loops.state import AgentState
from tests.support.simulator.pair.machines import IN_PAIR_LOOP
from tests.support.simulator.pair.raft import PairPaths
from tests.support.simulator.virtual_time import INCARNATION
from tests.support.simulator.world import World

CALL_TIMEOUT_S = 1.0


class _Port:
    def __init__(self, world: World, server: str) -> None:
        assert world.pair is not None
        assert isinstance(world.paths, PairPaths)
        self._world, self._server, self._pair, self._paths = world, server, world.pair, world.paths
        self._host, self._side = world.hosts[server], world.pair.sides[server]
        self._run, self._clock = world.pair.run(server), self._host.clock

    async def _step(self, what: str, longest_s: float = 0.02) -> None:
        self._pair.step(self._server, what)
        await self._clock.sleep(0.001 + self._world.rng.random() * longest_s)


class SimPairFiles(_Port):
    """`ports.pair.PairFiles`. A durable write is visible before it is flushed."""

    def _save(self, name: str, record: Any) -> None:
        if INCARNATION.get() in self._world.loop.dead:
            return  # a trap has ended this agent, which runs on until it next waits
        if self._side.run_is_full and record is not None:
            raise OSError(errno.ENOSPC, "No space left on device")
        self._run[name] = record

    async def _save_durably(self, name: str, record: Any) -> None:
        if record is None and not (self._side.files.get(name) or self._side.flushed.get(name)):
            return
        what = f"{name} {'removal' if record is None else 'write'}"
        await self._step(f"before {what}")
        fails = self._host.disk.get("full", False)
        if fails and record is not None and self._world.rng.random() < 0.7:
            raise OSError(errno.ENOSPC, "No space left on device")
        self._pair.write(self._server, name, record)
        await self._step(f"unflushed {what}")
        if fails:
            raise OSError(errno.ENOSPC, "No space left on device")
        self._pair.flush(self._server)
        await self._step(f"flushed {what}", 0.0)

    def memory(self) -> Memory | None:
        return self._run.get("memory")

    def save_memory(self, memory: Memory | None) -> None:
        self._save("memory", memory)
        self._pair.step(self._server, "memory saved")

    def orders(self) -> Orders | None:
        return self._run.get("orders")

    def save_orders(self, orders: Orders | None) -> None:
        self._save("orders", orders)

    def holder(self) -> Holder | None:
        return self._side.files.get("holder")

    async def save_holder(self, holder: Holder | None) -> None:
        await self._save_durably("holder", holder)

    def fork(self) -> Fork | None:
        return self._side.files.get("fork")

    async def save_fork(self, fork: Fork | None) -> None:
        await self._save_durably("fork", fork)

    def tickets(self) -> Tickets | None:
        return self._host.disk.get("tickets")

    async def save_tickets(self, tickets: Tickets) -> None:
        if self._host.disk.get("full", False):
            raise OSError(errno.ENOSPC, "No space left on device")
        self._host.disk["tickets"] = tickets

    def request(self) -> Request | None:
        return self._run.get("request")

    def publish(self, report: Report | None) -> None:
        self._save("report", report)


class SimSpare(_Port):
    """`ports.pair.SpareMember`."""

    def planned_peer(self) -> str | None:
        return self._pair.other(self._server)

    def forget_peer(self) -> None:
        """A simulated pair never ends."""

    def is_asleep(self) -> bool:
        return bool(self._run.get("asleep"))

    async def wake(self) -> None:
        self._run["asleep"] = False
        self._pair.launch(self._server)
        await self._step("spare woken", 0.0)

    async def lead(self) -> None:
        await self._clock.sleep(0.002)
        if self._paths.leader != self._server and self._paths.serves(self._server):
            self._paths.lead_with(self._server)

    async def sleep(self) -> bool:
        if self._side.spare_runs:
            await self.lead()
        if self._side.run_is_full and not self.is_asleep():
            return False
        self._run["asleep"] = True
        if self._side.spare_runs:
            await self._step("spare told to sleep", 0.2)
            self._pair.end_spare(self._server)
        await self._step("spare ended", 0.0)
        return True

    async def state(self, member: str) -> SpareState:
        await self._clock.sleep(0.002)
        side = self._side
        awake = side.spare_votes and self._paths.leader == self._server
        side.is_filled |= awake
        return SpareState(side.spare_problem, side.is_filled, side.spare_runs, awake)

    def _member_at(self, addresses: Sequence[str]) -> str:
        return f"n{addresses[0].rpartition('.')[2]}"

    async def ask(self, addresses: Sequence[str], timeout_s: float) -> Member:
        member = self._member_at(addresses)
        found = self._paths.response(self._server, member)
        is_refused = member == self._server and found is Member.ABSENT
        await self._clock.sleep(0.002 if found is Member.ANSWERS or is_refused else timeout_s)
        return found

    async def is_current(self, addresses: Sequence[str]) -> bool:
        member, paths = self._member_at(addresses), self._paths
        found = paths.has_leader() and paths.answers(self._server, member) and paths.serves(member)
        await self._clock.sleep(0.002 if found else CALL_TIMEOUT_S)
        return found

    async def compare(self, addresses: Sequence[str]) -> Histories:
        members = self._server, self._member_at(addresses)
        both = all(self._paths.answers(self._server, member) for member in members)
        await self._clock.sleep(0.01 if both else CALL_TIMEOUT_S)
        return Histories.SAME if both else Histories.UNKNOWN

    async def reaches(self, targets: Sequence[str]) -> bool:
        found = self._side.reaches_targets
        await self._clock.sleep(0.002 if found else CALL_TIMEOUT_S)
        return found


def pair_loop(world: World, state: AgentState, fences: FenceLoop) -> PairLoop:
    spare = SimSpare(world, state.me)
    ports = PairPorts(files=SimPairFiles(world, state.me), spare=spare, reaches=spare.reaches)
    return PairLoop(state, ports, fences)


async def run_pair_loop(loop: PairLoop) -> None:
    IN_PAIR_LOOP.set(True)
    await loop.run()
