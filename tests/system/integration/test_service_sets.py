"""Umbrella units, triggers, timeouts and the causes of a stop, on a real systemd."""

import asyncio
import fcntl
import json
import struct
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from reconciler.adapters.linux.units import LinuxUnits
from reconciler.binding import BoundDriver
from reconciler.ports.driver import ResourceError, ResourceState
from reconciler.ports.units import OWN_TIMEOUTS, Gap, UnitTimeouts
from reconciler.pulse.emergency import end_all
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import permit
from tests.system.integration.service_setup import SLEEP, SYSTEM, reaches, service
from tests.system.integration.systemd_server import SystemdServer, eventually, missing

pytestmark = [
    pytest.mark.integration,
    pytest.mark.long,
    pytest.mark.skipif(bool(missing()), reason=missing()),
    pytest.mark.xdist_group("systemd"),
]

UMBRELLA = "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n"
WORKER = f"[Service]\nExecStart={SLEEP}\n"
DRAIN = Path(__file__).parents[3] / "packaging/systemd/clusterctl-drain.service"
PROGRESS = """#!/bin/sh
work() { systemd-notify EXTEND_TIMEOUT_USEC=60000000; sleep 6; touch /run/$1; }
trap 'work flushed; exit 0' TERM
work recovered
systemd-notify --ready
while :; do sleep 0.1; done
"""
UNITS = {
    "db.service": f"[Unit]\nWants=db@a.service late.service skipped.service\n{UMBRELLA}",
    "db@.service": f"[Unit]\nPartOf=db.service\nBefore=db.service\n{WORKER}"
    "ExecStop=/bin/sh -c 'sleep 0.3; echo %i >>/run/order'\nRestart=always\n",
    "late.service": f"[Unit]\nBindsTo=db.service\nAfter=db.service\n{WORKER}"
    "ExecStartPre=/bin/sleep 0.2\nExecStop=/bin/sh -c 'sleep 0.5; echo late >/run/order'\n",
    "skipped.service": f"[Unit]\nPartOf=db.service\nConditionPathExists=/none\n{WORKER}",
    "bad.service": f"[Unit]\nWants=bad-part.service\n{UMBRELLA}",
    "bad-part.service": "[Unit]\nPartOf=bad.service\n[Service]\nType=notify\nExecStart=false\n",
    "woken.service": WORKER,
    "woken.socket": "[Socket]\nListenStream=/run/woken\n",
    "woken.timer": "[Timer]\nOnUnitInactiveSec=1ms\nAccuracySec=1ms\n",
    "woken.path": "[Path]\nPathExists=/run\n",
    "dog.service": "[Service]\nType=notify\nNotifyAccess=all\nWatchdogSec=900\nLimitCORE=0\n"
    "ExecStart=/bin/sh -c 'systemd-notify --ready; until test -e /run/quit; do sleep 0.05; done; "
    "systemd-notify WATCHDOG_USEC=200000; exec sleep 3600'\n",
    "quits.service": "[Service]\nType=notify\nNotifyAccess=all\nExecStart=/bin/sh -c "
    "'systemd-notify --ready; until test -e /run/quit; do sleep 0.05; done; "
    "systemd-notify STOPPING=1; sleep 0.2'\n",
    "busy.service": "[Service]\nType=notify\nNotifyAccess=all\nKillMode=mixed\n"
    "ExecStart=/usr/local/bin/progress\nTimeoutSec=3\n",
    "bitten.service": "[Service]\nType=notify\nNotifyAccess=all\nKillMode=mixed\nLimitCORE=0\n"
    "WatchdogSec=900\nExecStart=/usr/local/bin/bitten\n",
    "deaf.service": f"{WORKER}KillSignal=SIGCONT\nTimeoutStopSec=1\nSendSIGKILL=no\n",
    "hangs.service": f"{WORKER}KillSignal=SIGCONT\nTimeoutStopSec=1h\nExecStop=/bin/sleep 3600\n",
    "plain.service": f"{WORKER}TimeoutStopSec=900\nUser=nobody\n",
    "box.service": "[Service]\nExecStart=/bin/sh -c 'exec docker run app'\n",
    "pod.service": "[Service]\nExecStart=/usr/bin/podman run --cgroups=split app\n",
    "nfsd.service": UMBRELLA.replace("/bin/true", "/usr/sbin/rpc.nfsd"),
    "loose.service": f"[Unit]\nWants=plain.service\n{UMBRELLA}",
    "empty.service": UMBRELLA,
    "last.service": f"[Unit]\nAfter=multi-user.target\n{WORKER}",
    # The packaged dependencies, with a drain that lasts until the test ends it.
    "clusterctl-drain.service": DRAIN.read_text(),
    "clusterctl-drain.service.d/test.conf": "[Unit]\nConditionPathExists=\n[Service]\nExecStop=\n"
    "ExecStop=/bin/sh -c 'until test -e /run/drained; do sleep 0.02; done'\n",
    "multi-user.target.wants/clusterctl-drain.service": f"-> {SYSTEM}/clusterctl-drain.service",
    "virt-guest-shutdown.target": "[Unit]\nDescription=Guests\n",
    "guest.service": f"[Unit]\nBefore=virt-guest-shutdown.target\n{WORKER}",
}
FILES = {f"{SYSTEM}/{name}": text for name, text in UNITS.items()} | {
    "/usr/local/bin/progress": PROGRESS,
    "/usr/local/bin/bitten": "#!/bin/sh\ntrap 'systemd-notify WATCHDOG=trigger' TERM\n"
    "systemd-notify --ready\nwhile :; do sleep 0.1; done\n",
    "/var/lib/dpkg/lock": "",
}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SystemdServer]:
    made = SystemdServer(tmp_path_factory.mktemp("systemd"), FILES)
    try:
        made.start()
        yield made
    finally:
        made.stop()


