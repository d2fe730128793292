"""The times that a spec gives to a start and a stop reach the programs that need them.

Some disks are written back for minutes. Their server must not reset itself after thirty seconds.
"""

import pytest

from reconciler.ports.driver import Permit
from reconciler.ports.volumes import FileSystem
from tests.reconciler.resources.disk_times_setup import COMMON, HEAD, TYPES
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of, permit, resource_from


@pytest.mark.parametrize("kind", TYPES)
async def test_a_program_has_as_long_as_the_start_or_stop_that_it_is_part_of(
    kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    host = MemoryHost()
    host.volumes.blank = True
    limits: dict[str, float] = {}
    make, unmount = host.volumes.make_file_system, host.volumes.unmount

    async def making(device: str, system: FileSystem, permit: Permit) -> None:
        limits["make"] = system.mount_timeout_s
        await make(device, system, permit)

    async def unmounting(directory: str, grace_s: float, limit_s: float = 0.0) -> None:
        limits["unmount"] = limit_s
        await unmount(directory, grace_s)

    monkeypatch.setattr(host.volumes, "make_file_system", making)
    monkeypatch.setattr(host.volumes, "unmount", unmounting)
    driver = driver_of(resource_from(f"{HEAD}  type: {kind}\n{COMMON}{TYPES[kind]}"), host)
    await driver.activate(permit(5))
    await driver.deactivate(5)
    (system,) = host.volumes.systems
    assert system.mount_timeout_s == 1200.0
    assert limits == {"make": 1200.0, "unmount": 600.0}
