"""An error of the system during a look at a resource does not end the agent."""

import errno

import pytest

from reconciler.ports.driver import ResourceError, ResourceState
from tests.reconciler.resources.readiness_setup import APPLICATION, HEAD
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of, resource_from


async def test_without_descriptors_the_state_is_unknown(monkeypatch: pytest.MonkeyPatch) -> None:
    async def used_up(_: str) -> None:
        raise OSError(errno.EMFILE, "Too many open files")

    host = MemoryHost()
    monkeypatch.setattr(host.runners, "observe", used_up)
    seen = await driver_of(resource_from(HEAD + APPLICATION), host).observe()
    assert seen.state is ResourceState.UNKNOWN
    assert "Too many open files" in seen.reason


async def test_a_wait_that_the_system_refuses_is_an_error_of_the_resource(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def used_up(*_: object) -> None:
        raise OSError(errno.EMFILE, "Too many open files")

    host = MemoryHost()
    monkeypatch.setattr(host.runners, "changed", used_up)
    driver = driver_of(resource_from(HEAD + APPLICATION), host)
    await driver.observe()  # without a look before, it would not wait
    with pytest.raises(ResourceError, match="Too many open files"):
        await driver.changed()
