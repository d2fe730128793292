"""Checks that a disk can be written and read in time."""

from typing import Annotated, ClassVar, Literal, Self

from pydantic import AfterValidator, Field, model_validator

from reconciler.plugin import MonitorType, Site, type_field
from reconciler.ports.probes import ProbeUnavailable, Sample
from specs.declaration import monitor_field
from specs.program import Directory
from specs.resource import ResourceSpec
from specs.scalars import ByteSize, Name

BLOCK = 4096


def _whole_blocks(size: int) -> int:
    if size % BLOCK:
        raise ValueError(f"the size must be a multiple of {BLOCK} bytes")
    return size


class Disk(MonitorType):
    """Writes a file and reads it back, bypassing caches, or reads a random part of a device.

    With `resource` the file is on the mounted disk of that resource. If the disk is not mounted,
    the probe fails. A disk or volume without a file system is only read.

    A separate process does the I/O. A disk that does not answer within `timeout`
    is a fault, although that process cannot be killed, and no second one is started until it exits.
    A server whose system disk hangs cannot stop gracefully, so set `finalAction` to `crash` or
    `power-off` for that disk.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: data-disk}
    spec:
      type: disk
      target: group/web
      resource: data
      interval: 30s
      timeout: 20s
      recovery: {restarts: 0, failovers: 1}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("diskw",)

    type: Literal["disk"] = type_field("disk", aliases, impact="monitor")
    resource: Name | None = monitor_field(
        "Resource on whose mounted disk a file is written and read. Set exactly one of "
        "`resource`, `file` and `device`.",
        default=None,
        example="data",
    )
    volume: Name | None = monitor_field(
        "Volume to check, if the resource has several.",
        default=None,
        example="wal",
        default_text="the resource's first volume",
    )
    file: Directory | None = monitor_field(
        "File that is written and read. A file that holds other data is never overwritten.",
        default=None,
        example="/var/lib/clusterctl-probe",
    )
    device: Directory | None = monitor_field(
        "Block device that is read.", default=None, example="/dev/disk/by-id/wwn-0x6001405a3f1e22bd"
    )
    size: Annotated[ByteSize, Field(ge=BLOCK, le=64 << 20), AfterValidator(_whole_blocks)] = (
        monitor_field("Number of bytes that each probe writes and reads.", default=2 << 20)
    )
    when_full: Literal["fault", "ignore"] = monitor_field(
        "Whether a full disk is a fault.", default="fault"
    )

    @model_validator(mode="after")
    def _one_thing(self) -> Self:
        if sum(one is not None for one in (self.resource, self.file, self.device)) != 1:
            raise ValueError("give one of resource, file and device")
        if self.volume is not None and self.resource is None:
            raise ValueError("volume can only be set together with resource")
        return self

    def resources(self) -> tuple[tuple[str, str], ...]:
        return (("resource", self.resource),) if self.resource else ()

    def volumes(self) -> tuple[tuple[str, str, str], ...]:
        named = self.resource is not None and self.volume is not None
        return (("volume", self.resource or "", self.volume or ""),) if named else ()

    def blind_to(self, resource: ResourceSpec) -> str:
        is_mounted = any(use.is_mount_point for use in resource.uses())
        return "" if is_mounted or resource.raw_volumes() else "mounted disk"

    async def sample(self, site: Site) -> Sample:
        if device := self.device or self._raw_device(site):
            settings: dict[str, object] = {"action": "read", "path": device}
        elif self.file is not None:
            settings = {"action": "write", "path": self.file}
        else:
            mount = self._mount_point(site)
            path = f"{mount}/.clusterctl-{site.name}"
            settings = {"action": "write", "path": path, "mount": mount}
        more = {"bytes": self.size, "full_is_fault": self.when_full == "fault"}
        return await site.probes.run("disk", {**settings, **more}, self.timeout)

    def _raw_device(self, site: Site) -> str:
        """Return the path of the volume to check if it has no file system; else ""."""
        if (found := site.resources.get(self.resource or "")) is None:
            return ""
        mirror = found.spec.mirror()
        volume = self.volume or (mirror.volumes[0].name if mirror and mirror.volumes else "")
        if volume not in found.spec.raw_volumes():
            return ""
        return site.host.disks.raw.path(found.metadata.name, volume)

    def _mount_point(self, site: Site) -> str:
        found = site.resources.get(self.resource or "")
        mirror = found.spec.mirror() if found else None
        uses = found.spec.uses() if found else ()
        points = [use.name for use in uses if use.is_mount_point]
        if not points:
            raise ProbeUnavailable(f"resource {self.resource} mounts nothing")
        if self.volume is None:
            return points[0]
        raw = found.spec.raw_volumes() if found else ()
        names = [one.name for one in mirror.volumes if one.name not in raw] if mirror else []
        if self.volume not in names:
            raise ProbeUnavailable(f"resource {self.resource} has no volume {self.volume}")
        return points[names.index(self.volume)]
