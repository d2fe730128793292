"""Effects of the fence loop that cannot find out what they should. Then nothing is proven."""

import asyncio
import random
from collections.abc import Mapping, Sequence
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from reconciler.adapters.clock import MonotonicClock
from reconciler.decide.actions import (
    AskMembers,
    Effect,
    ExecuteFence,
    PowerOn,
    ProbeAddresses,
)
from reconciler.decide.device_identity import Known
from reconciler.decide.hearing import PeersView
from reconciler.decide.records import FenceIntent, FenceOutcome, FenceReason
from reconciler.loops.fence import FenceLoop
from reconciler.loops.right_to_fence import RightToFence
from reconciler.loops.state import AgentState
from reconciler.ports.host import HostError
from reconciler.ports.power import FenceError, PowerOffReport, PowerState, SelfTest, Wanted, always
from tests.support.decide.build import KEYS, Scene
from tests.support.resources.places import Recorder
from tests.support.simulator.ports import SimLocalState

DEADLINE_S = 10.0


class Device:
    """Counts its power-offs. `told` is the result of its self-tests."""

    def __init__(self, told: SelfTest | None = None) -> None:
        self.commands = 0
        self.told = told or SelfTest(True, "on", 1.0, "guid-n3", PowerState.ON)

    async def self_test(self) -> SelfTest:
        return self.told

    def device(self, level: Mapping[str, Any], guid: str | None = None) -> "Device":
        return self

    def outlets(self, level: Mapping[str, Any]) -> str:
        return ""

    def tells_whose(self, level: Mapping[str, Any]) -> bool:
        return True

    async def power_off(
        self, valid_until: float, boots: tuple[str, ...] = (), wanted: Wanted = always
    ) -> PowerOffReport:
        self.commands += 1
        self.boots = boots
        return PowerOffReport(PowerState.ON, PowerState.OFF, "guid-n3", 1.0)


class DeafProber:
    async def probe(self, addresses: Sequence[str]) -> Mapping[str, str]:
        raise HostError("the network is down")


class Peers:
    def view(self) -> object:
        # The loop compares with the real clock, which on a new boot is earlier than the scene's.
        scene = Scene()
        scene.now = MonotonicClock().now()
        return scene.silence("n3").snapshot().peers


class Machine:
    def boot_id(self) -> str:
        return "n1-boot-1"

    def system_uuid(self) -> str:
        return ""

    def tells_whose(self, level: Mapping[str, Any]) -> bool:
        return True


class CountingStore:
    """A store whose members never answer."""

    def __init__(self) -> None:
        self.asked = 0

    async def members(self, *, timeout_s: float) -> tuple[()]:
        self.asked += 1
        return ()


async def run(
    effect: Effect,
    store: object = None,
    device: Device | None = None,
    typed: bool = True,
    prober: Any = None,
) -> tuple[AgentState, Device]:
    """Run one effect. If `typed`, the specs name the GUID of each fence device."""
    state = AgentState(
        me="n1",
        keys=KEYS,
        clock=MonotonicClock(),
        store=store or CountingStore(),
        peers=Peers(),
        machine=Machine(),
        events=Recorder(),
        local_state=SimLocalState({}, {}),
        rng=random.Random(1),
    )
    scene = Scene()
    for server in scene.servers.values() if not typed else ():
        assert server.spec.fencing is not None
        del server.spec.fencing.levels[0]["guid"]
    state.specs = scene.snapshot().specs
    device = device or Device()
    loop = FenceLoop(state, device, prober or DeafProber())
    async with asyncio.timeout(DEADLINE_S):
        for _ in range(2):
            loop.start((effect,))
            await asyncio.gather(*loop._tasks.values())
    return state, device


@pytest.mark.parametrize("is_lie", [False, True])
async def test_only_an_address_that_has_not_moved_contradicts_the_device(monkeypatch, is_lie):
    moved, stayed = "10.0.0.100", "10.0.0.101"
    scene = Scene().silence("n3").slot("n3").own("n2", previous_owner="n3", proof="expired")
    scene.resource("ip", address=moved).group("db").own("n3", "db")
    scene.resource("other", group="db", address=stayed)
    monkeypatch.setattr(AgentState, "snapshot", lambda _: scene.snapshot())

    class Prober:
        async def probe(self, addresses):
            return {moved: "mac-n2"} | ({stayed: "mac-n3"} if is_lie else {})

    intent = scene.fence_slot.record
    state, _ = await run(ExecuteFence(intent, 1, float("inf"), (moved, stayed)), prober=Prober())
    found = state.local_fences[intent.nonce]
    assert found.outcome is (FenceOutcome.CONTRADICTED if is_lie else FenceOutcome.CONFIRMED_OFF)
    assert (f"{stayed} still answers" in found.detail) == is_lie


