"""Setup that `test_service.py` shares with other tests."""

import asyncio

from reconciler.binding import BoundDriver
from reconciler.ports.driver import Observation, ResourceState
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of, resource_from

SYSTEM = "/etc/systemd/system"
SLEEP = "/bin/sleep infinity"


def service(host: MemoryHost, name: str, **changes: object) -> BoundDriver:
    text = (
        "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: RESOURCE}\n"
        "spec: {group: front, type: service, unit: UNIT}\n"
    )
    resource = resource_from(text.replace("RESOURCE", name.split("@")[0]).replace("UNIT", name))
    return driver_of(resource, host, **changes)


async def reaches(driver: BoundDriver, state: ResourceState) -> Observation:
    """Wait until the driver says so, woken by systemd only."""
    async with asyncio.timeout(20):
        while (found := await driver.observe()).state is not state:
            await driver.changed()
    return found
