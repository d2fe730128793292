"""Starts an instance of each resource type as an administrator would, without the cluster."""

from collections.abc import Mapping
from typing import Any

from reconciler.binding import BoundDriver
from reconciler.ports.host import HeldAddress
from reconciler.ports.probes import Sample
from reconciler.ports.processes import FoundProcess
from specs.resource import Resource
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import Answers, driver_of, permit

WITHOUT_STRAYS = {
    "config-sync": "its files are on every server on purpose",
    "hybrid-disk": "only the owner's engine offers the device",
    "job": "a command that somebody runs by hand is no tick of the schedule",
    "mirror-disk": "only the owner's engine offers the device",
    "virtual-name": "nothing of it is on a server",
}


class _RunningScript(Answers):
    async def run(self, name: str, settings: Mapping[str, Any], timeout_s: float) -> Sample:
        if settings["environment"]["CLUSTER_ACTION"] == "stop":
            self.codes["status"] = 3
        return await super().run(name, settings, timeout_s)


async def start_by_hand(resource: Resource, host: MemoryHost) -> BoundDriver:
    spec: Any = resource.spec
    name = resource.metadata.name
    match spec.type:
        case "floating-ip" | "virtual-ip":
            host.network.held.append(HeldAddress(spec.address.partition("/")[0], 32, "eth0"))
        case "ocf":
            host.agents.running.add(name)
        case "service":
            host.units.running[spec.unit] = {}
        case "shared-disk":
            host.volumes.mounts[spec.mount_point] = spec.disk
        case "nas-mount":
            host.volumes.mounts[spec.mount_point] = spec.source
            return driver_of(resource, host, exclusive=True)
        case "script":
            return driver_of(resource, host, _RunningScript(), status=spec.stop)
        case "application":
            host.processes.by_hand[spec.command] = FoundProcess(
                7, 1, spec.cwd, (spec.user or "0",), spec.env
            )
        case "cifs-share" | "print-spool":
            host.processes.by_hand[spec._command(host.daemons.directory(name))] = FoundProcess(7, 1)
        case "virtual-machine":
            await host.virtual_machines.domains.create("mail", permit())
            await host.virtual_machines.domains.resume("mail", permit())
            return driver_of(resource, host, domain="mail")
        case _:
            raise AssertionError(f"say how {spec.type} is started by hand, or why it cannot be")
    return driver_of(resource, host)