async def test_a_fence_whose_addresses_cannot_be_probed_proves_nothing_and_is_done_once() -> None:
    slot = Scene().slot("n3").fence_slot
    assert slot is not None
    intent: FenceIntent = slot.record
    state, device = await run(ExecuteFence(intent, 1, float("inf"), ("10.0.0.100",)))
    found = state.local_fences[intent.nonce]
    assert found.outcome is FenceOutcome.FAILED
    assert "the network is down" in found.detail
    assert device.commands == 1
    assert device.boots == ("n3-boot-1",)


@pytest.mark.parametrize(
    ("told", "said"),
    [
        (SelfTest(True, "on", 1.0, "guid-n3", PowerState.ON), ""),
        (SelfTest(True, "on", 1.0, None, PowerState.ON), ""),
        (SelfTest(True, "on", 1.0, "guid-n2", PowerState.ON), "belongs to another server"),
        (SelfTest(True, "off", 1.0, None, PowerState.OFF), "reports power off, but n3 is running"),
        (SelfTest(False, "login refused", 1.0), "login refused; no command was sent"),
    ],
)
async def test_a_drill_sends_nothing_to_what_may_be_another_machines(
    told: SelfTest, said: str
) -> None:
    """In an emergency, there is no time to check first, and more is at stake."""
    slot = Scene().slot("n3", reason=FenceReason.DRILL.value).fence_slot
    assert slot is not None
    effect = ExecuteFence(slot.record, 1, float("inf"), (), Known(others=("guid-n2",)))
    state, device = await run(effect, device=Device(told), typed=False)
    assert device.commands == (0 if said else 1)
    assert said in state.local_fences[slot.record.nonce].detail


class FenceAgent(Device):
    """Switches a BMC, but cannot read its GUID."""

    def outlets(self, level: Mapping[str, Any]) -> str:
        return "BMC"

    def tells_whose(self, level: Mapping[str, Any]) -> bool:
        return False

    async def power_off(
        self, valid_until: float, boots: tuple[str, ...] = (), wanted: Wanted = always
    ) -> PowerOffReport:
        return replace(await super().power_off(valid_until, boots, wanted), guid=None)


@pytest.mark.parametrize(
    ("foreign", "commands", "outcome"),
    [((), 1, FenceOutcome.CONFIRMED_OFF), (("BMC",), 0, FenceOutcome.FAILED)],
)
async def test_a_fence_agent_is_a_fallback_for_the_same_bmc_unless_that_is_another_servers(
    foreign: tuple[str, ...], commands: int, outcome: FenceOutcome
) -> None:
    slot = Scene().slot("n3").fence_slot
    assert slot is not None
    known = Known("guid-n3", (("BMC", "guid-n3"),), foreign=foreign)
    effect = ExecuteFence(slot.record, 1, float("inf"), (), known)
    state, device = await run(effect, device=FenceAgent(), typed=False, prober=QuietProber())
    assert (device.commands, state.local_fences[slot.record.nonce].outcome) == (commands, outcome)


class Bmc(Device):
    def outlets(self, level: Mapping[str, Any]) -> str:
        return "BMC"


async def test_another_servers_bmc_is_not_used_although_the_victims_machine_is_unknown() -> None:
    """A fence may cover a boot of which no record names the machine."""
    slot = Scene().slot("n3").fence_slot
    assert slot is not None
    effect = ExecuteFence(slot.record, 1, float("inf"), (), Known(foreign=("BMC",)))
    state, device = await run(effect, device=Bmc(), typed=False, prober=QuietProber())
    assert device.commands == 0
    assert "belongs to another server" in state.local_fences[slot.record.nonce].detail


async def test_of_several_boots_only_the_newest_is_ended_by_a_device_that_ends_boots() -> None:
    """The older boots have ended by themselves.

    Without a session, nobody knows which one is the newest.
    """
    slot = Scene().slot("n3", covers=("n3-boot-0", "n3-boot-1")).fence_slot
    assert slot is not None
    intent: FenceIntent = slot.record
    _, device = await run(ExecuteFence(intent, 1, float("inf"), ()))
    assert device.boots == ()


