"""Once a watchdog was opened, every new pulse feeds it until the next boot."""

import asyncio
import os
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from reconciler.adapters.linux.local_state import FileLocalState
from reconciler.decide.hearing import PeersView
from reconciler.loops import pulse_setup, session
from reconciler.loops.pulse_setup import PulseSetup
from reconciler.pulse.watchdog import KernelWatchdog
from specs.cluster import TimingSpec
from specs.server import WatchdogSpec
from tests.support.decide.build import KEYS, Scene
from tests.support.simulator.ports import SimLocalState

SPEC = WatchdogSpec(device="/dev/watchdog", timeout=5, stall=7)


class Agent:
    """A restarted agent, whose supervisor kept the open device."""

    def __init__(
        self,
        told_s: float,
        *,
        fed_s: float = 0.0,
        granted_s: float | None = None,
        local_state: Any = None,
    ) -> None:
        self.armed: list[tuple[int, float, float]] = []
        self.lent: int | None = None
        record = SimpleNamespace(boot_id="b1", watchdog_s=told_s, dead_man_s=6.0)
        sessions = {"n1": SimpleNamespace(record=record)}
        state: Any = SimpleNamespace(
            me="n1",
            boot_id="b1",
            cache=SimpleNamespace(maps={"sessions": sessions}),
            watchdog_turns=1,
            snapshot=lambda: self.snapshot,
            local_state=local_state or SimLocalState({}, {}),
            events=SimpleNamespace(emit=lambda *_, **__: None),
        )
        holds = granted_s is not None
        self.snapshot = None if holds else Scene().snapshot()
        self.view = PeersView(0.0, dead_man_s=6.0, watchdog_s=granted_s or 0.0, holds=holds)
        peers: Any = SimpleNamespace(
            status=lambda: SimpleNamespace(watchdog_s=fed_s, watchdog_error=""),
            view=lambda: self.view,
            arm=lambda *told: self.armed.append(told),
            borrow_watchdog=lambda: self.lent,
        )
        nothing: Any = None
        self.setup = PulseSetup(nothing, state, peers, nothing, str, nothing)
        self.setup._watchdog._descriptor = 3

    def look(
        self, wanted: WatchdogSpec | None, tolerance_s: float = 0
    ) -> list[tuple[int, float, float]]:
        specs: Any = SimpleNamespace(
            servers={"n1": SimpleNamespace(spec=SimpleNamespace(watchdog=wanted))},
            timing=TimingSpec(stall_tolerance=tolerance_s).resolved(),
        )
        self.setup._arm_watchdog(specs)
        told, self.armed[:] = list(self.armed), []
        return told


def test_what_the_spec_does_not_want_any_more_is_fed_until_the_boot_is_over() -> None:
    agent = Agent(told_s=5.0)
    assert agent.look(None) == [(3, 5.0, 0.0)]
    assert agent.look(None) == []


@pytest.mark.parametrize("told", [{"told_s": 2.0}, {"told_s": 5.0, "granted_s": 2.0}])
def test_a_longer_time_out_that_the_others_do_not_know_is_armed_as_it_was(told: Any) -> None:
    assert Agent(**told).look(SPEC) == [(3, 2.0, 7.0)]


def before_the_records(local_state: Any = None, **daemon: float) -> Agent:
    agent = Agent(told_s=0.0, local_state=local_state)
    agent.setup._state.cache.maps["sessions"].clear()
    agent.snapshot, agent.view = None, PeersView(0.0, **daemon)
    return agent


def test_an_idle_server_keeps_its_timeouts_until_it_has_read_its_promise() -> None:
    agent = before_the_records(dead_man_s=6.0, watchdog_s=1.0)
    assert (agent.setup._dead_man(9.0), agent.look(SPEC)) == (6.0, [(3, 1.0, 7.0)])
    agent.snapshot = Scene().snapshot()
    assert (agent.setup._dead_man(9.0), agent.look(SPEC)) == (9.0, [(3, 5.0, 7.0)])


def configured(agent: Agent, directory: Path) -> float | None:
    """Configure the daemon from the default specs, and return its dead-man timeout, if any."""
    sent, keys = [], directory / "keys"
    keys.write_text('{"keys": []}')
    agent.setup._config = SimpleNamespace(cluster="c", cluster_key_file=keys, heartbeat_port=1)
    agent.setup._peers.configure = sent.append
    agent.setup.configure(Scene().snapshot().specs)
    return sent[0].dead_man if sent else None


@pytest.mark.parametrize("records", ["not read", "unreadable"])
def test_a_new_agent_gives_a_new_daemon_the_timeouts_that_were_last_applied(
    records: str, tmp_path: Path
) -> None:
    first = before_the_records(FileLocalState(tmp_path, tmp_path), dead_man_s=2.0, watchdog_s=1.0)
    configured(first, tmp_path)
    first.look(SPEC)
    second = before_the_records(FileLocalState(tmp_path, tmp_path))
    if records == "unreadable":
        second.snapshot = replace(Scene().snapshot(), unreadable={KEYS.promise("n1")})
    assert (configured(second, tmp_path), second.look(SPEC)) == (2.0, [(3, 1.0, 7.0)])
    assert second.look(None) == [(3, 1.0, 0.0)]


