"""Checks that a virtual machine runs, and that its guest responds."""

import asyncio
from typing import ClassVar, Literal

from reconciler.plugin import MonitorType, Site, type_field
from reconciler.ports.domains import DomainState
from reconciler.ports.host import HostError, NoThread
from reconciler.ports.probes import ProbeUnavailable, Sample
from reconciler.ports.virtual_machines import VirtualMachines
from specs.declaration import monitor_field
from specs.resource import ResourceSpec
from specs.scalars import Name


class VirtualMachine(MonitorType):
    """Checks that a `virtual-machine` runs. With `sign` it also asks the guest for a sign of life.

    The machine keeps running when its guest hangs, so only a signal from inside the guest reveals a
    hang.

    - `guest-agent`: the QEMU guest agent inside must answer.
    - `heartbeat`: the guest must write something to its second serial line within each `timeout`,
      for example with `while sleep 1; do echo > /dev/ttyS1; done`. It needs no program. A
      `domain` of libvirt has no such line.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: mail-guest}
    spec:
      type: virtual-machine
      target: resource/mail
      resource: mail
      sign: guest-agent
      interval: 10s
      timeout: 5s
      startDelay: 1m
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("vmw",)

    type: Literal["virtual-machine"] = type_field("virtual-machine", aliases, impact="monitor")
    resource: Name = monitor_field("The virtual machine.", example="mail")
    sign: Literal["none", "guest-agent", "heartbeat"] = monitor_field(
        "How the guest must show that it is alive.", default="none", example="guest-agent"
    )

    def resources(self) -> tuple[tuple[str, str], ...]:
        return (("resource", self.resource),)

    def resource_types(self) -> tuple[str, ...]:
        return ("virtual-machine",)

    def blind_to(self, resource: ResourceSpec) -> str:
        is_domain = any(use.field == "domain" for use in resource.uses())
        return "heartbeat line" if is_domain and self.sign == "heartbeat" else ""

    async def sample(self, site: Site) -> Sample:
        found = site.resources.get(self.resource)
        if found is None or found.spec.type != "virtual-machine":
            raise ProbeUnavailable(f"resource {self.resource} is not a virtual-machine")
        machines = site.host.virtual_machines
        claim = machines.domains.claims().get(self.resource)
        if claim is None:
            status = await machines.status(self.resource)
        else:
            try:
                status = (await machines.domains.look(claim.domain)).state
            except HostError as error:  # the guest does not need the daemon
                return Sample(None, str(error))
            if status in (DomainState.BUSY, DomainState.MOVED, DomainState.UNDEFINED):
                return Sample(None, f"libvirt reports the machine as {status}")
        if status != "running":
            return Sample(False, f"the virtual machine is {status or 'not running'}")
        if self.sign == "none":
            return Sample(True, "the virtual machine is running")
        return await self._sign_of(machines, claim.domain if claim else "")

    async def _sign_of(self, machines: VirtualMachines, domain: str) -> Sample:
        try:
            async with asyncio.timeout(self.timeout):
                if self.sign == "guest-agent":
                    await (
                        machines.domains.ping(domain) if domain else machines.ping(self.resource)
                    )
                    return Sample(True, "the guest agent answers")
                await machines.heartbeat(self.resource)
        except TimeoutError:
            silent = "the guest agent" if self.sign == "guest-agent" else "the guest's heartbeat"
            return Sample(False, f"no response from {silent} within {self.timeout:g} s")
        except NoThread as error:
            return Sample(None, str(error))
        except HostError as error:
            return Sample(False, str(error))
        return Sample(True, "the guest's heartbeat is received")
