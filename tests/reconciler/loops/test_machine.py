"""Final actions are counted before they are taken. A machine that does not obey is reset."""

import asyncio
import random
from dataclasses import replace
from typing import Any

import pytest

from reconciler.decide.actions import ActOnMachine, ForgetMachineActions
from reconciler.decide.decide import decide
from reconciler.decide.records import (
    Cordon,
    Departure,
    KnownDevice,
    Operation,
    OperationKind,
    Phase,
    Requester,
)
from reconciler.decide.records.maintenance import Pause, pause_name
from reconciler.decide.snapshot import LocalGroup, PastAction, Snapshot, Stored
from reconciler.loops.machine import MachineActions
from reconciler.loops.state import AgentState
from reconciler.ports.machine import ResetRefused
from reconciler.ports.power import FenceError
from reconciler.ports.store import CommitResult, Indeterminate, Put, Transaction, Unavailable
from tests.support.decide.build import KEYS, WALL, Scene, boot
from tests.support.decide.pair_scene import PairScene
from tests.support.simulator.ports import SimLocalState


class Clock:
    def __init__(self) -> None:
        self.time = 100.0

    def now(self) -> float:
        return self.time

    def wall(self) -> float:
        return 5000.0 + self.time

    async def sleep(self, seconds: float) -> None:
        self.time += seconds


class Events:
    def __init__(self) -> None:
        self.names: list[str] = []

    def emit(self, name: str, **_: Any) -> None:
        self.names.append(name)


class Machine:
    """A machine that only obeys the actions in `obeys`."""

    def __init__(self, *obeys: str) -> None:
        self.obeys, self.told = obeys, []

    def boot_id(self) -> str:
        return "n1-boot-1"

    def system_uuid(self) -> str:
        return ""

    def _tell(self, word: str) -> None:
        self.told.append(word)
        if word not in self.obeys:
            raise ResetRefused("no")

    async def reset(self, reason: str) -> None:
        self._tell("reset")

    async def power_off(self, reason: str) -> None:
        self._tell("power-off")

    async def crash(self, reason: str) -> None:
        self._tell("crash")


class Store:
    """Records what is written. While it is `away`, every write fails."""

    def __init__(self) -> None:
        self.written: list[Operation] = []
        self.departures: dict[str, Stored[Departure]] = {}
        self.away = False

    async def commit(self, transaction: Transaction, timeout_s: float = 1.0) -> CommitResult:
        if self.away:
            raise Unavailable("away")
        compares = transaction.compares
        for operation in transaction.operations:
            if operation.key == KEYS.departure("n1"):
                there = self.departures.get("n1")
                if any(c.mod_revision != (there.mod_revision if there else 0) for c in compares):
                    return CommitResult(False, 0)
                self.announce(Departure.from_bytes(operation.value))
                continue
            assert isinstance(operation, Put)
            self.written.append(Operation.from_bytes(operation.value))
        return CommitResult(True, len(self.written))

    def announce(self, record: Departure) -> None:
        revision = 1 + max((one.mod_revision for one in self.departures.values()), default=10_000)
        self.departures[record.server] = Stored(record, revision, 100.0)


class State(AgentState):
    """Its snapshot is `scene`, with the store's announcements once `lags_until` has passed."""

    lags_until = 0.0

    def snapshot(self) -> Snapshot:
        seen = self.store.departures if self.clock.now() >= self.lags_until else {}
        return replace(self.scene(), departures=dict(seen), departing=self.departing)


class Power:
    """This server's own fence device."""

    cycles = 0
    works = True
    guid: str | None = None
    reads_guid = True

    def device(self, level: object, guid: str | None = None) -> "Power":
        self.guid = guid
        return self

    def outlets(self, level: object) -> str:
        return "BMC"

    def tells_whose(self, level: object) -> bool:
        return self.reads_guid

    async def power_cycle(self) -> None:
        self.cycles += 1
        if not self.works:
            raise FenceError("dead")


