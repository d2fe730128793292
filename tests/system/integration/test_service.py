"""Services on a real systemd, through everything that may happen to them."""

import asyncio
import json
import os
import signal
from collections.abc import AsyncIterator, Iterator

import pytest

from reconciler.adapters.linux.unit_runners import UnitRunners
from reconciler.adapters.linux.units import LinuxUnits
from reconciler.binding import BoundDriver, LeftoverDriver
from reconciler.ports.driver import PermitExpired, ResourceError, ResourceState
from reconciler.ports.units import UnitState
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of, permit, permit_for, resource_from
from tests.system.integration.service_setup import SLEEP, SYSTEM, reaches, service
from tests.system.integration.systemd_server import SystemdServer, missing

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(bool(missing()), reason=missing()),
    pytest.mark.xdist_group("systemd"),
]


def unit(command: str, *more: str) -> str:
    lines = [f"ExecStart={command}", *more]
    return "[Service]\n" + "\n".join(lines) + "\n[Install]\nWantedBy=multi-user.target\n"


WANTS = f"{SYSTEM}/multi-user.target.wants"
FILES = {
    f"{SYSTEM}/steady.service": unit(
        "/bin/sh -c 'env >/run/steady.env; exec sleep infinity'", "Restart=always"
    ),
    f"{SYSTEM}/app@.service": unit("/bin/sh -c 'echo %i >/run/app; exec sleep infinity'"),
    f"{SYSTEM}/slow.service": unit(
        "/bin/sh -c 'until test -e /run/go; do sleep 0.02; done; systemd-notify --ready; "
        "exec sleep infinity'",
        "Type=notify",
        "NotifyAccess=all",
    ),
    f"{SYSTEM}/broken.service": unit("/bin/sh -c 'exit 3'", "Type=notify"),
    f"{SYSTEM}/stubborn.service": unit(
        """/bin/sh -c 'trap "" TERM; while :; do sleep 0.1; done'""", "TimeoutStopSec=infinity"
    ),
    f"{SYSTEM}/leaving.service": unit(
        "/bin/sh -c 'sleep infinity & exec sleep infinity'", "KillMode=process"
    ),
    f"{SYSTEM}/clusterctl-drain.service": unit(
        "/bin/true",
        "Type=oneshot",
        "RemainAfterExit=yes",
        "ExecStop=/bin/sh -c 'until test -e /run/drained; do sleep 0.02; done'",
    ),
    f"{SYSTEM}/flood.service": unit("/usr/bin/yes"),
    f"{SYSTEM}/once.service": unit("/bin/true", "Type=oneshot"),
    f"{SYSTEM}/masked.service": "-> /dev/null",
    f"{SYSTEM}/other.service": f"-> {SYSTEM}/steady.service",
    f"{SYSTEM}/enabled.service": unit(SLEEP),
    f"{WANTS}/enabled.service": f"-> {SYSTEM}/enabled.service",
    f"{SYSTEM}/woken.service": "[Service]\nExecStart=/bin/sleep infinity\n",
    f"{SYSTEM}/woken.socket": "[Socket]\nListenStream=/run/woken\n"
    "[Install]\nWantedBy=sockets.target\n",
    f"{SYSTEM}/sockets.target.wants/woken.socket": f"-> {SYSTEM}/woken.socket",
    "/etc/init.d/old": "#!/bin/sh\n### BEGIN INIT INFO\n# Provides: old\n# Default-Start: 2 3\n"
    "# Default-Stop: 0 6\n### END INIT INFO\n",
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
    """A host with this systemd. Whatever a test started is stopped."""
    made = MemoryHost()
    units = LinuxUnits(server.shared, server.places)
    made.units, made.unit_runners = units, UnitRunners(units)  # type: ignore[assignment]
    try:
        yield made
        for name, claim in units.claims().items():
            await units.stop(claim.unit, 0.0)
            await units.disclaim(name)
    finally:
        units.close()


async def test_it_starts_with_its_variables_and_stops(
    server: SystemdServer, host: MemoryHost
) -> None:
    driver = service(host, "steady")
    await driver.activate(permit(7))
    assert (await driver.observe()).epoch == 7
    assert server.run("systemctl", "is-active", "steady") == "active"
    assert "CLUSTER_EPOCH=7" in server.read("/run/steady.env").splitlines()
    (claim,) = host.units.claims().values()
    assert claim.cgroup.endswith(
        server.run("systemctl", "show", "--value", "--property=ControlGroup", "steady")
    )
    await driver.deactivate(7)
    assert (await driver.observe()).state is ResourceState.INACTIVE
    assert server.run("systemctl", "is-active", "steady", check=False) == "inactive"
    assert server.run("systemctl", "show", "--value", "--property=DropInPaths", "steady") == ""


async def test_an_instance_of_a_template(server: SystemdServer, host: MemoryHost) -> None:
    driver = service(host, "app@blue")
    await driver.activate(permit())
    await driver.close()
    assert server.run("systemctl", "is-active", "app@blue") == "active"


async def test_it_is_ready_when_systemd_says_so(server: SystemdServer, host: MemoryHost) -> None:
    driver = service(host, "slow")
    start = asyncio.ensure_future(driver.activate(permit()))
    async with asyncio.timeout(20):
        while (await host.units.look("slow.service")).doing != "start":
            await host.units.changed("slow.service")
    assert not start.done()
    server.run("touch", "/run/go")
    await start
    await driver.close()


async def test_a_death_is_a_failure_and_systemd_does_not_restart_it(
    server: SystemdServer, host: MemoryHost
) -> None:
    driver = service(host, "steady")
    await driver.activate(permit())
    server.run("systemctl", "kill", "--signal=KILL", "steady")
    found = await reaches(driver, ResourceState.FAILED)
    assert found.reason == "steady.service was ended by SIGKILL"
    await driver.activate(permit())
    server.run("systemctl", "kill", "steady")  # SIGTERM: systemd calls that a success
    found = await reaches(driver, ResourceState.FAILED)
    assert found.reason == "steady.service was ended by SIGTERM"


async def test_a_person_may_stop_and_restart_it(server: SystemdServer, host: MemoryHost) -> None:
    driver = service(host, "steady")
    await driver.activate(permit())
    server.run("systemctl", "restart", "steady")
    assert (await reaches(driver, ResourceState.ACTIVE)).epoch == 1
    server.run("systemctl", "stop", "steady")
    found = await reaches(driver, ResourceState.INACTIVE)
    assert found.reason == "somebody stopped steady.service"
    server.run("systemctl", "start", "steady")
    assert (await reaches(driver, ResourceState.ACTIVE)).epoch == 1


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("stedy", r"there is no stedy\.service on n1; did you mean 'steady\.service'\?"),
        ("masked", "systemctl unmask masked.service"),
        ("enabled", "systemctl disable enabled.service"),
        ("woken", "systemctl disable --now woken.socket"),
        ("old", "is a SysV script"),
        ("other", "write unit: steady.service"),
        ("once", "systemctl edit once.service"),
    ],
)
async def test_a_unit_that_cannot_be_managed_is_refused(
    host: MemoryHost, name: str, words: str
) -> None:
    with pytest.raises(ResourceError, match=words):
        await service(host, name).activate(permit())
    assert host.units.claims() == {}


