"""The ipmi fence and BMCs that lose packets, are busy, know no GUID, or need long to switch off."""

from collections.abc import Iterator

import pytest

from reconciler.adapters.clock import MonotonicClock
from reconciler.fences import _bmc
from reconciler.fences._attempt import TryAgainError
from reconciler.fences._ipmi_session import IpmiSession
from reconciler.fences.ipmi import Ipmi, IpmiDevice
from reconciler.ports.power import FenceError, PowerState
from tests.reconciler.fences import ipmi_wire
from tests.reconciler.fences.ipmi_bmc import (
    APPLICATION,
    CHASSIS,
    CONTROL,
    GUID,
    PASSWORD,
    STATUS,
    SYSTEM_GUID,
    Bmc,
    running,
)
from tests.support.fences import virtual_deadlines

CLOCK = MonotonicClock()
LATER = 1e12


@pytest.fixture
def bmc(monkeypatch: pytest.MonkeyPatch) -> Iterator[Bmc]:
    monkeypatch.setenv("BMC_PASSWORD", PASSWORD)
    with running() as made:
        yield made


@pytest.fixture(autouse=True)
def waited(bmc: Bmc, monkeypatch: pytest.MonkeyPatch, short_pauses: None) -> list[float]:
    return ipmi_wire.connect(bmc, monkeypatch)


def device(bmc: Bmc, **changes: object) -> IpmiDevice:
    return Ipmi.model_validate(bmc.level(**changes)).device(CLOCK)


async def test_off_is_read_commanded_and_read_again(bmc: Bmc) -> None:
    report = await device(bmc, guid=GUID).power_off(LATER)
    assert (report.before, report.after, report.guid) == (PowerState.ON, PowerState.OFF, GUID)
    assert (bmc.commands, bmc.logins) == ([0], 1)


async def test_a_server_that_needs_long_to_go_off_is_waited_for(bmc: Bmc) -> None:
    """Most BMCs press the power button for 4 to 15 s.

    The default time-out was once shorter than that.
    """
    assert Ipmi.model_validate(bmc.level()).timeout == 20.0
    bmc.reads_until_off = 12
    assert (await device(bmc).power_off(LATER)).before is PowerState.ON
    assert bmc.commands == [0]


async def test_a_status_without_data_is_not_power_off(
    bmc: Bmc, monkeypatch: pytest.MonkeyPatch
) -> None:
    obey, empty = bmc._obey, [b"", b""]

    def starting(command: tuple[int, int], data: bytes, session: bytes) -> bytes:
        is_empty = command == (CHASSIS, STATUS) and empty
        return empty.pop() if is_empty else obey(command, data, session)

    monkeypatch.setattr(bmc, "_obey", starting)
    report = await device(bmc).power_off(LATER)
    assert (report.before, bmc.power) == (PowerState.ON, False)


@pytest.mark.parametrize("lost", range(1, 10))
async def test_one_lost_packet_ends_no_attempt(bmc: Bmc, lost: int) -> None:
    """It may be any packet: of the login, of a question, or of the command."""
    bmc.lost = {lost}
    report = await device(bmc).power_off(LATER)
    assert (report.before, report.after) == (PowerState.ON, PowerState.OFF)
    assert bmc.received > lost


async def test_a_lost_command_is_checked_again_before_it_is_repeated(
    bmc: Bmc, monkeypatch: pytest.MonkeyPatch
) -> None:
    virtual_deadlines.for_bmcs(monkeypatch)
    monkeypatch.setattr(_bmc, "_RESEND_S", 0.0)
    asked = []

    def wanted() -> None:
        asked.append(bmc.received)
        bmc.lost = {bmc.received + 1}
        if len(asked) == 2:
            raise FenceError("heard again")

    with pytest.raises(FenceError, match="heard again"):
        await device(bmc, timeout="2s").power_off(LATER, wanted=wanted)
    assert (len(asked), bmc.commands) == (2, [])