class Agent:
    def __init__(self, *obeys: str, disk: dict[str, Any] | None = None) -> None:
        self.machine, self.events, self.store = Machine(*obeys), Events(), Store()
        self.power, self.clock = Power(), Clock()
        self.disk = {} if disk is None else disk
        self.state = State(
            me="n1",
            keys=KEYS,
            clock=self.clock,
            store=self.store,  # type: ignore[arg-type]
            peers=None,  # type: ignore[arg-type]
            machine=self.machine,
            events=self.events,
            local_state=SimLocalState(self.disk, {}),
            rng=random.Random(1),
        )
        self.state.specs = Scene("n1").server("n1").snapshot().specs
        self.state.scene, self.state.own_session = Scene().snapshot, Scene().snapshot().own_session
        self.hand = MachineActions(self.state, self.power)  # type: ignore[arg-type]


async def test_it_is_counted_durably_before_it_is_done() -> None:
    agent = Agent("crash")
    await agent.hand.take("crash", "it broke", "web/3")
    assert agent.machine.told == ["crash"]
    assert agent.disk["actions"] == (PastAction("crash", "it broke", 5100.0, "web/3"),)
    again = Agent(disk=agent.disk)
    assert again.state.machine_actions == agent.state.machine_actions


async def test_what_cannot_be_counted_is_not_done() -> None:
    agent = Agent("crash", disk={"full": True})
    await agent.hand.take("crash", "it broke")
    assert agent.machine.told == []
    assert agent.events.names == ["machine_action_suppressed"]


@pytest.mark.parametrize(("action", "word"), [("shutdown", "power-off"), ("reboot", "reset")])
async def test_groups_may_leave_first_and_the_store_is_told(action: str, word: str) -> None:
    agent = Agent(word)
    await agent.hand.take(action, "it broke")
    (wish,) = agent.store.written
    assert (wish.kind, wish.target, wish.boot_id) == ("drain", "server/n1", "n1-boot-1")
    assert agent.machine.told == [word]


@pytest.mark.parametrize("away", [False, True])
async def test_groups_that_do_not_leave_hold_it_up_for_a_bounded_time(away: bool) -> None:
    agent = Agent("power-off")
    commit = agent.store.commit

    async def once(transaction: Transaction, **_: float) -> CommitResult:
        result, agent.store.away = await commit(transaction), away
        return result

    agent.store.commit = once
    agent.state.local_groups["web"] = LocalGroup("web", 1, Phase.ONLINE)
    await agent.hand.take("shutdown", "it broke")
    assert agent.machine.told == ["power-off"]
    assert 20.0 <= agent.clock.now() - 100.0 < 22.0


async def test_one_that_does_not_wait_leaves_the_groups_where_they_are() -> None:
    agent = Agent("power-off")
    agent.state.local_groups["web"] = LocalGroup("web", 1, Phase.ONLINE)
    await agent.hand.take("power-off", "it broke")
    assert agent.store.written == []
    assert agent.clock.now() < 102.0


@pytest.mark.parametrize("action", ["crash", "shutdown", "power-off"])
async def test_what_does_not_obey_is_reset(action: str) -> None:
    agent = Agent("reset")
    await agent.hand.take(action, "it broke")
    assert agent.machine.told[-1] == "reset"
    assert "machine_reset_refused" in agent.events.names


@pytest.mark.parametrize("works", [True, False])
async def test_a_power_cycle_goes_through_the_servers_own_device(works: bool) -> None:
    agent = Agent("reset")
    agent.power.works = works
    await agent.hand.take("power-cycle", "it broke")
    assert agent.power.cycles == 1
    assert agent.machine.told == ["reset"], "still here: it did not work"


