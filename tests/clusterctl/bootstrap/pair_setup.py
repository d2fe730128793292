"""Two servers on a store in memory, with etcd's rules about quorum and stand-ins for the agents."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

from clusterctl.bootstrap.admission import Enrolment
from clusterctl.bootstrap.pairing import PairChange, PairSetup, want
from reconciler.adapters.clock import MonotonicClock
from reconciler.adapters.etcd.admin import EtcdMember
from reconciler.decide.actions import Advice
from reconciler.decide.records import Record, Session
from reconciler.decide.records.pair import FEATURE, Spare, Vote
from reconciler.ports.store import CommitResult, Delete, MemberHealth, Put, Transaction
from reconciler.repository import SpecRepository
from tests.support.lab.bootstrap_enrolment_setup import FACTS, KEYS, Cluster, FakeAdmin, Joiner
from tests.support.memory_store import MemoryState, MemoryStore

CLUSTER = """apiVersion: clusterctl/v1
kind: Cluster
metadata: {name: demo}
spec:
  networks: [{name: private, cidr: 127.0.0.0/16, heartbeat: true}]
"""
SERVER = """apiVersion: clusterctl/v1
kind: Server
metadata: {name: nN}
spec:
  addresses: {private: 127.0.0.N}
  fencing:
    levels: [{type: ipmi, address: 127.2.0.N, user: admin, passwordFrom: {file: /etc/bmc}}]
"""


class Crash(BaseException):
    """The process ends right after a change."""


def member(number: int) -> EtcdMember:
    peer, client = (f"https://127.0.0.{number}:{port}" for port in (2380, 2379))
    return EtcdMember(number, f"n{number}", (peer,), (client,), False)


class _Store(MemoryStore):
    pair: "Pair"

    async def commit(self, transaction: Transaction, **options: Any) -> CommitResult:
        result = await super().commit(transaction, **options)
        self.pair.changed()
        return result

    async def members(self, **_: Any) -> tuple[MemberHealth, ...]:
        names = [each.name for each in self.pair.admin.known if not each.learner]
        return tuple(MemberHealth(n, n, n not in self.pair.dead, False, 0.0) for n in names)


class _Admin(FakeAdmin):
    pair: "Pair"

    async def add_spare(self, peer_url: str) -> None:
        await super().add_spare(peer_url)
        self.pair.changed()

    async def add_learner(self, peer_url: str) -> EtcdMember:
        assert (self.spare_member, self.pair.armed) == (None, {})
        added = await super().add_learner(peer_url)
        self.pair.changed()
        return added

    async def remove(self, member_id: int) -> None:
        if self.spare_member and self.spare_member.member_id == member_id and len(self.known) > 1:
            assert not set(self.pair.armed) & self.pair.agents, "an armed agent loses its spare"
        await super().remove(member_id)
        self.pair.changed()


class Pair(Cluster):
    """`armed` has the spare member that each agent counts on. `holder` runs the spare."""

    def __init__(self) -> None:
        super().__init__()
        self.state = MemoryState(MonotonicClock())
        self.state.store_id = "store"
        self.store, self.admin = _Store(self.state), _Admin([member(1), member(2)])
        self.store.pair = self.admin.pair = self
        self.enrolment = Enrolment(self.authority, FACTS, lambda: self.key, self.store, self.admin)
        self.change = PairChange(self.store, self.admin, KEYS)
        self.now, self.changes_left, self.holder = 0.0, -1, ""
        self.agents: set[str] = set()
        self.dead: set[str] = set()
        self.armed: dict[str, str] = {}
        self.services = [self.service(), self.service()]

    def service(self) -> PairSetup:
        return PairSetup(self.store, self.admin, KEYS, FACTS.peer_port, lambda: self.now)

    async def install(self, *, wanted: bool = True) -> "Pair":
        texts = {f"Server/n{n}": SERVER.replace("N", str(n)) for n in (1, 2)}
        await SpecRepository(self.store, KEYS).apply(
            {"Cluster/demo": CLUSTER, **texts}, source="", author="", message="", expected_head=None
        )
        for name in ("n1", "n2"):
            self.start_agent(name)
        if wanted:
            await want(self.store, KEYS)
        return self

    def changed(self) -> None:
        voters = [each.name for each in self.admin.known if not each.learner]
        votes = [name not in self.dead for name in voters]
        votes += [bool(self.holder)] if self.admin.spare_member else []
        assert 2 * sum(votes) > len(votes), "the store has lost its quorum"
        self.changes_left -= 1
        if self.changes_left == 0:
            raise Crash

    def put(self, key: str, record: Record) -> None:
        self.state.commit(Transaction((), (Put(key, record.to_bytes()),)))

    @property
    def record(self) -> Spare:
        found = self.state.get(KEYS.spare)
        assert found is not None
        return Spare.from_bytes(found.value)

    @property
    def is_paired(self) -> bool:
        spare = self.admin.spare_member
        known = f"{spare.member_id:x}" if spare else None
        return self.record.member == known and self.armed == {"n1": known, "n2": known}

    def start_agent(self, name: str) -> None:
        self.agents.add(name)
        session = Session(server=name, boot_id=name, incarnation="i", lease=1, features=(FEATURE,))
        self.put(KEYS.session(name), session)

    def stop_agent(self, name: str) -> None:
        self.agents.discard(name)
        self.state.commit(Transaction((), (Delete(KEYS.session(name)),)))

    def lose(self, name: str, holder: str) -> None:
        self.stop_agent(name)
        self.dead.add(name)
        del self.armed[name]
        self.holder = holder
        self.run_agents()

    def vote(self, name: str, **fields: Any) -> None:
        self.put(
            KEYS.vote(name), Vote(server=name, boot_id=name, member=self.record.member, **fields)
        )

    def run_agents(self) -> None:
        for name in sorted(self.agents):
            if self.state.get(KEYS.spare) and name in self.record.servers:
                self.armed[name], holds = self.record.member, name == self.holder
                self.vote(name, armed=True, holds="h" * holds, awake=holds)
            elif self.armed.pop(name, None):
                self.holder = self.holder.replace(name, "")
                self.put(KEYS.vote(name), Vote(server=name, boot_id=name, member=""))
        self.changed()

    async def settle(self) -> "Pair":
        for _ in range(6):
            for service in self.services:
                await service.look()
            self.run_agents()
        return self

    async def repeat(self, step: Callable[[], Awaitable[Advice | None]]) -> Advice | None:
        """Repeat a step as its callers do, while the other server's service runs too."""
        for _ in range(6):
            if (waiting := await step()) is None:
                break
            await self.services[1].look()
            self.run_agents()
        return waiting

    async def joiner(self, number: int, **wishes: Any) -> Callable[[], Awaitable[Advice | None]]:
        """Return a function that asks to join."""
        ask = Joiner(f"n{number}", (f"127.0.0.{number}",)).ask(await self.token(**wishes))
        ask["addresses"].append(f"127.1.0.{number}")

        async def once() -> Advice | None:
            answer = await self.enrolment.answer(ask)
            assert "error" not in answer or answer.get("retry"), answer
            return Advice(answer["error"], "") if "error" in answer else None

        return once

    def start_learner(self, name: str) -> None:
        self.admin.known[-1] = replace(self.admin.known[-1], name=name)
