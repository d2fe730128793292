"""Several devices as one level: the server is off when all report off after their command."""

import asyncio
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from pydantic import ValidationError

from reconciler.adapters.clock import MonotonicClock
from reconciler.adapters.power import RegisteredPower
from reconciler.decide.device_identity import typed_guids
from reconciler.fences import agent
from reconciler.fences import all as all_of
from reconciler.fences.all import All, AllDevices
from reconciler.plugin import Registry
from reconciler.ports.power import FenceError, PowerOffReport, PowerState, SelfTest, Wanted, always
from specs.errors import SpecErrors
from specs.loading.load import load
from specs.loading.sources import Source
from specs.rules.check import check
from specs.schema import explain
from tests.reconciler.fences import ipmi_bmc
from tests.reconciler.fences.agent_setup import Fake

CLOCK = MonotonicClock()
ON, OFF = PowerState.ON, PowerState.OFF
GUID, OTHER = "a123456789abcdefa123456789abcde1", "b123456789abcdefa123456789abcde1"


class Outlet:
    """One device. `deaf`: it fails at each command. `hangs`: it never ends."""

    def __init__(self, power: PowerState = ON, guid: str | None = None) -> None:
        self.power, self.guid, self.deaf, self.hangs = power, guid, False, False

    async def _set(self, power: PowerState) -> PowerState:
        if self.hangs:
            await asyncio.Event().wait()
        if self.deaf:
            raise FenceError("does not answer")
        before, self.power = self.power, power
        return before

    async def power_off(
        self, valid_until: float, boots: tuple[str, ...] = (), wanted: Wanted = always
    ) -> PowerOffReport:
        wanted()
        return PowerOffReport(await self._set(OFF), OFF, self.guid, 1.0)

    async def power_on(self) -> None:
        await self._set(ON)

    async def power_cycle(self) -> None:
        if self.guid is None:
            raise FenceError("cannot")
        await self._set(ON)

    async def status(self) -> PowerState:
        return self.power

    async def identify(self, seconds: int) -> None:
        raise FenceError("no LED")

    async def self_test(self) -> SelfTest:
        return SelfTest(not self.deaf, "tested", 1.0, self.guid, self.power)

    async def prepare(self) -> None: ...


def both(*outlets: Outlet, timeout_s: float = 30.0) -> AllDevices:
    return AllDevices(tuple((f"outlet {n}", o) for n, o in enumerate(outlets)), timeout_s)


async def test_every_device_is_switched_off_and_on() -> None:
    left, right = Outlet(), Outlet()
    report = await both(left, right).power_off(1e12)
    assert (report.before, report.after, left.power, right.power) == (ON, OFF, OFF, OFF)
    await both(left, right).power_on()
    assert (left.power, right.power) == (ON, ON)


