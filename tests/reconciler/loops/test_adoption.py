"""A restarted agent that does not understand, or cannot keep, what it remembers."""

import asyncio
import random
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from reconciler.adapters.clock import MonotonicClock
from reconciler.adapters.linux.local_state import FileLocalState
from reconciler.binding import LeftoverDriver
from reconciler.decide.actions import LocalWant, Want
from reconciler.decide.local.rights import plan_local
from reconciler.decide.records import Cause, Phase
from reconciler.loops.agent_loops import AgentLoops, AgentPorts
from reconciler.loops.group_runner import GroupRunner
from reconciler.loops.group_slots import GroupSlots
from reconciler.loops.readiness import StartChecks
from reconciler.loops.state import AgentState
from reconciler.ports.driver import ResourceState
from specs.resource import Resource
from tests.reconciler.loops.group_runner_setup import GatedDriver, until
from tests.reconciler.loops.peers import StillPeers
from tests.support.decide.build import KEYS, Plain, Scene
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import Recorder, permit
from tests.support.simulator.ports import SimLocalState


class Machine:
    def boot_id(self) -> str:
        return "n1-boot-1"

    def system_uuid(self) -> str:
        return ""


def agent(memory: dict[str, Any]) -> AgentState:
    return AgentState(
        me="n1",
        keys=KEYS,
        clock=MonotonicClock(),
        store=None,
        peers=StillPeers(),
        machine=Machine(),
        events=Recorder(),
        local_state=SimLocalState({}, memory),
        rng=random.Random(1),
    )


def read(dumped: Mapping[str, Any]) -> Resource:
    if dumped["spec"]["type"] != "plain":
        raise ValueError("unknown type")
    spec = Plain.model_validate(dumped["spec"])
    return Resource.model_validate({**dumped, "spec": spec})


def dumped(name: str, kind: str) -> dict[str, Any]:
    return {"metadata": {"name": name}, "spec": {"group": "web", "type": kind}}


async def test_an_unreadable_remembered_resource_is_held_to_be_stopped_and_stops_nobody() -> None:
    started = {
        "web": {
            "epoch": 3,
            "resources": {"old": dumped("old", "gone"), "ip": dumped("ip", "plain")},
        },
        "b": {"epoch": 2, "resources": {"c": dumped("c", "plain")}},
        "damaged": {"epoch": 0, "resources": {}},
    }
    state = agent({"started": started})
    unused: Any = None
    ports = AgentPorts(
        version="test",
        specs=unused,
        on_specs=unused,
        make_driver=lambda _: GatedDriver(),
        read_resource=read,
        follow=unused,
        start_checks=StartChecks(check=unused, stamps=unused),
        store_failover=unused,
        power=unused,
        prober=unused,
        take_sample=unused,
        run_script=unused,
        mirrors=unused,
        read_mirror=unused,
    )
    loops = AgentLoops(state, ports)
    loops._adopt()
    assert sorted(loops.runners) == ["b", "damaged", "web"]
    assert sorted(loops.runners["web"].slots) == ["ip", "old"]
    assert loops.runners["web"].phase is not Phase.OFFLINE
    told = [f["group"] for n, f in state.events.events if n == "remembered_unreadable"]  # type: ignore[attr-defined]
    assert sorted(told) == ["damaged", "web"]


async def test_a_leftover_is_seen_and_stopped_by_its_name() -> None:
    host = MemoryHost()
    await host.network.add_address("10.77.2.100/24", "eth1", "old", permit(3))
    driver = LeftoverDriver(host, "old")
    seen = await driver.observe()
    assert (seen.state, seen.epoch) == (ResourceState.ACTIVE, 3)
    await driver.deactivate(2)
    assert (await driver.observe()).state is ResourceState.ACTIVE
    await driver.deactivate(3)
    assert (await driver.observe()).state is ResourceState.INACTIVE


