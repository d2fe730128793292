"""Checks that a SCSI disk reports that it is ready."""

from typing import Annotated, ClassVar, Literal, Self

from pydantic import Field, model_validator

from reconciler.plugin import MonitorType, Site, type_field
from reconciler.ports.probes import ProbeUnavailable, Sample
from specs.declaration import monitor_field
from specs.program import Directory
from specs.resource import ResourceSpec
from specs.scalars import Name


class DiskTur(MonitorType):
    """Sends SCSI TEST UNIT READY on every path of a disk (FC, iSCSI, SAS).

    This is a weak probe: nothing is read or written, so a disk with bad media is ready. It detects
    lost paths and a storage system that is gone, and it works on servers that do not own the disk.
    Use `disk` where the disk is mounted. If a disk does not accept SCSI commands, the monitor stays
    unknown, which is neither good nor bad.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: data-paths}
    spec:
      type: disk-tur
      target: resource/data
      timing: always
      device: /dev/disk/by-id/wwn-0x6001405a3f1e22bd
      minimum: 2
      timeout: 20s
      recovery: {restarts: 0, failovers: 0}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("sdw", "hdtw")

    type: Literal["disk-tur"] = type_field("disk-tur", aliases, impact="monitor")
    resource: Name | None = monitor_field(
        "Resource whose device is checked. Set exactly one of `resource` and `device`.",
        default=None,
        example="data",
    )
    device: Directory | None = monitor_field(
        "Disk to check. For a multipath device, all paths are checked.",
        default=None,
        example="/dev/disk/by-id/wwn-0x6001405a3f1e22bd",
    )
    minimum: Annotated[int, Field(ge=1, le=64)] = monitor_field(
        "Minimum number of paths that must be ready.", default=1, example=2
    )

    @model_validator(mode="after")
    def _one_thing(self) -> Self:
        if (self.resource is None) == (self.device is None):
            raise ValueError("give either resource or device")
        return self

    def resources(self) -> tuple[tuple[str, str], ...]:
        return (("resource", self.resource),) if self.resource else ()

    def blind_to(self, resource: ResourceSpec) -> str:
        return "" if any(use.name.startswith("/dev/") for use in resource.uses()) else "device"

    async def sample(self, site: Site) -> Sample:
        found = site.resources.get(self.resource or "")
        device = self.device
        if device is None and found is not None:
            device = found.spec.device_at(site.server, site.server_groups)
        if device is None:
            raise ProbeUnavailable(f"resource {self.resource} has no device on {site.server}")
        settings = {"action": "ready", "path": device, "minimum": self.minimum}
        return await site.probes.run("disk", settings, self.timeout)