async def test_a_server_stays_if_another_one_is_lost_while_its_device_fails() -> None:
    agent, lost = Agent("reset"), Scene().no_session("n2").silence("n2")
    agent.power.works = False
    agent.state.scene = lambda: lost.snapshot() if agent.power.cycles else Scene().snapshot()
    await agent.hand.take("power-cycle", "it broke")
    assert (agent.power.cycles, agent.machine.told, withdraws(agent)) == (1, [], True)


@pytest.mark.parametrize(("reads_guid", "used"), [(True, (1, "board-n1")), (False, (0, None))])
async def test_a_power_cycle_spares_the_server_that_the_device_really_belongs_to(
    reads_guid: bool, used: tuple[int, str | None], monkeypatch: pytest.MonkeyPatch
) -> None:
    """A device that is given a GUID refuses to act on any other machine."""
    agent, scene = Agent("reset"), Scene().machine("n1", "board-n1")
    fencing = scene.servers["n1"].spec.fencing
    assert fencing is not None
    del fencing.levels[0]["guid"]
    device = KnownDevice(outlets="BMC", guid="board-n1", belongs_to="n2")
    identity = scene.tables["identities"]["n1"].record
    scene.put("identities", "n1", identity.model_copy(update={"devices": (device,)}))
    agent.state.specs, agent.power.reads_guid = scene.snapshot().specs, reads_guid
    monkeypatch.setattr(agent.state, "scene", scene.snapshot)
    await agent.hand.take("power-cycle", "it broke")
    assert (agent.power.cycles, agent.power.guid) == used
    assert agent.machine.told == ["reset"]


async def test_the_agent_ends_only_when_nothing_runs_any_more() -> None:
    agent = Agent()
    await agent.hand.take("stop-agent", "it broke")
    assert agent.state.ended.is_set()
    stuck = Agent()
    stuck.state.local_groups["web"] = LocalGroup("web", 1, Phase.ONLINE)
    await stuck.hand.take("stop-agent", "it broke")
    assert not stuck.state.ended.is_set()


async def test_an_obstacle_is_told_once_and_a_clear_forgets() -> None:
    agent = Agent()
    effect = ActOnMachine("reboot", "it broke", "web/3", "this is the last healthy server")
    for _ in range(3):
        await agent.hand.obey(effect)
    assert agent.events.names == ["machine_action_suppressed"]
    assert agent.machine.told == []
    agent.state.remember_actions((PastAction("crash", "", 1.0), PastAction("crash", "", 3.0)))
    await agent.hand.obey(ForgetMachineActions(2.0))
    assert agent.state.machine_actions == (PastAction("crash", "", 3.0),)


