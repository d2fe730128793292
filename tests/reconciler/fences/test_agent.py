"""Fence agents get options on standard input, give three answers, and leave no process behind."""

import asyncio
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from pydantic import ValidationError

from reconciler.fences import agent
from reconciler.fences.agent import Agent
from reconciler.ports.power import FenceError, PowerState
from tests.reconciler.fences.agent_setup import CLOCK, Fake
from tests.support.fences import virtual_deadlines


@pytest.fixture
def fake(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Fake:
    if os.geteuid() != 0:
        pytest.skip("an agent must belong to root")
    made = Fake(tmp_path)
    monkeypatch.setattr(agent, "DIRECTORIES", (made.programs,))
    monkeypatch.setenv("PDU_PASSWORD", "correct-horse")
    return made


def later() -> float:
    return CLOCK.now() + 30.0


async def test_off_is_read_commanded_and_read_again(fake: Fake) -> None:
    report = await fake.device().power_off(later())
    assert (report.before, report.after) == (PowerState.ON, PowerState.OFF)
    assert report.guid is None, "it cannot tell whose power it is"
    assert fake.calls() == ["status []", "off []", "status []"], "nothing on the command line"


async def test_a_server_that_is_off_already_gets_no_command(fake: Fake) -> None:
    fake.state.write_text("off")
    report = await fake.device().power_off(later())
    assert report.before is PowerState.OFF
    assert fake.calls() == ["status []", "status []"]


async def test_on_cycle_and_status(fake: Fake) -> None:
    used = fake.device()
    fake.state.write_text("off")
    await used.power_on()
    assert await used.status() is PowerState.ON
    with pytest.raises(FenceError, match="would stop when this server powers off"):
        await used.power_cycle()
    assert [call.split()[0] for call in fake.calls() if "status" not in call] == ["on"]


async def test_a_program_that_gives_up_early_is_not_the_last_word(fake: Fake) -> None:
    """The program may wait for the device for a shorter time than we do.

    The power state that is read counts.
    """
    fake.fault("late")
    report = await fake.device().power_off(later())
    assert (report.before, report.after) == (PowerState.ON, PowerState.OFF)


async def test_a_pdu_that_somebody_is_logged_in_to_is_tried_again(
    fake: Fake, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(agent, "_RETRY_S", 0.1)
    fake.fault("refuses 3")
    report = await fake.device().power_off(later())
    assert report.after is PowerState.OFF


async def test_a_failed_command_is_awaited_although_it_may_not_be_repeated(
    fake: Fake, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(agent, "_RETRY_S", 0.0)
    fake.fault("refuses 1")

    def wanted() -> None:
        if "off []" in fake.calls():
            fake.state.write_text("off")
            raise FenceError("heard again")

    assert (await fake.device().power_off(later(), wanted=wanted)).after is PowerState.OFF
    assert fake.calls().count("off []") == 1


@pytest.mark.parametrize("boots", [("b1",), ("b2",), ()])
async def test_an_off_after_the_time_counts_at_the_next_attempt(
    fake: Fake, boots: tuple[str, ...], monkeypatch
) -> None:
    virtual_deadlines.for_agents(monkeypatch)
    fake.fault("ignores")
    used = fake.device(timeout="120s")
    with pytest.raises(FenceError, match="still reports power on"):
        await used.power_off(later(), ("b1",))
    fake.state.write_text("off")
    report = await used.power_off(later(), boots)
    assert report.before is (PowerState.ON if boots == ("b1",) else PowerState.OFF)


@pytest.mark.parametrize("kind", ["fabric", "by name"])
async def test_an_agent_that_only_cuts_a_server_off_is_refused(fake: Fake, kind: str) -> None:
    """The server would run on, so *off* proves nothing, and harms others that use its disks."""
    program = "fence_scsi" if kind == "by name" else "fence_fabric"
    (fake.programs / "fence_fake").rename(fake.programs / program)
    used = fake.device(program=program)
    test = await used.self_test()
    assert not test.ok
    assert f"{program} does not control power" in test.detail
    with pytest.raises(FenceError, match="does not control power"):
        await used.power_off(later())
    assert fake.calls() == []


async def test_what_it_says_beside_off_is_told(fake: Fake) -> None:
    """The same exit status may mean that the program did not understand its options."""
    fake.fault("bad arguments")
    test = await fake.device().self_test()
    assert "power is off, or its options are wrong: no such plug" in test.detail


@pytest.mark.parametrize("secret", ['"x"', "x ", '"', ' "x" ', "x=y"])
async def test_a_secret_arrives_as_it_is(
    fake: Fake, monkeypatch: pytest.MonkeyPatch, secret: str
) -> None:
    monkeypatch.setenv("PDU_PASSWORD", secret)
    await fake.device(
        options={"state": str(fake.state), "expected": secret.encode().hex()}
    ).status()


async def test_a_secret_of_two_lines_is_no_second_option(
    fake: Fake, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PDU_PASSWORD", "x\naction=off")
    with pytest.raises(FenceError, match="'passwd' has a line break"):
        await fake.device().status()


async def test_any_other_exit_status_says_nothing(fake: Fake) -> None:
    fake.fault("unknown")
    with pytest.raises(FenceError, match="status exited with code 1"):
        await fake.device().power_off(later())
    assert not (await fake.device().self_test()).ok


async def test_one_that_obeys_nothing_proves_nothing(fake: Fake, monkeypatch) -> None:
    virtual_deadlines.for_agents(monkeypatch)
    fake.fault("ignores")
    with pytest.raises(FenceError, match="still reports power on"):
        await fake.device(timeout="120s").power_off(later())


@pytest.mark.parametrize("limit", ["timeout", "permission to fence"])
async def test_nothing_of_a_hanging_program_is_left(fake: Fake, limit: str) -> None:
    """This includes processes in a session of their own, which could still send a late command."""
    fake.fault("hangs")
    for seconds in (1, 4, 16):  # until the machine had the time to start the child
        device = fake.device(timeout=f"{seconds}s" if limit == "timeout" else "60s")
        with pytest.raises(FenceError) as raised:
            await device.power_off(later() if limit == "timeout" else CLOCK.now() + seconds)
        if fake.has_child():
            break
    raised.match("was killed")
    child = fake.child()
    deadline = CLOCK.now() + 60
    while _lives(child):
        assert CLOCK.now() < deadline
        await asyncio.sleep(0.01)


async def test_a_cancelled_attempt_ends_its_program(fake: Fake) -> None:
    """This is how an attempt ends when its server loses the right to fence."""
    fake.fault("hangs")
    noted = Path(f"{fake.state}.child")
    attempt = asyncio.create_task(fake.device().power_off(CLOCK.now() + 600))
    await asyncio.to_thread(_wait, lambda: noted.exists() and noted.read_text() != "")
    attempt.cancel()
    with pytest.raises(asyncio.CancelledError):
        await attempt
    _wait(lambda: not _lives(fake.child()))


KILLED = """
import asyncio, sys
from pathlib import Path
from tests.reconciler.fences import test_agent as t
t.agent.DIRECTORIES = (Path(sys.argv[1]) / "sbin",)
asyncio.run(t.Fake(Path(sys.argv[1]), made=True).device(timeout="60s").power_off(t.later()))
"""


def test_an_agent_that_is_killed_takes_its_program_with_it(fake: Fake, tmp_path: Path) -> None:
    """The agent has lost its permission to fence, and nobody else would end the program in time."""
    fake.fault("hangs")
    noted = Path(f"{fake.state}.child")
    with subprocess.Popen([sys.executable, "-c", KILLED, str(tmp_path)]) as killed:
        _wait(lambda: noted.exists() and noted.read_text() != "")
        child = fake.child()
        program = int(Path(f"/proc/{child}/stat").read_text().rpartition(")")[2].split()[1])
        killed.kill()
    _wait(lambda: not _lives(program))
    os.kill(child, signal.SIGKILL)


def _wait(condition: Callable[[], bool]) -> None:
    deadline = CLOCK.now() + 60
    while not condition():
        assert CLOCK.now() < deadline
        time.sleep(0.01)


async def test_nothing_starts_when_the_right_to_fence_is_over(fake: Fake) -> None:
    with pytest.raises(FenceError, match="permission to fence"):
        await fake.device().power_off(CLOCK.now() - 0.001)
    assert fake.calls() == ["status []"]


async def test_no_command_is_sent_if_the_deadline_passes_while_the_program_starts(
    fake: Fake, monkeypatch: pytest.MonkeyPatch
) -> None:
    sent = []

    async def converse(process, text):
        sent.append(text)
        return "", ""

    monkeypatch.setattr(agent, "_converse", converse)
    with pytest.raises(FenceError, match="off took too long"):
        await fake.device()._call("off", time.monotonic())
    assert sent == []


async def test_a_secret_is_in_no_message(fake: Fake, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PDU_PASSWORD", "hunter2")
    test = await fake.device().self_test()
    assert "login to fencing device with ***" in test.detail
    assert "hunter2" not in test.detail


async def test_a_program_that_others_may_write_is_not_started(fake: Fake) -> None:
    (fake.programs / "fence_fake").chmod(0o777)
    with pytest.raises(FenceError, match="only root may write"):
        await fake.device().status()


async def test_a_program_that_is_not_there_is_named(fake: Fake) -> None:
    with pytest.raises(FenceError, match="there is no fence_other"):
        await fake.device(program="fence_other").status()


@pytest.mark.parametrize(
    "changes",
    [
        {"program": "/bin/sh"},
        {"program": "fence_../sh"},
        {"options": {"passwd": "hunter2"}},
        {"options": {"action": "off"}},
        {"options": {"ip": "1\naction=off"}},
        {"options": {"IP": "1"}},
        {"options": {"x": "1"}, "secrets": {"x": {"env": "A"}}},
    ],
)
def test_malformed_settings_are_refused(changes: dict[str, object]) -> None:
    with pytest.raises(ValidationError) as raised:
        Agent.model_validate({"program": "fence_x", **changes})
    assert "hunter2" not in str(raised.value)


def _lives(pid: int) -> bool:
    try:
        stat = Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return False
    return stat.rpartition(")")[2].split()[0] not in "ZX"