@pytest.fixture
async def host(server: SystemdServer) -> AsyncIterator[MemoryHost]:
    made = MemoryHost()
    made.units = units = LinuxUnits(server.shared, server.places)  # type: ignore[assignment]
    try:
        yield made
        for name, claim in units.claims().items():
            await units.stop(claim.unit, 0.0)
            await units.disclaim(name)
    finally:
        units.close()
        for _ in range(5):  # the socket is closed when the event loop has read its end
            await asyncio.sleep(0)


async def started(host: MemoryHost, name: str, **changes: object) -> BoundDriver:
    driver = service(host, name, **changes)
    await driver.activate(permit())
    await driver.close()
    return driver


def states(server: SystemdServer, *units: str) -> set[str]:
    return set(server.run("systemctl", "is-active", *units, check=False).split())


def show(server: SystemdServer, unit: str, name: str) -> str:
    return server.run("systemctl", "show", "-P", name, unit)


def events(driver: BoundDriver) -> list[str]:
    return [name for name, _ in driver.place.events.events]


async def test_an_umbrella_starts_and_stops_with_all_members(
    server: SystemdServer, host: MemoryHost
) -> None:
    driver = await started(host, "db")
    assert states(server, "db@a", "late") == {"active"}
    assert (await driver.observe()).state is ResourceState.ACTIVE
    cgroup = show(server, "db@a", "ControlGroup")
    assert any(place.endswith(cgroup) for place in host.units.claims()["db"].cgroups)
    await driver.deactivate(1)
    assert server.read("/run/order").split() == ["late", "a"]
    assert states(server, "db", "db@a", "late") == {"inactive"}
    assert events(driver) == []
    assert not list(server.places.units.glob("*.d/*clusterctl*"))


async def test_a_member_is_watched(server: SystemdServer, host: MemoryHost) -> None:
    driver = await started(host, "db")
    server.run("systemctl", "kill", "--signal=KILL", "db@a")
    assert "db@a.service was ended" in (await reaches(driver, ResourceState.FAILED)).reason
    driver = await started(host, "db")
    server.run("systemctl", "stop", "db@a")
    assert (await reaches(driver, ResourceState.INACTIVE)).reason == "somebody stopped db@a.service"


