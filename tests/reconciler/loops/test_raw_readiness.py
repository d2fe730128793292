"""What is on a disk without a file system does not decide whether a standby is ready."""

from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from reconciler.loops.readiness import ReadinessLoop, StartChecks
from reconciler.ports.inventory import StartCheck
from reconciler.ports.probes import Sample
from specs.resource import Resource
from tests.reconciler.loops.readiness_setup import Server, read
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of, resource_from

HEAD = "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: data}\nspec:\n  group: web\n"
MIRROR = HEAD + "  type: mirror-disk\n  file: /var/lib/data.img\n"
RAW = MIRROR + "  size: 16MiB\n  fileSystem: none\n"
MOUNTED = MIRROR + "  size: 16MiB\n  mountPoint: /srv/a\n"


@pytest.mark.parametrize(("disk", "validates"), [(RAW, False), (MOUNTED, True)])
async def test_a_standby_does_not_look_for_the_volume_group(disk: str, validates: bool) -> None:
    agent = "  type: ocf\n  agent: heartbeat:LVM-activate\n  parameters: {vgname: data}\n"
    driver = driver_of(group := resource_from(HEAD + agent), host := MemoryHost())
    host.agents.look = AsyncMock(return_value=Sample(True, "", exit_code=0))

    async def check(_: Resource, mounted: tuple[str, ...]) -> StartCheck:
        return await driver.spec._validation(replace(driver.place, mount_points=mounted))

    server = Server()
    loop = ReadinessLoop(server.state, StartChecks(check, server.stamps), read, lambda: None)
    assert await loop._ask_all([group], (group, resource_from(disk))) == [StartCheck()]
    assert host.agents.look.called is validates