async def test_a_start_that_fails_says_why(host: MemoryHost) -> None:
    with pytest.raises(ResourceError, match=r"broken\.service exited with code 3"):
        await service(host, "broken").activate(permit())


async def test_a_start_that_hangs_is_ended(server: SystemdServer, host: MemoryHost) -> None:
    server.run("rm", "-f", "/run/go")
    driver = service(host, "slow", start_timeout=0.5)
    with pytest.raises(ResourceError, match=r"longer than 0\.5 s"):
        await driver.activate(permit())
    await driver.deactivate(1)
    assert (await driver.observe()).state is ResourceState.INACTIVE


@pytest.mark.parametrize("name", ["stubborn", "leaving", "flood"])
async def test_nothing_of_it_is_left_after_a_stop(host: MemoryHost, name: str) -> None:
    driver = service(host, name, stop_timeout=1.0)
    await driver.activate(permit())
    await driver.deactivate(1)
    view = await host.units.look(f"{name}.service")
    assert (view.state, view.left) == (UnitState.INACTIVE, 0)


async def test_a_permit_that_ends_leaves_nothing(host: MemoryHost) -> None:
    for checks in range(1, 7):
        driver = service(host, "steady")
        try:
            await driver.activate(permit_for(checks))
        except PermitExpired:
            assert host.units.claims() == {}
            assert (await host.units.look("steady.service")).state is UnitState.INACTIVE
        else:
            await driver.deactivate(1)


