"""Self-tests of fence devices: what they report, and which devices become known by them."""

import asyncio
import random
import time
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from reconciler.decide.hearing import PeersView
from reconciler.decide.records import Identity, Session
from reconciler.loops.fence import reports_off_wrongly
from reconciler.loops.self_tests import SelfTests
from reconciler.loops.state import AgentState
from reconciler.ports.power import PowerState, SelfTest
from reconciler.ports.store import Put, Transaction
from specs.server import Server
from tests.support.decide.build import KEYS, Scene, agent, boot
from tests.support.memory_store import MemoryState, MemoryStore
from tests.support.resources.places import Recorder
from tests.support.simulator.ports import SimLocalState

DEADLINE_S = 10.0
BOARD = "a1234567-89ab-cdef-a123-456789abcde1"
OTHER = "b7654321-89ab-cdef-a123-456789abcde1"


class EagerClock:
    """A clock on which a sleep is over at once."""

    def __init__(self) -> None:
        self.waited = 0.0

    def now(self) -> float:
        return time.monotonic() + self.waited

    def wall(self) -> float:
        return time.time()

    async def sleep(self, seconds: float) -> None:
        self.waited += seconds
        await asyncio.sleep(0)


class Device:
    """A device whose self-test ends when `gate` is set."""

    def __init__(self, result: SelfTest) -> None:
        self.gate, self.asked = asyncio.Event(), asyncio.Event()
        self.result = result

    def device(self, level: Mapping[str, Any], guid: str | None = None) -> "Device":
        return self

    def outlets(self, level: Mapping[str, Any]) -> str:
        return "BMC"

    def tells_whose(self, level: Mapping[str, Any]) -> bool:
        return level["type"] != "agent"

    async def self_test(self) -> SelfTest:
        self.asked.set()
        await self.gate.wait()
        return self.result


class Peers:
    """Peers that hear n3 until it is `gone`."""

    def __init__(self, clock: EagerClock) -> None:
        self._clock, self.gone = clock, False
        self._last = clock.now()

    def view(self) -> PeersView:
        view = Scene().snapshot().peers
        if not self.gone:
            self._last = self._clock.now()
        silent = self._clock.now() - self._last > 0.2
        peer = replace(view.peers["n3"], heard_at=self._last, suspect=silent, silent=silent)
        return replace(view, peers={**view.peers, "n3": peer})


class Machine:
    def boot_id(self) -> str:
        return "n1-boot-1"

    def system_uuid(self) -> str:
        return ""


class Bench:
    """n1 tests the device of n3, whose machine is BOARD. The machine of n2 is OTHER."""

    def __init__(self, result: SelfTest, types: tuple[str, ...] = ("plain",)) -> None:
        self.clock = EagerClock()
        self.peers, self.power = Peers(self.clock), Device(result)
        self.memory = MemoryState(self.clock)
        self.state = AgentState(
            me="n1",
            keys=KEYS,
            clock=self.clock,
            store=MemoryStore(self.memory),
            peers=self.peers,  # type: ignore[arg-type]
            machine=Machine(),  # type: ignore[arg-type]
            events=Recorder(),
            local_state=SimLocalState({}, {}),
            rng=random.Random(1),
        )
        levels = [{"type": name} for name in types]
        spec = {"addresses": {"private": "10.0.0.3"}, "fencing": {"levels": levels}}
        scene = Scene()
        scene.servers["n3"] = Server.model_validate({"metadata": {"name": "n3"}, "spec": spec})
        self.state.specs = scene.snapshot().specs
        self.tests = SelfTests(self.state, self.power)
        for name, board in (("n2", OTHER), ("n3", BOARD)):
            session = Session(
                server=name, boot_id=boot(name), incarnation=agent(name), lease=1, nonce=name
            )
            self.put(KEYS.session(name), session.to_bytes())
            self.put(KEYS.identity(name), self.identity(name, board).to_bytes())

    @staticmethod
    def identity(server: str, board: str) -> Identity:
        return Identity(server=server, uuid=board, boots=(boot(server),), nonce=board)

    def put(self, key: str, value: bytes) -> None:
        self.memory.commit(Transaction((), (Put(key, value),)))

    async def test(self, level: int = 0) -> "Bench":
        self.power.gate.set()
        async with asyncio.timeout(DEADLINE_S):
            await self.state.cache.reread()
            await self.tests._test("n3", level)
        return self

    def known(self) -> tuple[str, ...]:
        """Return the stored GUIDs of n3's own devices."""
        stored = self.memory.get(KEYS.identity("n3"))
        assert stored is not None
        devices = Identity.from_bytes(stored.value).devices
        return tuple(device.guid for device in devices if device.is_own)

    def told(self) -> tuple[bool, str]:
        found = self.tests.results["n3", 0]
        return found.ok, found.detail