@pytest.mark.parametrize("content", [None, "{", "{}"])
@pytest.mark.parametrize("records", ["not read", "unreadable"])
def test_without_saved_timeouts_a_new_daemon_waits_for_the_records(
    content: str | None, records: str, tmp_path: Path
) -> None:
    if content is not None:
        (tmp_path / "timeouts.json").write_text(content)
    agent = before_the_records(FileLocalState(tmp_path, tmp_path))
    agent.setup._state.events = events = Mock()
    if records == "unreadable":
        agent.snapshot = replace(Scene().snapshot(), unreadable={KEYS.promise("n1")})
    for _ in range(2):
        assert (configured(agent, tmp_path), agent.look(SPEC)) == (None, [])
    assert [call.args for call in events.emit.call_args_list] == [("timeouts_unknown",)]
    agent.snapshot = Scene().snapshot()
    assert configured(agent, tmp_path) == agent.snapshot.specs.timing.dead_man
    assert agent.look(SPEC) == [(3, 5.0, 7.0)]


@pytest.mark.parametrize("has_group", [False, True])
def test_a_closed_watchdog_waits_only_if_a_group_runs(has_group: bool, tmp_path: Path) -> None:
    """After `systemctl stop`, nobody may hold the descriptor of a watchdog that still counts."""
    agent, device = before_the_records(pulse_alive=True), tmp_path / "watchdog"
    agent.setup._watchdog._descriptor = None
    device.touch()
    agent.setup._state.local_state.save_started("db", {"epoch": 1} if has_group else None)
    armed = agent.look(SPEC.model_copy(update={"device": str(device)}))
    agent.setup._watchdog.forget()
    assert bool(armed) is not has_group


def test_a_server_without_a_watchdog_never_waits(tmp_path: Path) -> None:
    agent = before_the_records()
    agent.setup._watchdog._descriptor = None
    agent.setup._state.local_state.save_started("db", {"epoch": 1})
    assert configured(agent, tmp_path) == Scene().snapshot().specs.timing.dead_man


def test_a_known_dead_man_timeout_says_nothing_about_the_watchdog(tmp_path: Path) -> None:
    agent = before_the_records(dead_man_s=2.0)
    assert (configured(agent, tmp_path), agent.look(SPEC)) == (2.0, [])


def test_after_an_upgrade_both_timeouts_of_the_running_daemon_are_saved_at_once(
    tmp_path: Path,
) -> None:
    files = FileLocalState(tmp_path, tmp_path)
    assert configured(before_the_records(files, dead_man_s=2.0, watchdog_s=1.0), tmp_path) == 2.0
    assert files.timeouts() == (2.0, 1.0)