@pytest.mark.parametrize(("awake_at", "waits_s"), [(103.0, 3.0), (1000.0, 20.0)])
async def test_a_server_of_a_pair_waits_for_the_spare_for_a_bounded_time(
    awake_at: float, waits_s: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    agent = Agent("reset")
    before, after = PairScene().leaves("n1"), PairScene().leaves("n1").holds("n2")

    def snapshot() -> Snapshot:
        return (before if agent.clock.time < awake_at else after).snapshot()

    monkeypatch.setattr(agent.state, "scene", snapshot)
    await agent.hand.take("reboot", "it broke")
    assert agent.machine.told == ["reset"]
    assert waits_s <= agent.clock.now() - 100.0 < waits_s + 1


@pytest.mark.parametrize(
    ("back_at", "told", "asked"),
    [(103.0, ["power-off"], ["drain"]), (1000.0, [], ["drain", "undrain"])],
)
async def test_a_server_stays_if_another_one_is_lost_during_its_evacuation(
    back_at: float, told: list[str], asked: list[str]
) -> None:
    agent = Agent("power-off")
    whole, lost = Scene(), Scene().no_session("n2").silence("n2")
    agent.state.scene = lambda: lost.snapshot() if agent.clock.time < back_at else whole.snapshot()
    await agent.hand.take("shutdown", "it broke")
    assert agent.machine.told == told
    assert [one.kind for one in agent.store.written] == asked


async def test_a_shutdown_that_was_under_way_keeps_its_drain() -> None:
    agent, scene = Agent("power-off"), Scene().no_session("n2").silence("n2")
    agent.state.scene = scene.cordon("n1", boot_id=boot("n1")).snapshot
    await agent.hand.take("shutdown", "it broke")
    assert [one.kind for one in agent.store.written] == ["drain"]


@pytest.mark.parametrize(
    ("shutdown", "features", "asked"),
    [
        ((), ("adoption",), ["drain", "undrain"]),
        (("drain",), ("adoption",), ["drain"]),
        (("drain", "undrain"), ("adoption",), ["drain", "undrain"]),
        ((), ("maintenance",), ["drain"]),
    ],
)
async def test_a_drained_server_keeps_its_drain_and_its_shutdown(shutdown, features, asked) -> None:
    agent, scene = Agent(), Scene()
    scene.put("cordons", "n1", Cordon(server="n1", last_boot=boot("n1")))
    for name, stored in scene.snapshot().sessions.items():
        scene.put("sessions", name, stored.record.model_copy(update={"features": features}))
    for number, kind in enumerate(shutdown):
        boot_id = boot("n1") if kind == "drain" else None
        scene.operation(OperationKind(kind), "server/n1", f"0{9 - number}", boot_id=boot_id)
    agent.state.scene = scene.snapshot
    await agent.hand.take("reboot", "it broke")
    assert [one.kind for one in agent.store.written] == asked
    assert ("machine_action_suppressed" in agent.events.names) is ("undrain" not in asked)


async def test_a_drain_that_cannot_be_ended_is_reported() -> None:
    agent = Agent()
    commit = agent.store.commit

    async def until_drained(transaction: Transaction, **_: float) -> CommitResult:
        agent.store.away = bool(agent.store.written)
        return await commit(transaction)

    agent.store.commit = until_drained
    await agent.hand.take("reboot", "it broke")
    assert agent.events.names[-2:] == ["store_write_failed", "machine_action_suppressed"]


async def test_the_end_of_that_drain_outlasts_an_election() -> None:
    agent, lost = Agent("power-off"), Scene().no_session("n2").silence("n2")
    agent.state.scene, commit = lost.snapshot, agent.store.commit

    async def after_the_election(transaction: Transaction, **_: float) -> CommitResult:
        agent.store.away = 101.0 < agent.clock.time < 110.0
        return await commit(transaction)

    agent.store.commit = after_the_election
    await agent.hand.take("shutdown", "it broke")
    assert [one.kind for one in agent.store.written] == ["drain", "undrain"]


@pytest.mark.parametrize(("order", "told"), [(("n1", "n2"), ["reset"]), (("n2", "n1"), [])])
async def test_of_two_servers_that_leave_at_once_only_the_first_goes(
    order: tuple[str, str], told: list[str]
) -> None:
    agent, scene = Agent("reset"), Scene()
    for name in order:
        scene.put("cordons", name, Cordon(server=name, boot_id=boot(name)))
    agent.state.scene = scene.snapshot
    await agent.hand.take("reboot", "it broke")
    assert agent.machine.told == told


def of_n2() -> Departure:
    return Departure(server="n2", incarnation=Scene().snapshot().sessions["n2"].record.incarnation)


def withdraws(agent: Agent) -> bool:
    writes = decide(agent.state.snapshot()).own_writes
    return (KEYS.departure("n1"), None) in [(write.key, write.record) for write in writes]


@pytest.mark.parametrize("action", ["crash", "power-off", "reboot"])
async def test_a_server_stays_if_another_has_announced_an_action_first(action: str) -> None:
    """Both records arrive late here, so the decision must wait for them."""
    agent = Agent("crash", "power-off", "reset")
    agent.state.lags_until = 102.0
    agent.store.announce(of_n2())
    await agent.hand.take(action, "it broke")
    assert (agent.machine.told, withdraws(agent)) == ([], True)


async def test_a_repeated_announcement_keeps_its_turn() -> None:
    agent = Agent("crash")
    agent.state.lags_until, commit = 102.0, agent.store.commit

    async def unanswered(transaction: Transaction, **_: float) -> CommitResult:
        agent.store.commit = commit
        await commit(transaction)
        agent.store.announce(of_n2())
        raise Indeterminate("no answer")

    agent.store.commit = unanswered
    await agent.hand.take("crash", "it broke")
    assert (agent.machine.told, withdraws(agent)) == (["crash"], False)


async def test_an_action_that_cannot_be_announced_is_not_taken() -> None:
    agent = Agent("crash")
    agent.store.away = True
    await agent.hand.take("crash", "it broke")
    assert (agent.machine.told, agent.events.names[-1]) == ([], "machine_action_suppressed")


async def test_the_announcement_of_an_earlier_session_holds_nobody_up() -> None:
    agent = Agent("crash")
    agent.store.announce(Departure(server="n2", incarnation="earlier"))
    agent.store.announce(Departure(server="n1", incarnation="earlier"))
    await agent.hand.take("crash", "it broke")
    assert agent.machine.told == ["crash"]


async def test_a_server_that_cannot_be_reset_withdraws_its_announcement() -> None:
    agent = Agent()
    await agent.hand.take("crash", "it broke")
    assert withdraws(agent)


async def test_so_does_one_whose_reset_fails_unexpectedly() -> None:
    agent = Agent()
    agent.machine.reset = None
    await agent.hand.take("reboot", "it broke")
    assert (withdraws(agent), agent.events.names[-1]) == (True, "effect_failed")
    assert [one.kind for one in agent.store.written] == ["drain", "undrain"]


async def test_the_drain_of_an_earlier_action_is_not_taken_for_a_shutdown() -> None:
    agent, scene = Agent(), Scene()
    earlier = Cordon(server="n1", boot_id=boot("n1"), requester=Requester.FINAL_ACTION)
    scene.put("cordons", "n1", earlier)
    agent.state.scene = scene.snapshot
    await agent.hand.take("reboot", "it broke")
    assert [one.kind for one in agent.store.written] == ["drain", "undrain"]


@pytest.mark.parametrize("action", ["reboot", "stop-agent"])
async def test_a_server_that_fails_to_go_takes_groups_again(action: str) -> None:
    agent = Agent()
    agent.state.local_groups["web"] = LocalGroup("web", 1, Phase.ONLINE)
    await agent.hand.take(action, "it broke")
    assert [one.kind for one in agent.store.written] == ["drain", "undrain"]


@pytest.mark.parametrize(
    ("target", "goes"),
    [
        *((target, False) for target in ("cluster", "group/web", "group/parked", "monitor/m")),
        ("monitor/other", True),
    ],
)
async def test_maintenance_mode_that_begins_during_the_evacuation_keeps_the_server(
    target: str, goes: bool
) -> None:
    """The server no longer owns web by then."""
    agent, before, paused = Agent("reset"), Scene().group("web").own("n1"), Scene()
    paused.put("pauses", pause_name(target), Pause(target=target, for_s=600, until_wall=WALL + 600))
    agent.state.scene = lambda: paused.snapshot() if agent.store.written else before.snapshot()
    agent.state.local_groups["web"] = LocalGroup("web", 1, Phase.STOPPING)
    await agent.hand.take("reboot", "it broke", monitor="m", group="parked")
    assert agent.machine.told == ["reset"] * goes
    assert [one.kind for one in agent.store.written] == ["drain"] + ["undrain"] * (not goes)
    assert goes or agent.clock.now() < 102.0, "the evacuation ends at once"


@pytest.mark.parametrize(("back_at", "told"), [(102.0, ["crash"]), (1000.0, [])])
async def test_an_undrilled_server_stays_if_its_partner_loses_the_spare_vote_for_long(
    back_at: float, told: list[str]
) -> None:
    agent, held, lost = Agent("crash"), PairScene().holds("n2"), PairScene()

    def snapshot() -> Snapshot:
        return (lost if 100.2 < agent.clock.now() < back_at else held).snapshot()

    agent.state.scene = snapshot
    await agent.hand.take("crash", "it broke")
    assert agent.machine.told == told
    assert ("machine_action_suppressed" in agent.events.names) is (not told)


async def test_an_announcement_waits_for_a_new_session() -> None:
    agent = Agent("crash")
    session, agent.state.own_session, sleep = agent.state.own_session, None, agent.clock.sleep

    async def until_renewed(seconds: float) -> None:
        agent.state.own_session = session
        await sleep(seconds)

    agent.clock.sleep = until_renewed
    await agent.hand.take("crash", "it broke")
    assert agent.machine.told == ["crash"]


async def cancel_reboot(agent: Agent, when, agent_stops: bool = False) -> None:
    """Cancel the monitor that requested a reboot at the first sleep at which `when` holds."""
    sleep, before = agent.clock.sleep, asyncio.all_tasks()

    async def yielding(seconds: float) -> None:
        if when():
            monitor.cancel()
            if agent_stops:
                loop.cancel()
        await asyncio.sleep(0)
        await sleep(seconds)

    agent.clock.sleep = yielding
    agent.state.local_groups["web"] = LocalGroup("web", 1, Phase.ONLINE)
    loop = asyncio.create_task(agent.hand.run())
    monitor = asyncio.create_task(agent.hand.take("reboot", "it broke"))
    while running := asyncio.all_tasks() - before - {loop}:
        await asyncio.wait(running)
    assert monitor.cancelled()
    loop.cancel()


@pytest.mark.parametrize(
    ("agent_stops", "asked"), [(False, ["drain", "undrain"]), (True, ["drain"])]
)
async def test_a_monitor_that_ends_during_the_evacuation_withdraws_its_action(
    agent_stops: bool, asked: list[str]
) -> None:
    agent = Agent("reset")
    await cancel_reboot(agent, lambda: agent.store.written, agent_stops)
    assert (agent.machine.told, withdraws(agent)) == ([], True)
    assert [one.kind for one in agent.store.written] == asked


@pytest.mark.parametrize("obeys", [True, False])
async def test_a_monitor_that_ends_during_the_reset_does_not_interrupt_it(obeys: bool) -> None:
    agent = Agent(*["reset"] * obeys)
    reset = agent.machine.reset

    async def slowly(reason: str) -> None:
        for _ in range(10):
            await agent.clock.sleep(0.1)
        await reset(reason)

    agent.machine.reset = slowly
    await cancel_reboot(agent, lambda: "machine_reset" in agent.events.names)
    assert (agent.machine.told, withdraws(agent)) == (["reset"], not obeys)


async def test_an_action_that_is_withdrawn_during_its_announcement_moves_no_group() -> None:
    agent = Agent("reset")
    await cancel_reboot(agent, lambda: True)
    assert (agent.machine.told, agent.store.written) == ([], [])


@pytest.mark.parametrize(("earlier", "told"), [(0, ["crash"]), (20, [])])
async def test_the_action_of_an_edited_monitor_follows_the_withdrawn_one(earlier, told) -> None:
    """Unless the limit of final actions has been reached meanwhile."""
    agent, later = Agent("crash"), []

    def is_edited() -> bool:
        if "machine_action_taken" in agent.events.names and not later:
            later.append(asyncio.create_task(again()))
            return True
        return False

    async def again() -> None:
        await asyncio.sleep(0)  # the old monitor is cancelled first
        await agent.hand.take("crash", "it is still broken")

    past = (PastAction("crash", "", WALL),) * earlier
    agent.state.scene = lambda: replace(Scene().snapshot(), machine_actions=past)
    await cancel_reboot(agent, is_edited)
    assert agent.machine.told == told
