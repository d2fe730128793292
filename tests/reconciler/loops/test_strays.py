"""When a standby stops a stray, and when the owner waits for that."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from clusterctl.views.stored import StoredRecords
from clusterctl.views.strays import not_checking, stray_notes
from reconciler.decide.local.circumstances import Circumstances
from reconciler.decide.local.elsewhere import elsewhere
from reconciler.decide.records import GroupStatus, Phase
from reconciler.decide.records.maintenance import Pause
from reconciler.decide.records.readiness import OtherManager
from reconciler.decide.records.strays import FoundStray
from reconciler.decide.snapshot import resource_digest
from reconciler.loops.stray_gate import CHECK_TIMEOUT_S, StrayGate
from reconciler.loops.stray_trust import MAX_STOPS, CheckTrust
from reconciler.loops.strays import StrayLoop, _Group
from reconciler.ports.driver import PermitExpired
from reconciler.ports.probes import Sample
from tests.support.decide.build import Scene, boot
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import Answers, Recorder, driver_of, permit, resource_from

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
            cache=SimpleNamespace(status_synced=asyncio.Event(), strays={}, readiness={}),
            clock=SimpleNamespace(now=lambda: self.scene.now, sleep=lambda _: asyncio.sleep(0)),
            events=Recorder(),
            local_groups=self.started,
            strays=None,
            other_managers=(),
            look_for_managers=lambda _: asyncio.sleep(0),
        )
        place = driver_of(resource, self.host, self.answers).place
        self.active_on = "n2"
        self.place = replace(place, circumstances=lambda: Circumstances(active_on=self.active_on))
        self.start_agent()
        here: Any = SimpleNamespace(group="web", slots={"address": None}, is_up=lambda _: False)
        of_owner: Any = SimpleNamespace(**{**vars(self.state), "snapshot": self._owners_view})
        self.on_owner = Answers(status=3)
        StrayLoop(of_owner, lambda _: replace(place, probes=self.on_owner), lambda _: {}, "")
        self.gate = StrayGate(of_owner, here)

    def start_agent(self) -> None:
        if self.state.strays is not None:
            self.state.cache.strays["n1"] = self.state.strays
            self.state.cache.status_synced.set()
        self.loop = StrayLoop(
            self.state, lambda _: self.place, lambda g: self.started.get(g, {}), ""
        )
        self.loop.use_specs(self.scene.snapshot().specs)

    async def pause_and_resume(self) -> None:
        self.scene.put("pauses", "cluster", Pause(target="cluster"))
        self.gate.reset(paused=True)
        await self.check()
        self.scene.tables["pauses"].clear()
        self.gate.reset()

    async def answer(self, *codes: int) -> None:
        for code in codes:
            self.answers.codes["status"] = code
            await self.check(10)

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


async def test_a_resume_waits_for_the_roles_to_be_checked() -> None:
    standby, roles = Standby(), [0]
    standby.loop = StrayLoop(
        standby.state, lambda _: standby.place, lambda _: {}, "", lambda _: roles
    )
    standby.scene.put("pauses", "cluster", Pause(target="cluster"))
    await standby.check()
    assert standby.state.strays.pause_revision == 0
    roles[0] = standby.scene.tables["pauses"]["cluster"].mod_revision
    await standby.check()
    assert standby.state.strays.pause_revision == roles[0] > 0


async def test_it_checks_at_its_start_and_periodically() -> None:
    standby = Standby()
    assert await standby.owner_waits()
    for after_s in (0, 10):
        standby.host.agents.running.add("db")
        await standby.check(after_s)
        assert not standby.host.agents.running
    assert not await standby.owner_waits()


async def test_what_a_manager_runs_that_has_only_just_started_is_no_stray_to_stop() -> None:
    standby = Standby()

    async def look(again: bool) -> None:
        found = OtherManager(name="Pacemaker", items={"heartbeat:pgsql resource db": True})
        standby.state.other_managers = (found,) if again else ()

    standby.state.look_for_managers = look
    await standby.check()
    assert standby.host.agents.running == {"db"}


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
    assert await standby.owner_waits(), "the boot with the stray still sends heartbeats"
    standby.scene.hear("n1", boot_id="next boot")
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


def test_the_spec_that_came_up_is_still_proven_while_it_is_replaced() -> None:
    scene = Standby().scene
    scene.resources["db"] = resource_from(SCRIPT)
    assert elsewhere(scene.snapshot(), "db", resource_from(OCF).spec).is_proven


async def test_no_answer_after_a_pause_holds_the_start_until_clear() -> None:
    standby = Standby(SCRIPT)
    standby.active_on = ""
    await standby.pause_and_resume()
    standby.gate.reset(cleared=True)  # nothing is held yet, so this overrides nothing
    for _ in range(10):
        await standby.answer(1)
        assert await standby.owner_waits()
        standby.start_agent()
    standby.gate.reset(cleared=True)
    assert not await standby.owner_waits()
    assert "stray_check_skipped" in dict(standby.state.events.events)


async def test_an_agent_that_left_in_a_pause_holds_the_start() -> None:
    standby = Standby(SCRIPT)
    await standby.answer(3)
    await standby.pause_and_resume()
    standby.scene.no_session("n1").hear("n1")
    assert await standby.owner_waits()
    await standby.gate.require_open([])  # the group is up, so the next start is an ordinary one
    assert not await standby.owner_waits()


async def test_a_broken_check_does_not_delay_a_later_failover() -> None:
    standby = Standby(SCRIPT)
    await standby.answer(1)
    await standby.pause_and_resume()
    await standby.answer(1, 1, 1, 1)
    standby.active_on = ""
    await standby.answer(1)
    assert not await standby.owner_waits()
    assert not standby.on_owner.runs


@pytest.mark.parametrize(("on_owner", "waits"), [(3, True), (1, True), (0, False)])
async def test_an_uncertain_stray_holds_a_start_unless_the_owner_sees_the_same(
    on_owner: int, waits: bool
) -> None:
    standby = Standby(SCRIPT)
    standby.on_owner.codes["status"] = on_owner
    await standby.answer(0)
    assert await standby.owner_waits() is waits
    await standby.answer(3)
    assert not await standby.owner_waits()


async def test_weak_evidence_holds_a_start_only_after_a_pause() -> None:
    standby = Standby(SCRIPT)
    await standby.answer(3)
    standby.state.strays.found["db"] = FoundStray(group="web", detail="a unit", certain=False)
    assert not await standby.owner_waits()
    standby.gate.reset(paused=True)
    assert await standby.owner_waits()


async def test_clear_does_not_override_a_certain_stray() -> None:
    standby = Standby()
    standby.host.agents.answers["stop"] = Sample(True, "", exit_code=0)
    for _ in range(2):
        await standby.check(CHECK_TIMEOUT_S)
        assert await standby.owner_waits()
    standby.gate.reset(cleared=True)
    assert await standby.owner_waits()


async def test_a_stop_without_effect_revokes_trust_until_it_is_earned_again() -> None:
    standby = Standby(SCRIPT)
    await standby.answer(3, 3, 3)
    standby.state.cache.strays["n3"] = standby.state.strays
    await standby.answer(0, 0)
    standby.start_agent()
    await standby.answer(0)
    assert [action for action, _ in standby.answers.runs].count("stop") == 1
    await standby.answer(3, 3, 3, 0)
    assert [action for action, _ in standby.answers.runs].count("stop") == 2


def test_a_stray_that_keeps_returning_revokes_trust() -> None:
    trust = CheckTrust()
    trust.trusted["db"] = "id"
    for _ in range(MAX_STOPS):
        assert trust.is_local("db", "id", ())
        trust.note_stop("db")
        trust.note_answer("db", "id", found=True, owner_runs_it=True)
    assert not trust.is_local("db", "id", ())


async def test_cheap_checks_keep_their_interval_in_a_large_cluster() -> None:
    address = resource_from(HEAD + "  type: floating-ip\n  address: 10.77.2.9/24\n")
    standby = Standby(SCRIPT)
    standby.scene.resources["address"] = address.model_copy(
        update={"metadata": address.metadata.model_copy(update={"name": "address"})}
    )
    standby.loop._groups["many"] = _Group(costly=frozenset(map(str, range(500))))
    standby.started["many"] = {"resource": None}
    await standby.answer(3, 3, 3)
    assert len(standby.answers.runs) == 1
    await standby.host.network.add_address("10.77.2.9/24", "eth0", "", permit())
    await standby.check(10)
    assert set(standby.state.strays.found) == {"address"}
    await standby.check()
    assert "stray_found" in dict(standby.state.events.events)
    assert len(standby.answers.runs) == 2


@pytest.mark.parametrize(
    ("found", "state", "is_critical"),
    [
        ({}, "active", True),
        ({"certain": False, "named": True}, "active", True),
        ({"certain": False, "likely": True}, "active", False),
        ({}, "inactive", False),
    ],
)
async def test_a_second_instance_is_critical_during_a_pause(
    found: dict[str, bool], state: str, is_critical: bool
) -> None:
    standby = Standby()
    standby.scene.put("pauses", "cluster", Pause(target="cluster"))
    await standby.check()
    report, snapshot = standby.state.strays, standby.scene.snapshot()
    report.found["db"] = report.found["db"].model_copy(update=found)
    owned = snapshot.ownerships["web"].record
    status = GroupStatus.model_validate(
        {"group": "web", "server": "n2", "epoch": owned.epoch, "phase": Phase.ONLINE}
        | {"resources": [{"name": "db", "type": "ocf", "state": state}]}
    )
    records = StoredRecords(
        groups={"web": owned},
        sessions={name: one.record for name, one in snapshot.sessions.items()},
        group_status={("n2", "web"): status},
        server_strays={"n1": report},
    )
    assert [note[0] for note in stray_notes(records)] == [is_critical]
    assert not_checking(records, ["n1", "n2", "down"]) == ["down", "n2"]


async def test_status_shows_a_held_start_and_a_failed_check() -> None:
    standby = Standby(SCRIPT)
    await standby.answer(1)
    snapshot = standby.scene.snapshot()
    owned = snapshot.ownerships["web"].record
    status = GroupStatus(
        group="web", server="n2", epoch=owned.epoch, phase=Phase.ONLINE, stray_hold="why"
    )
    records = StoredRecords(
        groups={"web": owned},
        sessions={"n1": snapshot.sessions["n1"].record},
        group_status={("n2", "web"): status},
        server_strays={"n1": standby.state.strays},
    )
    held, failed = stray_notes(records)
    assert (held[:2], failed[:2]) == ((True, "group/web"), (False, "resource/db"))
    assert "clusterctl clear group/web" in held[3]


async def test_a_mount_on_the_owner_does_not_explain_one_on_a_standby() -> None:
    standby = Standby(f"{HEAD}  type: shared-disk\n  device: /dev/vg/db\n  mountPoint: /srv/db\n")
    standby.host.volumes.mounts["/mnt"] = "/dev/vg/db"  # the owner's check sees the same host
    await standby.check()
    assert await standby.owner_waits()


@pytest.mark.parametrize("member", ["stray_check_id", "shares_instance_with"])
async def test_a_type_that_raises_fails_only_its_check(
    monkeypatch: pytest.MonkeyPatch, member: str
) -> None:
    standby = Standby()
    resources = standby.scene.resources
    spec = resources["db"].spec
    other = resource_from(OCF.replace("name: db", "name: db2").replace("web", "other"))
    resources["db2"], standby.started["other"] = other, {"db2": None}
    monkeypatch.setattr(type(spec), member, property(lambda _: 1 / 0))
    await standby.check()
    assert standby.state.strays.failed == {"db": "division by zero"}
    assert "db" in standby.host.agents.running
