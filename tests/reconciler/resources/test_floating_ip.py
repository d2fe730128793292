"""On which interface a floating address goes when the server's own addresses are missing."""

import errno
from contextlib import nullcontext
from unittest.mock import AsyncMock

import pytest

from reconciler.ports.driver import ResourceError
from reconciler.resources import floating_ip
from tests.support.resources.memory_host import MemoryHost, Wire
from tests.support.resources.places import driver_of, permit, resource_from

IP = resource_from(
    "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: web-ip}\n"
    "spec: {group: web, type: fip, address: 10.77.2.100/24}\n"
)


async def test_a_network_that_is_being_restarted_is_waited_for(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Otherwise, each restart of the network would move the group and end its programs."""
    host = MemoryHost(Wire())
    network, own = host.network, list(host.network.held)
    network.held.clear()
    looks = []
    interface_for = network.interface_for

    async def look(address: str) -> str | None:
        looks.append(address)
        if len(looks) == 3:
            network.held += own
        return await interface_for(address)

    monkeypatch.setattr(network, "interface_for", look)
    driver = driver_of(IP, host)
    await driver.activate(permit())
    assert [held.address for held in network.held if held.owner] == ["10.77.2.100"]
    await driver.close()


async def test_a_server_without_the_network_gives_up_soon(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(floating_ip, "SUBNET_TIMEOUT_S", 0.1)
    host = MemoryHost(Wire())
    host.network.held.clear()
    with pytest.raises(ResourceError, match="no interface of n1 has a subnet"):
        await driver_of(IP, host).activate(permit())


@pytest.mark.parametrize("has_carrier", [False, True])
async def test_only_a_link_that_is_down_is_waited_for(
    monkeypatch: pytest.MonkeyPatch, has_carrier: bool
) -> None:
    host = MemoryHost(Wire())
    network, announce = host.network, host.network.announce
    network.cut, network.has_carrier = True, has_carrier

    async def fails_once(address: str, interface: str) -> None:
        try:
            await announce(address, interface)
        finally:
            network.cut = False

    monkeypatch.setattr(network, "announce", fails_once)
    driver = driver_of(IP, host)
    with pytest.raises(ResourceError) if has_carrier else nullcontext():
        await driver.activate(permit())
    assert bool(network.wire.announcements) != has_carrier
    await driver.close()


async def test_running_out_of_descriptors_fails_the_start_and_not_the_agent() -> None:
    host = MemoryHost(Wire())
    host.network.probe = AsyncMock(side_effect=OSError(errno.EMFILE, "Too many open files"))
    driver = driver_of(IP, host)
    with pytest.raises(ResourceError, match="Too many open files"):
        await driver.prepare()
    with pytest.raises(ResourceError, match="Too many open files"):
        await driver.activate(permit())