async def test_one_that_fails_makes_no_proof_and_holds_up_no_other(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    left, right = Outlet(), Outlet()
    left.deaf = True
    with pytest.raises(FenceError, match="does not answer"):
        await both(left, right).power_off(1e12)
    assert right.power is OFF
    assert await both(left, right).status() is ON, "it runs on its other supply"
    left.deaf, left.hangs = False, True
    monkeypatch.setattr(all_of, "_LAST_WORDS_S", 0.05)
    with pytest.raises(FenceError, match="outlet 0 did not finish"):
        await both(left, right, timeout_s=0.0).power_off(1e12)


async def test_one_that_was_off_already_proves_nothing_alone() -> None:
    """One of the outlets may belong to another server, while this server runs on a third."""
    report = await both(Outlet(OFF), Outlet()).power_off(1e12)
    assert (report.before, report.guid) == (OFF, None)
    known = await both(Outlet(OFF), Outlet(guid=GUID)).power_off(1e12)
    assert known.guid == GUID, "whose BMC reports off is off, whatever feeds it"


async def test_devices_of_two_machines_are_refused() -> None:
    pair = both(Outlet(guid=GUID), Outlet(guid=OTHER))
    with pytest.raises(FenceError, match="belong to different servers"):
        await pair.power_off(1e12)
    assert not (await pair.self_test()).ok


async def test_the_self_test_is_that_of_all() -> None:
    assert (await both(Outlet(), Outlet()).self_test()).power is ON
    assert (await both(Outlet(OFF), Outlet(OFF)).self_test()).power is OFF
    mixed = await both(Outlet(OFF), Outlet()).self_test()
    assert not mixed.ok
    assert "outlet 0 already reports power off" in mixed.detail
    dead = Outlet()
    dead.deaf = True
    assert not (await both(Outlet(), dead).self_test()).ok


async def test_a_power_cycle_is_by_one_that_can_do_it_alone() -> None:
    await both(Outlet(), Outlet(guid=GUID)).power_cycle()
    with pytest.raises(FenceError, match="cannot; cannot"):
        await both(Outlet(), Outlet()).power_cycle()


# -- as a spec has it ------------------------------------------------------------------------------

SERVER = """\
apiVersion: clusterctl/v1
kind: Server
metadata: {{name: n1}}
spec:
  addresses: {{private: 10.77.1.11}}
  fencing:
    levels:
      - type: all
        devices:
          - {{type: agent, program: fence_x, options: {{ip: a}}}}
          - {second}
"""


def level(second: str) -> dict[str, Any]:
    text = SERVER.format(second=second).encode()
    server = load([Source("n1.yaml", text)], Registry.discover()).servers["n1"]
    assert server.spec.fencing is not None
    return server.spec.fencing.levels[0]


def test_defaults_are_filled_in_and_its_time_is_that_of_the_slowest() -> None:
    found = level("{type: agent, program: fence_x, options: {ip: b}, timeout: 2m}")
    assert found["timeout"] == "2m"
    assert found["devices"][0]["timeout"] == "1m"
    assert All.model_validate(found).outlets() == {"BMC a", "BMC b"}


@pytest.mark.parametrize(
    ("second", "place", "words"),
    [
        ("{type: agent, program: fence_x, option: {}}", "11:", "did you mean 'options'"),
        ("{type: agnet}", "11:", "did you mean 'agent'"),
        ("{type: ipmi, address: 10.0.0.1, user: a}", "11:", "missing"),
        ("{type: poison-pill, disk: /dev/a, server: n1}", "10:", "a separate fencing level"),
    ],
)
def test_a_mistake_is_told_at_its_place(second: str, place: str, words: str) -> None:
    with pytest.raises(SpecErrors) as raised:
        level(second)
    (problem,) = raised.value.problems
    assert str(problem).startswith(f"n1.yaml:{place}")
    assert words in str(problem)


def test_addresses_and_guids_of_its_devices_are_those_of_the_server() -> None:
    """So two servers with the same BMC are noticed, and a BMC's GUID identifies its server."""
    bmc = f"{{type: ipmi, address: 10.77.1.11, user: a, passwordFrom: {{env: P}}, guid: {GUID}}}"
    text = SERVER.format(second=bmc).encode()
    types = Registry.discover()
    specs = load([Source("n1.yaml", text)], types)
    (problem,) = [p for p in check(specs) if "already" in p.message]
    assert problem.path == "spec.fencing.levels[0].devices[1].address"
    assert list(typed_guids(specs.servers["n1"])) == [GUID]


def test_one_device_is_no_combination() -> None:
    with pytest.raises(ValidationError, match="at least 2"):
        All.model_validate({"devices": [{"type": "agent", "program": "fence_x"}]})


def test_explain_names_the_types() -> None:
    assert "explain fence/agent" in explain("fence/all.devices", Registry.discover())


@pytest.fixture
def fakes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[tuple[Fake, ipmi_bmc.Bmc]]:
    if os.geteuid() != 0:
        pytest.skip("an agent must belong to root")
    monkeypatch.setenv("PDU_PASSWORD", "correct-horse")
    monkeypatch.setenv("BMC_PASSWORD", ipmi_bmc.PASSWORD)
    pdu = Fake(tmp_path)
    monkeypatch.setattr(agent, "DIRECTORIES", (pdu.programs,))
    with ipmi_bmc.running() as bmc:
        yield pdu, bmc


async def test_real_devices_are_composed_through_the_registry(
    fakes: tuple[Fake, ipmi_bmc.Bmc],
) -> None:
    pdu, bmc = fakes
    outlet = {
        "type": "agent",
        "program": "fence_fake",
        "options": {"state": str(pdu.state)},
        "secrets": {"passwd": {"env": "PDU_PASSWORD"}},
    }
    settings = {"type": "all", "devices": [outlet, {"type": "ipmi", **bmc.level()}]}
    power = RegisteredPower(Registry.discover(), CLOCK)
    report = await power.device(settings, ipmi_bmc.GUID).power_off(CLOCK.now() + 60)
    assert (report.before, report.after, report.guid) == (ON, OFF, ipmi_bmc.GUID)
    assert (pdu.state.read_text(), bmc.power) == ("off", False)
    with pytest.raises(FenceError, match="belongs to another server"):
        await power.device(settings, OTHER).power_on()
