"""The monitor of virtual machines: what it makes of their state and of their guest."""

from unittest.mock import patch

import pytest

from reconciler.adapters.linux.domains import LinuxDomains
from reconciler.monitors.virtual_machine import VirtualMachine
from reconciler.plugin import Site
from reconciler.ports.domains import DomainClaim, DomainState
from reconciler.ports.probes import ProbeUnavailable
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import Answers, driver_of, permit
from tests.support.resources.virtual_machine_setup import machine


def monitor(sign: str = "none", resource: str = "mail", timeout: str = "60s") -> VirtualMachine:
    fields = {"type": "vmw", "target": "resource/mail", "timeout": timeout}
    return VirtualMachine.model_validate({**fields, "resource": resource, "sign": sign})


async def site() -> tuple[Site, MemoryHost]:
    """Return a server on which the machine runs."""
    host, resource = MemoryHost(), machine()
    await driver_of(resource, host).activate(permit())
    return Site("guest", "n1", host, Answers(), {"mail": resource}), host


@pytest.mark.parametrize("sign", ["none", "guest-agent", "heartbeat"])
async def test_a_machine_with_a_live_guest_is_healthy(sign: str) -> None:
    where, _ = await site()
    assert (await monitor(sign).sample(where)).healthy


async def test_only_a_sign_of_life_shows_that_a_guest_hangs() -> None:
    where, host = await site()
    host.virtual_machines.alive = False
    assert (await monitor("none").sample(where)).healthy
    for sign, what in (("guest-agent", "the guest agent"), ("heartbeat", "the guest's heartbeat")):
        found = await monitor(sign, timeout="100ms").sample(where)
        assert (found.healthy, found.reason) == (False, f"no response from {what} within 0.1 s")


async def test_a_paused_or_ended_machine_is_not_healthy() -> None:
    where, host = await site()
    host.virtual_machines.set("mail", "paused")
    assert (await monitor().sample(where)).reason == "the virtual machine is paused"
    host.wipe()
    assert (await monitor().sample(where)).reason == "the virtual machine is not running"


async def test_another_resource_says_nothing() -> None:
    where, _ = await site()
    with pytest.raises(ProbeUnavailable, match="web is not a virtual-machine"):
        await monitor(resource="web").sample(where)


@pytest.mark.parametrize("call", ["look", "ping"])
async def test_a_thread_that_cannot_start_says_nothing_of_the_guest(tmp_path, call: str) -> None:
    where, host = await site()
    domains = host.virtual_machines.domains
    domains.claim("mail", DomainClaim("mail", 1, started=True))
    domains.set(DomainState.RUNNING)
    setattr(domains, call, getattr(LinuxDomains(tmp_path), call))
    with patch("threading.Thread.start", side_effect=RuntimeError("no thread")):
        found = await monitor("guest-agent").sample(where)
    assert (found.healthy, found.reason) == (None, "no thread")
