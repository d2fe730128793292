"""Setup that `test_act.py` shares with other tests."""

import random

from reconciler.adapters.clock import MonotonicClock
from reconciler.loops.state import AgentState
from reconciler.ports.store import Put, Transaction
from tests.support.decide.build import KEYS, boot
from tests.support.memory_store import MemoryState, MemoryStore
from tests.support.resources.places import Recorder
from tests.support.simulator.ports import SimLocalState


class Machine:
    def __init__(self, server: str) -> None:
        self._server = server

    def boot_id(self) -> str:
        return boot(self._server)

    def system_uuid(self) -> str:
        return ""


class World:
    """A store, and agents without loops that act on it."""

    def __init__(self) -> None:
        self.clock = MonotonicClock()
        self.memory = MemoryState(self.clock)

    def agent(self, name: str, seed: int = 1) -> AgentState:
        return AgentState(
            me=name,
            keys=KEYS,
            clock=self.clock,
            store=MemoryStore(self.memory),
            peers=None,
            machine=Machine(name),
            events=Recorder(),
            local_state=SimLocalState({}, {}),
            rng=random.Random(seed),
        )

    def put(self, key: str, value: bytes) -> int:
        return self.memory.commit(Transaction((), (Put(key, value),))).revision