async def test_nothing_starts_again_after_the_dead_man(
    server: SystemdServer, host: MemoryHost
) -> None:
    driver = await started(host, "db")
    server.run("systemctl", "start", "db@extra")  # it keeps its Restart=always
    await host.units.track("db", OWN_TIMEOUTS)
    entry = {"kind": "cgroup", "block": str(host.units.start_block("db"))}
    end_all([{**entry, "path": place} for place in host.units.claims()["db"].cgroups])
    down = {"inactive", "failed"}
    eventually(lambda: states(server, "db@a", "db@extra") <= down, "the members stay down")
    server.run("systemctl", "start", "db@a")  # as a timer would
    assert states(server, "db@a") <= down
    assert (await driver.observe()).state is ResourceState.FAILED
    assert (await (await started(host, "db")).observe()).state is ResourceState.ACTIVE


async def test_a_member_that_fails_to_start_fails_the_start(host: MemoryHost) -> None:
    with pytest.raises(ResourceError, match=r"bad-part\.service exited with code 1"):
        await started(host, "bad")


async def test_a_member_is_found_without_its_umbrella(
    server: SystemdServer, host: MemoryHost
) -> None:
    server.run("systemctl", "start", "db@stray")
    assert await host.units.active_parts("db.service") == ("db@stray.service",)
    await service(host, "db").deactivate(1)
    assert states(server, "db@stray") == {"inactive"}


async def test_a_member_of_another_resource_keeps_running(
    server: SystemdServer, host: MemoryHost
) -> None:
    await host.units.start("db@own.service", "own", {}, permit())
    assert await host.units.active_parts("db.service") == ()
    await (await started(host, "db")).deactivate(1)
    assert (states(server, "db@own"), states(server, "db@a")) == ({"active"}, {"inactive"})


async def test_a_claim_of_an_earlier_release_gains_members_without_a_restart(
    server: SystemdServer, host: MemoryHost
) -> None:
    server.run("systemctl", "start", "db")
    pid = show(server, "db@a", "MainPID")
    (server.shared / "units").mkdir(exist_ok=True)
    (server.shared / "units/db.json").write_text(json.dumps({"unit": "db.service", "epoch": 1}))
    await started(host, "db")
    await host.units.track("db", OWN_TIMEOUTS)
    assert "db@a.service" in host.units.claims()["db"].watched
    assert (show(server, "db@a", "MainPID"), show(server, "db@a", "Restart")) == (pid, "no")


async def test_members_stop_without_d_bus(server: SystemdServer, host: MemoryHost) -> None:
    driver = await started(host, "db")
    server.run("systemctl", "stop", "dbus.socket", "dbus.service")
    try:
        await driver.deactivate(1)
        assert states(server, "db", "db@a", "late") == {"inactive"}
    finally:
        server.run("systemctl", "start", "dbus.socket", "dbus.service")


async def test_triggers_stop_with_their_service(server: SystemdServer, host: MemoryHost) -> None:
    triggers = ("woken.socket", "woken.timer", "woken.path")
    driver = await started(host, "woken")
    server.run("systemctl", "stop", "woken.service")
    server.run("systemctl", "start", *triggers, "woken.service")
    await driver.deactivate(1)
    assert states(server, "woken.service", *triggers) == {"inactive"}


@pytest.mark.parametrize(("name", "words"), [("dog", "watchdog"), ("quits", "exited with code 0")])
async def test_a_stop_that_nobody_asked_for_is_a_failure(
    server: SystemdServer, host: MemoryHost, name: str, words: str
) -> None:
    server.run("rm", "-f", "/run/quit")
    driver = await started(host, name)
    server.run("touch", "/run/quit")
    assert words in (await reaches(driver, ResourceState.FAILED)).reason


async def test_a_package_upgrade_holds_the_service_until_it_ends(
    server: SystemdServer, host: MemoryHost
) -> None:
    driver = await started(host, "plain")
    with (server.places.units.parents[2] / "var/lib/dpkg/lock").open("w") as lock:
        whole_file = struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0)
        fcntl.fcntl(lock, fcntl.F_OFD_SETLK, whole_file)
        server.run("systemctl", "stop", "plain")
        found = await reaches(driver, ResourceState.INACTIVE)
        assert found.reason == "a package upgrade stopped plain.service"
        assert found.drift_rule.pause_s > 0
    await asyncio.wait_for(driver.changed(), 30)
    assert (await driver.observe()).drift_rule.pause_s == 0


