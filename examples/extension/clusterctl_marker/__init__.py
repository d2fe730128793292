"""A resource type and a monitor type for clusterctl."""

from pathlib import Path
from typing import ClassVar, Literal

from reconciler.plugin import (
    MonitorContext,
    MonitorType,
    Observation,
    Permit,
    ResourceClaim,
    ResourceContext,
    ResourceState,
    ResourceType,
    Sample,
    StartLevel,
    monitor_field,
    resource_field,
    type_field,
)


class MarkerFile(ResourceType):
    """The file /run/clusterctl/NAME.marker, which exists on the server that runs the group.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Resource
    metadata: {name: primary}
    spec: {group: shop, type: marker-file, text: the shop runs here}
    ```
    """

    level: ClassVar[StartLevel] = StartLevel.CONFIG

    type: Literal["marker-file"] = type_field("marker-file", impact="resource")
    text: str = resource_field("Content of the file.", default="", example="the shop runs here")

    async def observe(self, place: ResourceContext) -> Observation:
        claim, exists = place.host.claims.all().get(place.name), _path(place).exists()
        if claim is None and not exists:
            return Observation(ResourceState.INACTIVE)
        if claim is None or not exists:
            return Observation(ResourceState.PARTIAL, "the file or its claim is missing")
        return Observation(ResourceState.ACTIVE, epoch=claim.epoch)

    async def activate(self, place: ResourceContext, permit: Permit) -> None:
        # The claim comes first, so that a restarted agent finds a start that was interrupted.
        place.host.claims.put(place.name, ResourceClaim(permit.epoch, started=True))
        permit.check()
        _path(place).write_text(self.text)

    async def deactivate(self, place: ResourceContext, epoch: int) -> None:
        claim = place.host.claims.all().get(place.name)
        if claim is None or claim.epoch <= epoch:
            _path(place).unlink(missing_ok=True)
            await place.host.claims.drop(place.name)

    async def changed(self, place: ResourceContext) -> None:
        await place.clock.sleep(1.0)  # No notification tells of a deleted file, so poll.


class FileHandles(MonitorType):
    """Fails when the kernel has allocated too many file handles.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: handles}
    spec: {type: file-handles, target: group/shop, limit: 1000000}
    ```
    """

    type: Literal["file-handles"] = type_field("file-handles", impact="monitor")
    limit: int = monitor_field("Highest healthy number of file handles.", ge=1, example=1000000)

    async def sample(self, site: MonitorContext) -> Sample:  # noqa: ARG002
        used = _allocated_handles()
        return Sample(used <= self.limit, f"{used} file handles are allocated")


# /run and /proc are in memory, so these calls cannot block the agent's event loop.
def _path(place: ResourceContext) -> Path:
    return place.run_directory / f"{place.name}.marker"


def _allocated_handles() -> int:
    return int(Path("/proc/sys/fs/file-nr").read_text().split()[0])