async def test_an_agent_that_dies_in_a_start_leaves_a_service_that_the_next_one_finds(
    server: SystemdServer, host: MemoryHost
) -> None:
    for steps in (0, 2, 5, 9, 14, 20, 30):
        first = LinuxUnits(server.shared, server.places)
        dying = MemoryHost()
        dying.units = first  # type: ignore[assignment]
        start = asyncio.ensure_future(service(dying, "steady").activate(permit(3)))
        for _ in range(steps):
            await asyncio.sleep(0.0005)
        start.cancel()
        await asyncio.wait([start])
        first.close()
        second = service(host, "steady")
        await second.activate(permit(3))
        assert (await second.observe()).epoch == 3
        await second.deactivate(3)
        assert (await second.observe()).state is ResourceState.INACTIVE


async def test_a_shutdown_waits_for_the_drain_and_the_drain_for_nobody(
    server: SystemdServer, host: MemoryHost
) -> None:
    driver = service(host, "steady")
    server.run("systemctl", "start", "clusterctl-drain")
    await driver.activate(permit())
    server.run("systemctl", "stop", "--no-block", "clusterctl-drain", "steady")
    async with asyncio.timeout(20):
        while (await host.units.look("steady.service")).doing != "stop":
            await host.units.changed("steady.service")
    assert server.run("systemctl", "is-active", "steady") == "active"  # it serves on
    await driver.deactivate(1)
    assert server.run("systemctl", "is-active", "clusterctl-drain", check=False) == "deactivating"
    server.run("touch", "/run/drained")


async def test_it_is_stopped_without_its_spec(host: MemoryHost) -> None:
    driver = service(host, "steady")
    await driver.activate(permit(3))
    await driver.close()
    left = LeftoverDriver(host, "steady")
    assert (await left.observe()).epoch == 3
    await left.deactivate(2)
    assert (await driver.observe()).state is ResourceState.ACTIVE
    await left.deactivate(3)
    assert (await driver.observe()).state is ResourceState.INACTIVE


async def test_units_are_read_again_in_the_middle(server: SystemdServer, host: MemoryHost) -> None:
    driver = service(host, "steady")
    reload = ("systemctl", "daemon-reload")
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(asyncio.to_thread(lambda: [server.run(*reload) for _ in range(2)]))
        for epoch in range(1, 4):
            await driver.activate(permit(epoch))
            assert (await driver.observe()).state is ResourceState.ACTIVE
            await driver.deactivate(epoch)


async def test_d_bus_starts_again(server: SystemdServer, host: MemoryHost) -> None:
    driver = service(host, "steady")
    await driver.activate(permit())
    server.run("systemctl", "restart", "dbus.service")
    await reaches(driver, ResourceState.ACTIVE)
    server.run("systemctl", "kill", "--signal=KILL", "steady")
    await reaches(driver, ResourceState.FAILED)


async def test_it_stops_without_d_bus(server: SystemdServer, host: MemoryHost) -> None:
    driver = service(host, "leaving")
    await driver.activate(permit())
    server.run("systemctl", "stop", "dbus.socket", "dbus.service")
    try:
        assert (await driver.observe()).state is ResourceState.ACTIVE
        await driver.deactivate(1)
        assert (await driver.observe()).state is ResourceState.INACTIVE
        assert server.run("systemctl", "is-active", "leaving", check=False) == "inactive"
        assert host.units.claims() == {}
    finally:
        server.run("systemctl", "start", "dbus.socket", "dbus.service")


async def test_what_never_ran_needs_no_systemd_to_stop(
    server: SystemdServer, host: MemoryHost
) -> None:
    driver = service(host, "app@never", stop_timeout=1.0)
    server.run("systemctl", "start", "app@hand")
    os.kill(server._init(), signal.SIGSTOP)
    try:
        await driver.deactivate(1)
        assert (await driver.observe()).state is ResourceState.INACTIVE
        with pytest.raises(ResourceError):
            await service(host, "app@hand", stop_timeout=0.3).deactivate(1)
    finally:
        os.kill(server._init(), signal.SIGCONT)
        server.run("systemctl", "stop", "app@hand")


def test_the_claim_is_readable_by_root_only(server: SystemdServer) -> None:
    for path in (server.shared / "units").iterdir():
        assert path.stat().st_mode & 0o77 == 0, json.dumps(str(path))


# -- applications with `runtime: unit` --------------------------------------------------------


