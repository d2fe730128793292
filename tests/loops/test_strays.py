"""When a standby stops a stray, and when the owner waits for that."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from reconciler.decide.local.circumstances import Circumstances
from reconciler.decide.local.elsewhere import elsewhere
from reconciler.decide.records.maintenance import Pause
from reconciler.decide.snapshot import resource_digest
from reconciler.loops.stray_gate import CHECK_TIMEOUT_S, StrayGate
from reconciler.loops.strays import StrayLoop
from reconciler.ports.driver import PermitExpired
from reconciler.ports.probes import Sample
from tests.decide.build import Scene, boot
from tests.resources.memory_host import MemoryHost
from tests.resources.places import Answers, Recorder, driver_of, resource_from

HEAD = "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: db}\nspec:\n  group: web\n"
OCF = HEAD + "  type: ocf\n  agent: heartbeat:pgsql\n  parameters: {fake: a}\n"
SCRIPT = f"{HEAD}  type: script\n" + "".join(
    f'  {action}: {{text: "#!/bin/sh\\ndb {action}"}}\n' for action in ("start", "stop", "status")
)


class Standby:
    """n1 has a stray, and n2 owns the group."""

    def __init__(self, text: str = OCF, owner: str | None = "n2", **owned: Any) -> None:
        resource, self.host, self.answers = resource_from(text), MemoryHost(), Answers()
        self.host.agents.running.add("db")
        self.scene = Scene().own(owner, **{"proven": {"db": resource_digest(resource)}, **owned})
        self.scene.resources["db"] = resource
        self.started: dict[str, Any] = {}
        self.state: Any = SimpleNamespace(
            me="n1",
            boot_id=boot("n1"),
            new_wake=asyncio.Event,
            wake=lambda: None,
            snapshot=self.scene.snapshot,
            cache=SimpleNamespace(status_synced=asyncio.Event(), strays={}),
            clock=SimpleNamespace(now=lambda: self.scene.now),
            events=Recorder(),
            local_groups=self.started,
            strays=None,
        )
        place = driver_of(resource, self.host, self.answers, Circumstances(active_on="n2")).place
        self.loop = StrayLoop(self.state, lambda _: place, lambda g: self.started.get(g, {}), "")
        self.loop.use_specs(self.scene.snapshot().specs)
        here: Any = SimpleNamespace(group="web", slots={"address": None}, is_up=lambda _: False)
        of_owner: Any = SimpleNamespace(**{**vars(self.state), "snapshot": self._owners_view})
        self.gate = StrayGate(of_owner, here)

    def _owners_view(self) -> Any:
        return replace(self.scene.snapshot(), me="n2", strays={"n1": self.state.strays})

    async def check(self, after_s: float = 0.0) -> None:
        self.scene.at(after_s)
        async with asyncio.TaskGroup() as tasks:
            self.loop._schedule(self.scene.snapshot(), tasks)
        self.loop._publish()

    async def owner_waits(self) -> bool:
        try:
            await self.gate.require_open(["db"])
        except PermitExpired:
            return True
        return False


async def test_it_checks_at_its_start_and_periodically() -> None:
    standby = Standby()
    assert await standby.owner_waits()
    for after_s in (0, 10):
        standby.host.agents.running.add("db")
        await standby.check(after_s)
        assert not standby.host.agents.running
    assert not await standby.owner_waits()


async def test_after_a_pause_the_owner_waits_for_a_new_check() -> None:
    standby = Standby()
    standby.host.agents.running.clear()
    standby.scene.put("pauses", "cluster", Pause(target="cluster"))
    await standby.check()
    standby.host.agents.running.add("db")
    standby.scene.tables["pauses"].clear()
    assert await standby.owner_waits()
    await standby.check()
    assert not standby.host.agents.running
    assert not await standby.owner_waits()


@pytest.mark.parametrize("why", ["pause", "offline", "stopped", "new", "changed", "owner", "store"])
async def test_a_stray_that_may_be_wanted_is_only_reported(why: str) -> None:
    owned: dict[str, Any] = {
        "offline": {"owner": None},
        "stopped": {"stopped_resources": ("db",)},
        "new": {"proven": {}},
        "changed": {"proven": {"db": "another spec"}},
    }
    standby = Standby(**owned.get(why, {}))
    if why == "pause":
        standby.scene.put("pauses", "cluster", Pause(target="cluster"))
    if why in ("owner", "store"):
        standby.scene.no_session("n2" if why == "owner" else "n1")
    await standby.check()
    assert standby.host.agents.running == set(standby.state.strays.found) == {"db"}


@pytest.mark.parametrize("group", ["web", "other"])
async def test_what_the_cluster_runs_here_is_no_stray(group: str) -> None:
    standby = Standby()
    standby.scene.resources["twin"] = resource_from(OCF.replace("web", "other"))
    standby.started[group] = {"resource": None}
    await standby.check()
    assert standby.host.agents.running
    assert not standby.state.strays.found


async def test_a_stray_that_does_not_stop_blocks_until_its_boot_ends() -> None:
    standby = Standby()
    standby.host.agents.answers["stop"] = Sample(True, "", exit_code=0)
    for after_s in (0, 2 * CHECK_TIMEOUT_S):
        await standby.check(after_s)
        assert await standby.owner_waits()
    assert [name for name, _ in standby.state.events.events] == ["stray_found", "stray_stop_failed"]
    standby.scene.no_session("n1").hear("n1")
    assert await standby.owner_waits()
    standby.scene.session("n1", "next boot")
    assert not await standby.owner_waits()


async def test_a_check_that_never_ends_does_not_keep_the_group_down() -> None:
    standby = Standby()
    assert await standby.owner_waits()
    standby.scene.at(CHECK_TIMEOUT_S)
    assert not await standby.owner_waits()


@pytest.mark.parametrize(
    ("codes", "stops"), [((3, 3, 3, 0), True), ((3, 0), False), ((0, 0), False), ((0, 3, 0), False)]
)
async def test_a_status_script_is_trusted_once_it_has_told_the_servers_apart(
    codes: tuple[int, ...], stops: bool
) -> None:
    standby = Standby(SCRIPT)
    for code in codes:
        standby.answers.codes["status"] = code
        await standby.check(10)
    assert ("stop" in dict(standby.answers.runs)) is stops


async def test_an_unknown_agent_may_see_the_owners_instance() -> None:
    standby = Standby(OCF.replace("heartbeat:pgsql", "site:dns"))
    await standby.check()
    assert standby.host.agents.running
    assert not standby.state.strays.found["db"].certain


async def test_a_check_without_an_answer_is_not_a_clean_one() -> None:
    standby = Standby()
    standby.host.agents.answers["monitor"] = Sample(False, "timed out")
    standby.scene.put("pauses", "cluster", Pause(target="cluster"))
    await standby.check()
    standby.scene.tables["pauses"].clear()
    await standby.check()
    assert "db" in standby.state.strays.failed
    assert await standby.owner_waits()


def test_a_spec_that_was_rolled_back_does_not_count_as_proven() -> None:
    snapshot = Standby().scene.snapshot()
    assert elsewhere(snapshot, "db", resource_from(OCF).spec).is_proven
    assert not elsewhere(snapshot, "db", resource_from(SCRIPT).spec).is_proven