async def test_a_probe_that_fails_says_so() -> None:
    state, _ = await run(ProbeAddresses("01", ("10.0.0.100",)))
    assert state.local_probes["01"].error == "the network is down"


async def test_members_that_are_away_are_not_asked_without_a_pause() -> None:
    """The simulator found this: each answer "nobody answers" led to the next question at once."""
    store = CountingStore()
    await run(AskMembers(), store)
    assert store.asked == 1


class SecondOnly:
    """Power whose first level is dead. Its second level switches on."""

    def __init__(self) -> None:
        self.asked: list[int] = []

    def device(self, level: Mapping[str, Any], guid: str | None = None) -> "SecondOnly":
        self.asked.append(len(self.asked))
        return self

    def outlets(self, level: Mapping[str, Any]) -> str:
        return ""

    async def power_on(self) -> None:
        if len(self.asked) == 1:
            raise FenceError("it did not answer")


async def test_a_server_is_switched_on_by_any_level_that_works() -> None:
    """Otherwise, a server with a dead first level stayed off, as in a lab."""
    state, _ = await run(AskMembers(), CountingStore())
    state.specs = Scene().server("n3", levels=2).snapshot().specs
    power = SecondOnly()
    async with asyncio.timeout(DEADLINE_S):
        loop = FenceLoop(state, power, DeafProber())  # type: ignore[arg-type]
        await loop._power_on(PowerOn("n3", 17.0))
    assert len(power.asked) == 2
    told = [name for name, _ in state.events.events]  # type: ignore[attr-defined]
    assert told == ["server_power_on_failed"]
    assert state.local_power_ons == {"n3": 17.0}


class Dead(SecondOnly):
    async def power_on(self) -> None:
        raise FenceError("it did not answer")


async def test_a_device_that_switches_nothing_on_says_nothing() -> None:
    state, _ = await run(AskMembers(), CountingStore())
    loop = FenceLoop(state, Dead(), DeafProber())  # type: ignore[arg-type]
    await loop._power_on(PowerOn("n3", 17.0))
    assert state.local_power_ons == {}


class QuietProber:
    async def probe(self, addresses: Sequence[str]) -> Mapping[str, str]:
        return {}


async def fenced_with_a_disk(last_heard_s: float, valid_s: float) -> FenceOutcome:
    """Fence n3, whose last heartbeat is found on a disk `last_heard_s` after the power-off.

    The disk is read every 250 ms.
    """
    disk = {"name": "disk", "type": "disk", "devices": {"n1": "/dev/a", "n3": "/dev/a"}}
    scene, began, now = Scene(), 100.0, [100.0]
    scene.cluster["heartbeatPaths"] = [disk]
    slot = scene.slot("n3").fence_slot
    assert slot is not None

    async def sleep(seconds: float) -> None:
        now[0] += seconds

    def view() -> PeersView:
        heard_at = min(now[0], began + last_heard_s)
        silent = now[0] - heard_at >= 4 * 0.25
        peers = scene.silence("n3").snapshot().peers
        seen = replace(peers.peers["n3"], heard_at=heard_at, suspect=silent, silent=silent)
        return replace(peers, peers={**peers.peers, "n3": seen})

    state: Any = SimpleNamespace(
        specs=scene.snapshot().specs,
        fence_specs=scene.snapshot().specs,
        clock=SimpleNamespace(now=lambda: now[0], sleep=sleep),
        peers=SimpleNamespace(view=view),
        snapshot=lambda: None,
        cache=SimpleNamespace(maps={"sessions": {}}),
        store=CountingStore(),
        store_members=(),
    )
    effect = ExecuteFence(slot.record, 1, began + valid_s, ())
    loop = FenceLoop(state, Device(), QuietProber())  # type: ignore[arg-type]
    return (await loop._power_off(effect, RightToFence(state, slot.record), lambda: None))[0]


async def test_a_heartbeat_disk_neither_contradicts_nor_hurries_a_power_off() -> None:
    """Otherwise, an operator's power-off failed, and the next attempt found the server off."""
    assert await fenced_with_a_disk(0.2, valid_s=10.0) is FenceOutcome.CONFIRMED_OFF
    assert await fenced_with_a_disk(0.4, valid_s=10.0) is FenceOutcome.CONTRADICTED
    assert await fenced_with_a_disk(0.2, valid_s=0.5) is FenceOutcome.CONTRADICTED, "no longer"