def test_a_damaged_note_is_not_no_note(tmp_path: Any) -> None:
    state = FileLocalState(tmp_path / "state", tmp_path / "run")
    (tmp_path / "run" / "groups").mkdir(parents=True)
    (tmp_path / "run" / "groups" / "web.json").write_text("{")
    nothing = {"epoch": 0, "resources": {}, "on_store_loss": "stop", "came_up": {}}
    assert state.started_groups() == {"web": {**nothing, "half_stopped": []}}


async def test_an_epoch_that_cannot_be_given_up_durably_is_not_given_up(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    state = agent({})
    state.specs = Scene().resource("address").snapshot().specs
    runner = GroupRunner("web", state, lambda _: GatedDriver())

    tries: list[int] = []

    def full(_group: str, epoch: int) -> None:
        tries.append(epoch)
        raise OSError("no space left on device")

    monkeypatch.setattr(state.local_state, "drop_epoch", full)
    task = asyncio.create_task(runner.run())
    runner.want(LocalWant(Want.RELEASE, 1, Cause("moved")))
    await until(lambda: bool(tries))
    assert not task.done()
    assert state.dropped == {}
    monkeypatch.undo()
    await until(lambda: state.dropped == {"web": 1} and runner.phase is Phase.OFFLINE)
    assert runner.slots == {}
    task.cancel()


class Unusable(Plain):
    @property
    def why_type_is_unusable(self) -> str:
        return "resource type 'added' cannot be used"


@pytest.mark.parametrize("asked", [Want.RELEASE, Want.STOP])
async def test_a_running_resource_without_its_type_is_left_alone(asked: Want) -> None:
    state = agent({})
    scene = Scene().resource("address").resource("added", dependsOn=["address"])
    specs = scene.snapshot().specs
    added = specs.resources["added"].model_copy(update={"spec": Unusable(group="web")})
    state.specs = replace(specs, resources={**specs.resources, "added": added})
    drivers = {"address": GatedDriver(), "added": GatedDriver()}
    for driver in drivers.values():
        driver.is_active = True
    runner = GroupRunner("web", state, lambda r: drivers[r.metadata.name], specs.resources, 1)
    task = asyncio.create_task(runner.run())
    try:
        runner.want(LocalWant(Want.RUN, 1, Cause("adopted")))
        await until(lambda: state.local_groups["web"].paused)
        await until(lambda: runner.slots["added"].state is ResourceState.ACTIVE)
        assert "added is not managed" in runner.status().reasons[0]
        assert not runner.is_settled  # so no monitor recovers it
        runner.want(LocalWant(asked, 1, Cause("moved")))
        await until(lambda: bool(runner.stuck))
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
    local = state.local_groups["web"]
    assert local.lacks_type
    assert local.phase is not Phase.OFFLINE
    assert all(driver.is_active for driver in drivers.values())
    assert not state.dropped


@pytest.mark.parametrize(
    ("has_session", "policy", "resets"),
    [(True, "stop", False), (False, "keep", False), (False, "stop", True)],
)
def test_a_release_that_waits_for_a_type_resets_only_where_the_group_must_stop(
    has_session: bool, policy: str, resets: bool
) -> None:
    scene = Scene().own("n1", releasing=True, on_store_loss=policy)
    snapshot = scene.local("web", Phase.ONLINE, stuck="no type", lacks_type=True).snapshot()
    if not has_session:
        snapshot = replace(snapshot, own_session=None, proof_at=snapshot.now - 60)
    assert bool(plan_local(snapshot, KEYS).effects) is resets


def test_without_its_saved_list_a_resource_without_a_type_may_be_running() -> None:
    state, specs = agent({}), Scene().resource("added").snapshot().specs
    added = specs.resources["added"].model_copy(update={"spec": Unusable(group="web")})
    state.specs = replace(specs, resources={"added": added})
    assert GroupSlots("web", state, lambda _: GatedDriver(), {}).unmanageable()
    assert not GroupSlots("web", state, lambda _: GatedDriver(), None).unmanageable()