async def test_an_unanswered_command_is_awaited_although_it_may_not_be_repeated(
    bmc: Bmc, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise the server goes off after the fence has been recorded as failed."""
    monkeypatch.setattr(_bmc, "_RESEND_S", 0.0)
    control = IpmiSession.control
    monkeypatch.setattr(IpmiSession, "control", lambda *args: not control(*args))
    bmc.reads_until_off = 4

    def wanted() -> None:
        if bmc.commands:
            raise FenceError("heard again")

    assert (await device(bmc).power_off(LATER, wanted=wanted)).after is PowerState.OFF
    assert bmc.commands == [0]


async def test_so_is_a_command_that_the_bmc_reports_as_timed_out(
    bmc: Bmc, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_bmc, "_RESEND_S", 0.0)
    plain = IpmiSession.control

    def control(*args) -> bool:
        plain(*args)
        raise TryAgainError("refused chassis control (code 0xc3)")

    def wanted() -> None:
        if bmc.commands:
            raise FenceError("heard again")

    monkeypatch.setattr(IpmiSession, "control", control)
    bmc.reads_until_off = 4
    assert (await device(bmc).power_off(LATER, wanted=wanted)).after is PowerState.OFF
    assert bmc.commands == [0]


async def test_a_bmc_that_is_away_after_the_command_is_waited_for(bmc: Bmc) -> None:
    """Some BMCs restart with the power. Then nobody knows whether the command arrived."""

    def wanted() -> None:
        if not bmc.lost:
            bmc.lost = set(range(bmc.received + 1, bmc.received + 30))
            bmc.sessions.clear()

    report = await device(bmc).power_off(LATER, wanted=wanted)
    assert (report.before, report.after) == (PowerState.ON, PowerState.OFF)
    assert (bmc.commands, bmc.logins) == ([0], 2)


async def test_a_busy_bmc_is_asked_again(bmc: Bmc) -> None:
    """It may be busy before the command, at the command, and while the power changes."""
    bmc.reads_until_off = 3
    bmc.codes = {(CHASSIS, STATUS): [0xC0, 0, 0xC0, 0xD5, 0xC1], (CHASSIS, CONTROL): [0xC0]}
    assert (await device(bmc).power_off(LATER)).after is PowerState.OFF
    assert bmc.commands == [0], "refused once, taken once"


async def test_a_command_that_is_refused_for_good_is_an_error_at_once(bmc: Bmc) -> None:
    bmc.codes = {(CHASSIS, CONTROL): [0xD4]}
    with pytest.raises(FenceError, match=r"refused chassis control \(code 0xd4"):
        await device(bmc).power_off(LATER)
    assert bmc.commands == []


async def test_what_was_last_in_the_way_is_told(bmc: Bmc, monkeypatch) -> None:
    virtual_deadlines.for_bmcs(monkeypatch)
    bmc.codes = {(CHASSIS, STATUS): [0, *[0xC0] * 1000]}
    with pytest.raises(FenceError, match="code 0xc0"):
        await device(bmc, timeout="1s").power_off(LATER)


@pytest.mark.parametrize("code", [0xC0, 0xC1, 0xCB, 0xCE, 0xFF])
async def test_any_refusal_to_tell_the_guid_means_that_there_is_none(bmc: Bmc, code: int) -> None:
    bmc.codes = {(APPLICATION, SYSTEM_GUID): [code] * 10}
    test = await device(bmc).self_test()
    assert (test.ok, test.guid) == (True, None), test.detail
    with pytest.raises(FenceError, match="reports no system GUID"):
        await device(bmc, guid=GUID).power_off(LATER)
    assert (await device(bmc).power_off(LATER)).guid is None


@pytest.mark.parametrize("codes", [[0xC0] * 2, [0xC3] * 2, [0xD1] * 5, [0xD2] * 5])
async def test_a_bmc_that_is_not_ready_is_asked_again_for_its_guid(bmc: Bmc, codes) -> None:
    """Without the GUID, nothing shows that the BMC belongs to another server."""
    bmc.codes = {(APPLICATION, SYSTEM_GUID): list(codes)}
    assert (await device(bmc).self_test()).guid == GUID


async def test_the_guid_is_asked_for_only_once_the_bmc_has_started(bmc: Bmc) -> None:
    refusals = [0xFF]
    bmc.codes = {(APPLICATION, SYSTEM_GUID): refusals, (CHASSIS, STATUS): refusals}
    assert (await device(bmc).self_test()).guid == GUID


@pytest.mark.parametrize("digit", ["0", "f"])
async def test_zeros_and_ones_are_no_identity(bmc: Bmc, digit: str) -> None:
    """This holds for the BMC's answer and for the spec."""
    bmc.guid = bytes.fromhex(digit * 32)
    with pytest.raises(FenceError, match="reports no system GUID"):
        await device(bmc, guid=GUID).power_off(LATER)
    assert Ipmi.model_validate(bmc.level(guid=digit * 32)).guid is None
    test = await device(bmc, guid=digit * 32).self_test()
    assert (test.ok, test.guid) == (True, None)
    assert "guid" not in test.detail, "nobody should write it into a spec"


async def test_a_forgotten_session_is_opened_anew(bmc: Bmc) -> None:
    used = device(bmc)
    await used.prepare()
    bmc.sessions.clear()
    assert (await used.power_off(LATER)).after is PowerState.OFF
    assert bmc.logins == 2


async def test_a_suspicion_that_goes_on_uses_one_session(
    bmc: Bmc, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_bmc, "FRESH_S", 0.0)
    used = device(bmc)
    for _ in range(8):
        await used.prepare()
    assert (bmc.logins, len(bmc.sessions)) == (1, 1)
    assert await used.status() is PowerState.ON
    assert (bmc.logins, bmc.sessions) == (1, {})


async def test_a_bmc_that_is_gone_leaves_time_for_others(bmc: Bmc, waited: list[float]) -> None:
    bmc.lost = set(range(1000))
    with pytest.raises(FenceError, match="did not answer"):
        await device(bmc, timeout="120s").power_off(LATER)
    assert 0 < sum(waited) < 60


async def test_a_server_that_seems_to_be_on_is_switched_on_all_the_same(bmc: Bmc) -> None:
    """The BMC may be wrong, and the command does nothing to a server that runs."""
    await device(bmc).power_on()
    assert bmc.commands == [1]
    bmc.codes = {(CHASSIS, CONTROL): [0xD5]}
    await device(bmc).power_on()


async def test_a_power_cycle_is_one_command(bmc: Bmc) -> None:
    """The server asks for it itself, so it could not send a second command."""
    await device(bmc).power_cycle()
    assert (bmc.commands, bmc.power) == ([2, 1], True)
    bmc.codes = {(CHASSIS, CONTROL): [0xD4]}
    with pytest.raises(FenceError, match="0xd4"):
        await device(bmc).power_cycle()
