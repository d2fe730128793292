"""What each type needs from a server, before anybody starts it there."""

import pytest

from reconciler.decide.records.readiness import Lack, LackCode
from reconciler.ports.host import Workload
from reconciler.ports.inventory import Need, StartCheck
from tests.reconciler.resources.readiness_setup import APPLICATION, HEAD
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of, permit, resource_from


async def check(host: MemoryHost, spec: str) -> StartCheck:
    driver = driver_of(resource_from(HEAD + spec), host)
    return await driver.spec.readiness(driver.place)


SCRIPT = """type: script
  cwd: /srv
  start: {text: "#!/bin/sh\\nexec /opt/queue open\\n"}
  stop: {text: "#!/usr/bin/env python3\\n"}
"""
SHARED_FILE = """type: shared-disk
  file: /nfs/data.img
  reservation: none
  fileSystem: xfs
  checkOnFailure: false
  mountPoint: /srv/data
"""
DRBD = """type: mirror-disk
  device: /dev/vg0/data
  size: 64MiB
  engine: drbd
  check: never
  mountPoint: /srv/data
"""


@pytest.mark.parametrize(
    ("spec", "names"),
    [
        (APPLICATION, "/srv /opt/app /opt/stop app staff 127.0.0.1:8080"),
        (SCRIPT, "/srv /bin/sh /usr/bin/env_python3 /opt/queue"),
        ("type: floating-ip\n  address: 10.77.2.100/24\n  interface: eth1\n", "eth1"),
        (
            "type: shared-disk\n  device: /dev/vg0/data\n  mountPoint: /srv/data\n",
            "/dev/vg0/data ext4 e2fsck",
        ),
        (
            SHARED_FILE,
            "/nfs/data.img xfs",
        ),
        (
            "type: mirror-disk\n  file: /data.img\n  size: 64MiB\n  mountPoint: /srv/data\n",
            "/dev/fuse ext4 e2fsck",
        ),
        (
            DRBD,
            "/dev/vg0/data drbd drbdadm drbdsetup drbdmeta ext4",
        ),
    ],
)
async def test_everything_that_a_type_needs_can_be_missing(spec: str, names: str) -> None:
    host = MemoryHost()
    wanted = [name.replace("_", " ") for name in names.split()]
    assert (await check(host, spec)).lacks == ()
    assert [need.name for need in host.inventory.asked] == wanted
    host.inventory.missing = set(wanted)
    assert [lack.name for lack in (await check(host, spec)).lacks] == wanted


async def test_an_address_needs_a_network_that_the_server_is_in() -> None:
    found = await check(MemoryHost(), "type: floating-ip\n  address: 10.99.2.100/24\n")
    assert [str(lack) for lack in found.lacks] == ["subnet 10.99.2.100"]


async def test_the_port_of_a_running_program_is_its_own() -> None:
    host = MemoryHost()
    driver = driver_of(resource_from(HEAD + APPLICATION), host)
    await driver.activate(permit())
    host.inventory.missing = {"127.0.0.1:8080"}
    assert (await driver.spec.readiness(driver.place)).lacks == ()


@pytest.mark.parametrize(
    "text",
    [
        "if [ -x /opt/app ]; then /opt/app; fi",
        "/opt/app || /opt/other",
        "test -x /opt/app && /opt/app",
        "$APP run",
        "cd /srv; . /etc/default/app; exit 0",
    ],
)
async def test_a_script_may_do_without_what_it_calls_on_a_condition(text: str) -> None:
    host = MemoryHost()
    await check(host, f'type: script\n  start: {{text: "#!/bin/sh\\n{text}\\n"}}\n')
    assert [need.name for need in host.inventory.asked] == ["/", "/bin/sh"]


async def test_the_port_of_a_program_that_starts_during_the_check_is_no_lack(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    host = MemoryHost()

    async def after_the_start(needs: tuple[Need, ...], _: object) -> StartCheck:
        if not any(need.code is LackCode.PORT for need in needs):
            return StartCheck()
        await host.runners.start("app", Workload(("/opt/app",)), permit())
        return StartCheck((Lack(code=LackCode.PORT, name="8080"),))

    monkeypatch.setattr(host.inventory, "check", after_the_start)
    assert (await check(host, APPLICATION)).lacks == ()
    assert "app" in host.runners.names()