async def test_timeouts_that_cannot_be_saved_are_applied_and_saved_later(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    files, specs = FileLocalState(tmp_path, tmp_path), Scene().snapshot().specs
    agent = before_the_records(files)
    agent.setup._watchdog._descriptor = None
    agent.setup._state.events = events = Mock()
    (tmp_path / "timeouts.json").mkdir()
    assert [configured(agent, tmp_path) for _ in range(2)] == [specs.timing.dead_man] * 2
    assert [call.args for call in events.emit.call_args_list] == [("timeouts_not_saved",)]
    assert files.timeouts() == (0.0, 0.0)
    (tmp_path / "timeouts.json").rmdir()
    agent.setup._state.specs, agent.setup._state.new_wake = specs, asyncio.Event
    monkeypatch.setattr(pulse_setup, "until_next_look", AsyncMock(side_effect=EOFError))
    with pytest.raises(EOFError):
        await agent.setup.keep_watchdog()
    assert files.timeouts() == (specs.timing.dead_man, 0.0)


def test_a_full_run_directory_keeps_no_outdated_timeouts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    files = FileLocalState(tmp_path, tmp_path)
    files.save_timeouts(360.0, 310.0)
    monkeypatch.setattr(f"{FileLocalState.__module__}.write_json", Mock(side_effect=OSError))
    files.save_timeouts(6.0, 1.0)
    assert files.timeouts() == (6.0, 1.0)


def test_a_read_error_is_not_taken_for_missing_timeouts(tmp_path: Path) -> None:
    (tmp_path / "timeouts.json").symlink_to("timeouts.json")
    with pytest.raises(OSError, match="symbolic links"):
        FileLocalState(tmp_path, tmp_path).timeouts()


def test_without_a_watchdog_an_unreadable_record_limits_nothing() -> None:
    agent = before_the_records(dead_man_s=6.0)
    agent.snapshot = replace(Scene().snapshot(), unreadable={KEYS.promise("n1")})
    assert agent.setup._dead_man(9.0) == 6.0  # open, although its timeout is unknown
    agent.setup._watchdog._descriptor = None
    assert agent.setup._dead_man(9.0) == 9.0


def test_the_first_timeout_of_a_device_covers_both_turns(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(KernelWatchdog, "_identity", lambda _: "iTCO_wdt")
    agent, device = before_the_records(pulse_alive=True), tmp_path / "watchdog"
    agent.setup._watchdog._descriptor = None
    device.touch()
    ((opened, timeout, _),) = agent.look(SPEC.model_copy(update={"device": str(device)}), 4)
    os.close(opened)
    assert timeout == 10.0


def test_removing_the_watchdog_from_the_spec_does_not_raise_its_timeout() -> None:
    assert Agent(told_s=5.0, granted_s=2.0).look(None) == [(3, 2.0, 0.0)]


def test_a_shorter_one_is_taken_at_once() -> None:
    assert Agent(told_s=9.0, fed_s=9.0).look(SPEC) == [(3, 5.0, 7.0)]


def test_a_watchdog_that_was_never_opened_is_not_opened_for_nothing() -> None:
    agent = Agent(told_s=0.0)
    agent.setup._watchdog._descriptor = None
    assert agent.look(None) == []


def test_without_a_pulse_to_feed_it_a_watchdog_is_not_opened(tmp_path: Path) -> None:
    agent = Agent(told_s=0.0)
    agent.setup._watchdog._descriptor = None
    device = tmp_path / "watchdog"
    device.touch()
    spec = SPEC.model_copy(update={"device": str(device)})
    assert agent.look(spec) == []
    assert not agent.setup._watchdog.is_open
    agent.view = replace(agent.view, pulse_alive=True)
    ((opened, timeout, _),) = agent.look(spec)
    assert timeout == 5.0
    os.close(opened)


@pytest.mark.parametrize(("spec", "stall_s"), [(SPEC, 7.0), (None, 0.0)])
def test_what_the_pulse_of_the_agent_before_feeds_is_borrowed_and_never_opened_again(
    spec: WatchdogSpec | None, stall_s: float
) -> None:
    """After `systemctl stop` and `start`, systemd has closed its own copy."""
    agent = Agent(told_s=5.0, fed_s=5.0)
    agent.setup._watchdog._descriptor = None
    assert agent.look(spec) == []  # the pulse has not answered yet
    agent.lent = 17
    assert agent.look(spec) == [(17, 5.0, stall_s)]


async def test_an_empty_kill_list_replaces_that_of_the_agent_before(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Otherwise, the pulse never ends in order.

    Then the armed watchdog resets a server that is being switched off.
    """

    async def nothing_runs(*_: object) -> list[Any]:
        return []

    monkeypatch.setattr(pulse_setup, "kill_list", nothing_runs)
    setup = Agent(told_s=0.0).setup
    setup._adopted = asyncio.Event()
    setup._adopted.set()
    told: asyncio.Future[object] = asyncio.get_running_loop().create_future()
    peers: Any = setup._peers
    peers.register = told.set_result
    state: Any = setup._state
    state.new_wake, state.next_look = asyncio.Event, float
    state.clock = SimpleNamespace(sleep=asyncio.sleep)
    loop = asyncio.create_task(setup.keep_kill_list())
    async with asyncio.timeout(10):
        assert await told == []
    loop.cancel()


async def test_an_agent_without_records_leaves_the_list_of_a_held_server(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """It may not know the specs, so its own list would end what the hold is to keep."""

    async def one_look(*_: object) -> None:
        raise asyncio.CancelledError

    listed = AsyncMock(return_value=None)
    monkeypatch.setattr(pulse_setup, "kill_list", listed)
    monkeypatch.setattr(pulse_setup, "until_next_look", one_look)
    agent = Agent(told_s=0.0)
    agent.snapshot = None
    agent.view, agent.setup._adopted = replace(agent.view, stretched_until=9.0), asyncio.Event()
    agent.setup._adopted.set()
    state: Any = agent.setup._state
    state.new_wake, state.clock = asyncio.Event, SimpleNamespace(now=lambda: 1.0)
    with pytest.raises(asyncio.CancelledError):
        await agent.setup.keep_kill_list()
    listed.assert_not_called()


@pytest.mark.parametrize(("told_s", "armed_s"), [(10.0, 10.0), (6.0, 6.0)])
def test_a_device_that_may_count_twice_outlasts_a_stall_with_one_turn(
    monkeypatch: pytest.MonkeyPatch, told_s: float, armed_s: float
) -> None:
    """But only once the other servers know the longer timeout."""
    monkeypatch.setattr(KernelWatchdog, "_identity", lambda _: "iTCO_wdt")
    assert Agent(told_s).look(SPEC, tolerance_s=4) == [(3, armed_s, 7.0)]


def test_the_session_names_the_time_of_both_turns() -> None:
    scene = Scene()
    server = scene.servers["n1"]
    scene.servers["n1"] = server.model_copy(
        update={"spec": server.spec.model_copy(update={"watchdog": SPEC})}
    )
    scene.cluster["timing"], scene.pulse["watchdog_s"] = {"stallTolerance": "4s"}, 6.0
    assert session._facts(replace(scene.snapshot(), watchdog_turns=2))["watchdog_s"] == 10.0
