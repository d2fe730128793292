"""Redfish against a simulated BMC: what a fence proves, what it refuses, and what it never says."""

import asyncio
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from pydantic import ValidationError
from urllib3 import HTTPSConnectionPool
from urllib3.exceptions import NewConnectionError

from reconciler.adapters.clock import MonotonicClock
from reconciler.fences import _bmc
from reconciler.fences.redfish import Redfish, RedfishDevice
from reconciler.ports.power import FenceError, PowerState
from tests.reconciler.fences.redfish_bmc import PASSWORD, SYSTEM, UUID, Bmc, running
from tests.support.fences import virtual_deadlines

CLOCK = MonotonicClock()


@pytest.fixture
def bmc(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Bmc]:
    monkeypatch.setenv("BMC_PASSWORD", PASSWORD)
    with running(tmp_path) as made:
        yield made


def device(bmc: Bmc, **changes: object) -> RedfishDevice:
    return Redfish.model_validate(bmc.level(**changes)).device(CLOCK)


def later() -> float:
    return CLOCK.now() + 30.0


async def test_off_is_read_commanded_and_read_again(bmc: Bmc) -> None:
    report = await device(bmc).power_off(later())
    assert (report.before, report.after) == (PowerState.ON, PowerState.OFF)
    assert report.guid == UUID.replace("-", "")
    assert bmc.commands == ["ForceOff"]


async def no_sessions(bmc: Bmc) -> None:
    """Wait until the BMC has no sessions. After an urgent answer, a session ends a little later."""
    deadline = CLOCK.now() + 60
    while bmc.sessions:
        assert CLOCK.now() < deadline, bmc.sessions
        await asyncio.sleep(0.01)


async def test_the_session_is_ended_at_the_bmc_before_the_answer(bmc: Bmc) -> None:
    """A command of `clusterctl` may end its process right after the answer."""
    await device(bmc).status()
    assert bmc.sessions == set()
    with pytest.raises(FenceError):
        await device(bmc, system="/redfish/v1/Systems/2").status()
    assert (bmc.logins, bmc.sessions) == (2, set())
    await device(bmc).power_off(later())
    await no_sessions(bmc)


async def test_a_suspicion_that_goes_on_uses_one_session(
    bmc: Bmc, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_bmc, "FRESH_S", 0.0)
    monkeypatch.setattr(_bmc, "IDLE_S", 600.0)
    used = device(bmc)
    for _ in range(8):
        await used.prepare()
    assert (bmc.logins, len(bmc.sessions)) == (1, 1)
    monkeypatch.setattr(_bmc, "IDLE_S", 0.0)
    await used.prepare()
    await no_sessions(bmc)  # the suspicion is over, and nobody was fenced


async def test_a_bmc_without_a_free_session_is_used_without_one(bmc: Bmc) -> None:
    for bmc.full in ((503, "IDRAC.2.8.RAC0218"), (403, "Base.1.8.SessionLimitExceeded")):
        bmc.room, bmc.power = 0, "On"
        assert (await device(bmc).power_off(later())).after is PowerState.OFF


async def test_the_login_is_where_the_service_says(bmc: Bmc) -> None:
    bmc.sessions_path = "/redfish/v1/Sessions"
    assert (await device(bmc).power_off(later())).after is PowerState.OFF
    assert bmc.logins == 1


async def test_a_redirect_on_the_same_machine_is_followed(bmc: Bmc) -> None:
    bmc.mode = "slashes"
    report = await device(bmc).power_off(later())
    assert (report.after, bmc.commands) == (PowerState.OFF, ["ForceOff"])


@pytest.mark.parametrize(
    "location",
    [
        "https://127.0.0.2/redfish/v1/",
        "http://127.0.0.1:{port}/redfish/v1/",
        "https://127.0.0.1/redfish/v1/",
        "//[/redfish/v1/",
        "/elsewhere",
        "",
    ],
)
async def test_any_other_redirect_is_refused_before_the_login(bmc: Bmc, location: str) -> None:
    bmc.mode, bmc.elsewhere = "redirects", location.format(port=bmc.port)
    with pytest.raises(FenceError, match=r"redirects|outside /redfish/"):
        await device(bmc).power_off(later())
    assert bmc.passwords_seen == []