def says(guid: str | None = BOARD, power: PowerState = PowerState.ON) -> SelfTest:
    return SelfTest(True, "it answers", 1.0, guid, power)


async def test_a_device_that_reads_on_while_its_server_runs_becomes_known() -> None:
    bench = await Bench(says()).test()
    assert (bench.known(), bench.told()) == ((BOARD,), (True, "it answers"))
    revision = bench.memory.revision
    assert (await bench.test()).memory.revision == revision, "nothing is written again"


async def test_nothing_is_learnt_while_the_server_is_off() -> None:
    for power in PowerState:
        bench = Bench(says(power=power))
        bench.peers.gone = True
        assert (await bench.test()).known() == ()
        assert bench.told()[0]


async def test_a_device_that_reads_off_while_its_server_runs_is_not_believed() -> None:
    bench = await Bench(says()).test()
    bench.power.result = says(power=PowerState.OFF)
    await bench.test()
    assert bench.known() == ()
    assert bench.told() == (False, reports_off_wrongly("n3"))


async def test_the_device_of_another_server_is_named_and_never_used() -> None:
    bench = await Bench(says(OTHER)).test()
    assert bench.known() == ()
    assert bench.told() == (
        False,
        "the device belongs to n2, not to n3: it reports that server's GUID",
    )
    stored = bench.memory.get(KEYS.identity("n3"))
    assert stored is not None
    (device,) = Identity.from_bytes(stored.value).devices
    assert (device.guid, device.belongs_to) == (BOARD, "n2")


async def test_a_device_that_tells_another_guid_than_before_is_no_longer_used() -> None:
    bench = await Bench(says()).test()
    bench.power.result = says("c" * 32)
    await bench.test()
    assert bench.known() == (BOARD,), "it must tell this one"
    assert not bench.told()[0]
    assert "belong to another machine?" in bench.told()[1]


async def test_a_session_that_ends_during_the_test_teaches_nothing() -> None:
    bench = Bench(says())
    await bench.state.cache.reread()
    session = Session(server="n3", boot_id=boot("n3", 2), incarnation="new", lease=2, nonce="new")
    bench.put(KEYS.session("n3"), session.to_bytes())
    bench.power.gate.set()
    async with asyncio.timeout(DEADLINE_S):
        await bench.tests._test("n3", 0)
    assert bench.known() == ()


@pytest.mark.parametrize("new_machine", [True, False])
async def test_a_machine_that_took_the_place_is_tested_at_once(new_machine: bool) -> None:
    bench = await Bench(says()).test()
    assert not bench.tests._is_due("n3", 0)
    if new_machine:
        bench.put(KEYS.identity("n3"), bench.identity("n3", OTHER).to_bytes())
        await bench.state.cache.reread()
    assert bench.tests._is_due("n3", 0) is new_machine


async def test_a_device_that_leaves_the_specs_during_its_test_ends_nothing() -> None:
    bench = Bench(SelfTest(True, "ok", 1.0))
    state, device, loop = bench.state, bench.power, bench.tests
    task = asyncio.create_task(loop.run())
    async with asyncio.timeout(DEADLINE_S):
        await device.asked.wait()
        state.specs = Scene().server("n1", 0).server("n2", 0).server("n3", 0).snapshot().specs
        loop.forget()
        device.gate.set()
        while loop.results or not device.gate.is_set() or not state.events.events:  # type: ignore[attr-defined]
            assert not task.done(), task.exception()
            await asyncio.sleep(0)
    task.cancel()


@pytest.mark.parametrize(("first", "kept"), [("plain", (BOARD,)), ("agent", ())])
async def test_a_fence_agent_keeps_what_another_level_reads_from_the_same_bmc(
    first: str, kept: tuple[str, ...]
) -> None:
    bench = await Bench(says(), (first, "agent")).test()
    assert bench.known() == (BOARD,)
    bench.power.result = says(None)
    assert (await bench.test(1)).known() == kept