def program(host: MemoryHost, script: str, **fields: object) -> BoundDriver:
    spec = {"group": "front", "type": "application", "command": ["sh", "-c", script]}
    document = {
        "apiVersion": "clusterctl/v1",
        "kind": "Resource",
        "metadata": {"name": "worker"},
        "spec": {**spec, "runtime": "unit", **fields},
    }
    return driver_of(resource_from(json.dumps(document)), host)


WORKER = "clusterctl-application-worker.service"


async def test_a_program_in_a_unit_of_its_own(server: SystemdServer, host: MemoryHost) -> None:
    secret = 'a "quoted" $HOME \\ `secret`\nin two lines'
    driver = program(
        host,
        'printf %s "$WORD" >/run/word; id -un >/run/who; exec sleep infinity',
        env={"WORD": secret},
    )
    await driver.activate(permit(4))
    found = await driver.observe()
    assert (found.state, found.epoch) == (ResourceState.ACTIVE, 4)
    assert (
        server.run("systemctl", "show", "--value", "-p", "MainPID", WORKER) == found.details["pid"]
    )
    assert server.read("/run/word") == secret
    assert "secret" not in server.run("systemctl", "cat", WORKER)
    assert "secret" not in server.run("systemctl", "show", WORKER)
    await driver.deactivate(3)
    assert (await driver.observe()).state is ResourceState.ACTIVE
    await driver.deactivate(4)
    assert (await driver.observe()).state is ResourceState.INACTIVE
    assert host.units.claims() == {}


async def test_its_death_is_noticed_and_it_starts_again(
    server: SystemdServer, host: MemoryHost
) -> None:
    driver = program(host, "exec sleep infinity")
    await driver.activate(permit())
    await driver.observe()
    server.run("systemctl", "kill", "--signal=KILL", WORKER)
    assert (
        await reaches(driver, ResourceState.FAILED)
    ).reason == "the program was ended by SIGKILL"
    await driver.activate(permit(2))
    assert (await driver.observe()).epoch == 2


async def test_the_next_agent_finds_it(server: SystemdServer, host: MemoryHost) -> None:
    first = LinuxUnits(server.shared, server.places)
    dying = MemoryHost()
    dying.units, dying.unit_runners = first, UnitRunners(first)  # type: ignore[assignment]
    await program(dying, "exec sleep infinity").activate(permit(3))
    first.close()
    driver = program(host, "exec sleep infinity")
    assert (await driver.observe()).epoch == 3
    server.run("systemctl", "kill", WORKER)
    await reaches(driver, ResourceState.FAILED)
    left = LeftoverDriver(host, "worker")
    await left.deactivate(3)
    assert (await driver.observe()).state is ResourceState.INACTIVE


@pytest.mark.parametrize(
    ("script", "fields", "words"),
    [
        ("echo no configuration; exit 3", {"startGrace": "5s"}, "exited with code 3.*no config"),
        ("", {"command": ["/nonexistent"]}, "/nonexistent cannot be executed"),
        ("exit 3", {"mode": "one-shot"}, "exited with code 3"),
    ],
)
async def test_a_program_that_does_not_start_says_why(
    host: MemoryHost, script: str, fields: dict[str, object], words: str
) -> None:
    driver = program(host, script, **fields)
    with pytest.raises(ResourceError, match=words):
        await driver.activate(permit())
    await driver.deactivate(1)
    assert host.units.claims() == {}


async def test_a_one_shot_keeps_what_it_left_running_until_its_stop(
    server: SystemdServer, host: MemoryHost
) -> None:
    fields = {"mode": "one-shot", "successExitCodes": [7], "stopCommand": ["touch", "/run/undone"]}
    driver = program(host, "sleep infinity & exit 7", **fields)
    await driver.activate(permit())
    assert (await driver.observe()).state is ResourceState.ACTIVE
    await driver.deactivate(1)
    server.run("rm", "/run/undone")
    assert server.run("pgrep", "-x", "sleep", check=False) == ""
    stuck = program(host, "true", mode="one-shot", stopCommand=["false"])
    await stuck.activate(permit())
    with pytest.raises(ResourceError, match="stop command ended with code 1"):
        await stuck.deactivate(1)


async def test_a_program_that_ignores_its_signal_is_killed(host: MemoryHost) -> None:
    script = 'trap "" USR1; while :; do sleep 0.1; done'
    driver = program(host, script, stopSignal="USR1", stopTimeout="2s")
    await driver.activate(permit())
    await driver.deactivate(1)
    assert (await driver.observe()).state is ResourceState.INACTIVE