@pytest.mark.usefixtures("short_pauses")
async def test_an_off_that_takes_long_is_waited_for(bmc: Bmc) -> None:
    """While the power changes, BMCs report busy, temporarily unavailable, or no power state."""
    bmc.reads_until_off = 3
    bmc.hiccups = [503, None, 200, 404, None, 500, 503]
    report = await device(bmc).power_off(later())
    assert (report.before, report.after) == (PowerState.ON, PowerState.OFF)
    assert bmc.commands == ["ForceOff"]


@pytest.mark.usefixtures("short_pauses")
async def test_a_bmc_that_takes_no_connection_for_the_command_is_tried_again(
    bmc: Bmc, monkeypatch: pytest.MonkeyPatch
) -> None:
    plain, refusals = HTTPSConnectionPool.request, [1, 2]

    def request(pool: Any, method: str, path: str, **more: Any) -> Any:
        if path.endswith("Reset") and refusals:
            refusals.pop()
            raise NewConnectionError(pool, "refused")
        return plain(pool, method, path, **more)

    monkeypatch.setattr(HTTPSConnectionPool, "request", request)
    assert (await device(bmc, timeout="30s").power_off(later())).after is PowerState.OFF
    assert (bmc.commands, refusals) == (["ForceOff"], [])


async def test_what_was_last_in_the_way_is_told(bmc: Bmc, monkeypatch) -> None:
    virtual_deadlines.for_bmcs(monkeypatch)
    bmc.hiccups = [200, *[503] * 100]
    with pytest.raises(FenceError, match="with 503"):
        await device(bmc, timeout="2s").power_off(later())


@pytest.mark.parametrize("boots", [("b1",), ("b2",), ()])
async def test_an_off_after_the_time_counts_at_the_next_attempt(
    bmc: Bmc, boots: tuple[str, ...], monkeypatch
) -> None:
    """This is only true for the boots that the command was for: they read on before it."""
    virtual_deadlines.for_bmcs(monkeypatch)
    used, bmc.mode = device(bmc, timeout="2s", guid=None), "ignores"
    with pytest.raises(FenceError, match="still reports power on after the command"):
        await used.power_off(later(), ("b1",))
    bmc.mode, bmc.power = "ok", "Off"
    report = await used.power_off(later(), boots)
    assert report.before is (PowerState.ON if boots == ("b1",) else PowerState.OFF)
    assert bmc.commands == ["ForceOff"]


async def test_a_command_is_checked_when_the_connection_stands(bmc: Bmc) -> None:
    """While a new connection is made, the reason may disappear, or the time may run out."""
    bmc.mode = "closes"

    def gone() -> None:
        assert bmc.connections == 4, "root, login, system, and the command's own"
        raise FenceError("heard again")

    with pytest.raises(FenceError, match="heard again"):
        await device(bmc, system=SYSTEM).power_off(later(), wanted=gone)
    assert bmc.commands == []


async def test_a_server_that_is_off_already_gets_no_command(bmc: Bmc) -> None:
    bmc.power = "Off"
    report = await device(bmc).power_off(later())
    assert (report.before, report.after, bmc.commands) == (PowerState.OFF, PowerState.OFF, [])


async def test_on_cycle_status_and_identify(bmc: Bmc) -> None:
    used = device(bmc)
    bmc.power = "Off"
    await used.power_on()
    assert await used.status() is PowerState.ON
    await used.power_cycle()
    assert bmc.commands == ["On", "PowerCycle", "On"]


async def test_a_power_cycle_is_one_command(bmc: Bmc, monkeypatch) -> None:
    """The server asks for it itself, so it could not send a second command."""
    monkeypatch.setattr(_bmc, "_CYCLE_S", 0.0)
    bmc.mode = "ignores"
    with pytest.raises(FenceError, match="still reports power on after a power cycle"):
        await device(bmc).power_cycle()
    assert bmc.commands == ["PowerCycle"]


@pytest.mark.parametrize(
    ("known", "lit"),
    [
        ({"LocationIndicatorActive": False}, {"LocationIndicatorActive": True}),
        ({"IndicatorLED": "Off"}, {"IndicatorLED": "Blinking"}),
    ],
)
async def test_the_locator_led_has_two_names(
    bmc: Bmc, known: dict[str, object], lit: dict[str, object]
) -> None:
    bmc.led = dict(known)
    await device(bmc).identify(15)
    assert bmc.led == lit
    await device(bmc).identify(0)
    assert bmc.led == known