@pytest.mark.parametrize("timeout", [None, 2.5])
async def test_progress_extends_both_timeouts(
    server: SystemdServer, host: MemoryHost, timeout: float | None
) -> None:
    driver = await started(host, "busy", start_timeout=timeout, stop_timeout=timeout)
    await driver.deactivate(1)
    server.run("rm", "/run/recovered", "/run/flushed")
    assert events(driver) == []


async def test_timeouts_follow_the_spec_and_default_to_the_unit(
    server: SystemdServer, host: MemoryHost
) -> None:
    await started(host, "plain")
    assert host.units.claims()["plain"].stop_s == 900
    for timeouts, shown in ((UnitTimeouts(stop_s=7200), "2h"), (OWN_TIMEOUTS, "15min")):
        await host.units.track("plain", timeouts)
        assert show(server, "plain", "TimeoutStopUSec") == shown


async def test_a_kill_ends_a_stop_that_hangs(server: SystemdServer, host: MemoryHost) -> None:
    driver = await started(host, "hangs")
    stop = asyncio.create_task(driver.deactivate(1))
    while show(server, "hangs", "SubState") != "stop":  # noqa: ASYNC110 - systemd's state
        await asyncio.sleep(0.05)
    await driver.kill(0)
    assert show(server, "hangs", "SubState") == "stop"
    await driver.kill(1)
    await stop
    assert await host.units.active_parts("hangs.service") == ()


async def test_a_kill_is_an_event(host: MemoryHost) -> None:
    driver = await started(host, "deaf")
    await driver.deactivate(1)
    assert await host.units.active_parts("deaf.service") == ()
    assert events(driver) == ["resource_killed"]


@pytest.mark.parametrize(
    ("name", "gaps"),
    [
        ("db", []),
        ("pod", []),
        ("box", [Gap.CONTAINER]),
        ("nfsd", [Gap.KERNEL]),
        ("loose", [Gap.NOT_A_MEMBER]),
        ("empty", [Gap.EMPTY]),
    ],
)
async def test_what_cannot_be_covered_is_a_warning(
    host: MemoryHost, name: str, gaps: list[Gap]
) -> None:
    driver = service(host, name)
    found = await driver.spec.readiness(driver.place)
    assert ([warning.code for warning in found.warnings], found.lacks) == (gaps, ())


async def test_the_user_of_a_unit_is_compared(host: MemoryHost) -> None:
    driver = service(host, "plain")
    assert "user nobody" in (await driver.spec.readiness(driver.place)).facts


async def test_a_unit_after_the_boot_target_makes_no_cycle(
    server: SystemdServer, host: MemoryHost
) -> None:
    await started(host, "last")
    assert "multi-user.target" in show(server, "clusterctl-drain", "WantedBy")
    assert "last.service" in show(server, "clusterctl-drain", "After")
    assert "multi-user.target" not in show(server, "clusterctl-drain", "Before")


async def test_members_and_guests_run_until_the_drain_stops_them(
    server: SystemdServer, host: MemoryHost
) -> None:
    server.run("systemctl", "start", "clusterctl-drain", "guest")
    driver = await started(host, "db")
    stopped = ("clusterctl-drain", "virt-guest-shutdown.target", "guest", "db")
    server.run("systemctl", "stop", "--no-block", *stopped)
    try:
        assert states(server, "db@a", "late") == {"active"}
        await driver.deactivate(1)
        assert server.read("/run/order").split() == ["late", "a"]
        assert states(server, "guest") == {"active"}
    finally:
        server.run("touch", "/run/drained")
    eventually(lambda: states(server, "guest") == {"inactive"}, "the guest stops after the drain")


async def test_a_kill_by_the_watchdog_during_a_stop_is_an_event(host: MemoryHost) -> None:
    driver = await started(host, "bitten")
    await driver.deactivate(1)
    assert events(driver) == ["resource_killed"]