async def test_another_servers_bmc_gets_no_command(bmc: Bmc) -> None:
    bmc.uuid = "00000000-89ab-cdef-a123-456789abcde1"
    with pytest.raises(FenceError, match="belongs to another server"):
        await device(bmc).power_off(later())
    assert bmc.commands == []
    assert not (await device(bmc).self_test()).ok


@pytest.mark.parametrize("trust", [{"fingerprint": "00" * 32}, {"fingerprint": None}])
async def test_a_strange_certificate_never_sees_the_password(
    bmc: Bmc, trust: dict[str, object]
) -> None:
    with pytest.raises(FenceError, match="certificate"):
        await device(bmc, **trust).power_off(later())
    assert bmc.passwords_seen == []


async def test_a_certificate_of_the_given_authority_is_trusted(bmc: Bmc) -> None:
    trusted = device(bmc, fingerprint=None, caFile=str(bmc.certificate))
    assert await trusted.status() is PowerState.ON


async def test_nothing_leaves_when_the_right_to_fence_is_over(bmc: Bmc) -> None:
    with pytest.raises(FenceError, match="permission to fence"):
        await device(bmc).power_off(CLOCK.now() - 0.001)
    assert bmc.commands == []


async def test_a_bmc_that_ignores_the_command_proves_nothing(bmc: Bmc, monkeypatch) -> None:
    virtual_deadlines.for_bmcs(monkeypatch)
    bmc.mode = "ignores"
    with pytest.raises(FenceError, match="still reports power on"):
        await device(bmc, timeout="2s").power_off(later())


async def test_a_lost_answer_is_settled_by_reading(bmc: Bmc) -> None:
    bmc.mode = "deaf"
    report = await device(bmc).power_off(later())
    assert report.after is PowerState.OFF
    assert bmc.commands == ["ForceOff"], "sent once"


@pytest.mark.parametrize(
    ("mode", "words"),
    [("hangs", "did not|timed out"), ("nonsense", "not JSON")],
)
async def test_what_it_cannot_understand_is_an_error(bmc: Bmc, mode: str, words: str) -> None:
    bmc.mode = mode
    with pytest.raises(FenceError, match=words):
        await device(bmc, timeout="1s" if mode == "hangs" else "60s").power_off(later())
    assert bmc.commands == []


async def test_an_unknown_power_state_is_neither(bmc: Bmc) -> None:
    bmc.power = "Perhaps"
    with pytest.raises(FenceError, match="unknown power state"):
        await device(bmc).status()


async def test_a_state_in_between_is_not_off(bmc: Bmc) -> None:
    bmc.power = "PoweringOff"
    assert await device(bmc).status() is PowerState.ON


async def test_a_wrong_password_is_named_and_not_shown(
    bmc: Bmc, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("BMC_PASSWORD", "hunter2")
    test = await device(bmc).self_test()
    assert not test.ok
    assert "wrong password" in test.detail
    assert "hunter2" not in test.detail


async def test_a_prepared_session_saves_the_login(bmc: Bmc) -> None:
    used = device(bmc)
    await used.prepare()
    await used.power_off(later())
    assert bmc.logins == 1


async def test_a_prepared_session_that_the_bmc_forgot_is_opened_anew(bmc: Bmc) -> None:
    used = device(bmc)
    await used.prepare()
    bmc.sessions.clear()
    assert (await used.power_off(later())).after is PowerState.OFF
    assert bmc.logins == 2


async def test_nobody_there() -> None:
    level = {"address": "127.0.0.1", "port": 1, "user": "a", "passwordFrom": {"env": "PATH"}}
    with pytest.raises(FenceError, match="cannot be reached"):
        await Redfish.model_validate(level).device(CLOCK).status()


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"password": "hunter2"}, "passwordFrom"),
        ({"fingerprint": "12"}, "64 hexadecimal"),
        ({"caFile": "/ca"}, "either fingerprint or caFile"),
        ({"system": "/elsewhere"}, "/redfish/"),
        ({"guid": "1"}, "not a GUID"),
    ],
)
def test_malformed_settings_are_refused(bmc: Bmc, changes: dict[str, str], words: str) -> None:
    with pytest.raises(ValidationError) as raised:
        Redfish.model_validate(bmc.level(**changes))
    assert words in str(raised.value)
    assert "hunter2" not in str(raised.value)
