"""A disk that is replicated between two servers.

In synchronous mode each write is on both servers before it is acknowledged, so the other server can
take over with all acknowledged writes.
"""

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated, ClassVar, Literal

from pydantic import AfterValidator, model_validator

from reconciler.decide.records.readiness import LackCode
from reconciler.drbd import PROGRAMS
from reconciler.plugin import Place, type_field
from reconciler.ports.driver import Observation, Permit, ResourceError
from reconciler.ports.host import HostError
from reconciler.ports.inventory import Need, StartCheck
from reconciler.ports.mirrors import STATE_DIRECTORY, MirrorPlan
from reconciler.ports.strays import Stray
from reconciler.resources._disk_fields import AbsolutePath, MirroredDisk
from reconciler.resources._growing import Following
from reconciler.resources._mirrored import OWN_ENGINE, Side, plan_of, serving_side
from specs.declaration import resource_field
from specs.resource import Mirror, Use
from specs.scalars import Name

POLL_INTERVAL_S = 2.0
RETRY_S = 60.0
LOOK_EVERY_S, ANEW_S = POLL_INTERVAL_S, RETRY_S  # released names
"""Seconds to wait before a mirror side is started again after its disk has failed."""

_DRBD = (
    Need(LackCode.KERNEL_MODULE, "drbd"),
    *(Need(LackCode.PROGRAM, name, compared=True) for name in PROGRAMS),
)
_KERNEL_NAME = re.compile(r"^/dev/(sd|vd|xvd|hd|nvme|loop|dm-|md\d)")


def _stable_device(text: str) -> str:
    if _KERNEL_NAME.match(text):
        raise ValueError(
            f"{text} may name another disk after a restart: use /dev/disk/by-id/... or a logical "
            "volume"
        )
    return text


class MirrorDisk(MirroredDisk):
    """A file system on a disk that is mirrored to the group's other server.

    Each of the two servers has a file or device of exactly `size` bytes. The server that runs the
    group is the primary and mounts the disk. The other server is the secondary and cannot access
    the disk.

    With `mode: sync` a write is acknowledged when both sides have it, and a flush when both sides
    have flushed. With `mode: async` only the local disk must acknowledge it. The secondary applies
    the writes in order, and may lack the last ones when it has to take over.

    When the secondary is lost, no write is acknowledged until the cluster's store records that only
    the primary is current. A side that is not current is never mounted. When the secondary comes
    back, only the changed blocks are copied, while the disk is in use. After a split brain (which
    only an operator's override can cause) an operator must discard one side.

    If one disk already holds a file system, it is copied to the other, blank disk. If both hold
    data, an operator must discard one side.

    The file system is created only if `formatConsent` is given, once, and only on a blank disk.
    With `volumes` the disk is divided into several file systems. After a failover they are
    consistent with each other, in either mode. With `fileSystem: none` the primary offers a block
    device instead, for LVM, an iSCSI target or a virtual machine.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Resource
    metadata: {name: data}
    spec:
      group: web
      type: mirror-disk
      file: /var/lib/clusterctl/data.img
      size: 256MiB
      mountPoint: /srv/data
      formatConsent: first-build
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("md",)
    follows: ClassVar[bool] = True

    type: Literal["mirror-disk"] = type_field("mirror-disk", aliases, impact="resource")
    file: AbsolutePath | None = resource_field(
        "File that holds the data, at the same path on both servers. It is created if it is "
        "missing.",
        default=None,
        example="/var/lib/clusterctl/data.img",
        default_text="`device` is given",
    )
    device: Annotated[AbsolutePath, AfterValidator(_stable_device)] | None = resource_field(
        "Block device that holds the data, given by a persistent name.",
        default=None,
        example="/dev/vg0/data",
        default_text="`file` is given",
    )
    devices: dict[Name, Annotated[AbsolutePath, AfterValidator(_stable_device)]] | None = (
        resource_field(
            "Block device for each of the two servers, if the names differ.",
            default=None,
            example={"n1": "/dev/disk/by-id/wwn-0x50a1", "n2": "/dev/disk/by-id/wwn-0x50b7"},
            default_text="both servers use the same `file` or `device`",
        )
    )
    metadata_file: AbsolutePath | None = resource_field(
        "File or device for the mirror's metadata (a few MiB), preferably on a different disk "
        "from the data.",
        default=None,
        example="/var/lib/clusterctl/data.mirror",
        default_text=f"a file named after the resource in {STATE_DIRECTORY}",
    )
    engine: Literal["own", "drbd"] = resource_field(
        "Replication engine: the one built into clusterctl, or DRBD (8.4 or 9), whose kernel "
        "module and tools must be installed on both servers.",
        default="own",
    )

    @model_validator(mode="after")
    def _one_place(self) -> "MirrorDisk":
        if [self.file, self.device, self.devices].count(None) != 2:
            raise ValueError("give either file, device or devices")
        if self.engine == "drbd" and (self.encryption, self.compression) != ("none", "none"):
            raise ValueError("engine drbd neither encrypts nor compresses: leave both at none")
        if self.engine == "drbd" and self.volumes:
            raise ValueError("engine drbd has no volumes: give mountPoint, or use engine: own")
        return self

    @property
    def refuses_old_writer(self) -> bool:
        return self.mode == "sync"

    def uses(self) -> tuple[Use, ...]:
        points = self.mount_uses()
        if self.devices:
            own = self.devices.items()
            return (*(Use("devices", disk, below=(s,), server=s) for s, disk in own), *points)
        return (Use("device" if self.device else "file", self._disk_on("")), *points)

    def device_at(self, server: str, server_groups: Sequence[str]) -> str | None:  # noqa: ARG002
        return self.device or (self.devices or {}).get(server)

    def _disk_on(self, server: str) -> str:
        """Return the disk of a server. Raises `ResourceError` if `devices` has none for it."""
        disk = self.file or self.device or (self.devices or {}).get(server)
        if disk is None:
            raise ResourceError(f"there is no device for {server}", retry=False)
        return disk

    def mirror(self) -> Mirror:
        base = self.metadata_file or f"{STATE_DIRECTORY}/resource.mirror"
        return (
            super()
            .mirror()
            ._replace(
                two_servers=True,
                device=self.device or "",
                file=self.file or "",
                metadata=base,
                engine=self.engine,
                devices=tuple((self.devices or {}).items()),
            )
        )

    def side_of(self, server: str, server_groups: Sequence[str]) -> str | None:  # noqa: ARG002
        return server

    # -- on every server of the group --------------------------------------------------------------

    async def follow(self, place: Place) -> None:
        told, failed_at, following = "", None, Following(place)
        while True:
            try:
                plan = self._plan(place)
                await place.host.mirrors.ensure(plan)
                if reason := await self._failure(place):
                    now = place.clock.now()
                    failed_at = now if failed_at is None else failed_at
                    if now - failed_at >= RETRY_S:
                        # If the disk works again, the writes that it never acknowledged are copied
                        # to it.
                        failed_at = None
                        await place.host.mirrors.quit(place.name)
                    raise HostError(reason)
                failed_at = None
                if plan.engine == "own":
                    await following.look(plan.name, plan.size)
                told = ""
            except (HostError, ResourceError) as error:
                if str(error) != told:
                    told = str(error)
                    place.events.emit("mirror_not_following", resource=place.name, reason=told)
            await place.clock.sleep(POLL_INTERVAL_S)

    async def _failure(self, place: Place) -> str:
        """Return why the secondary's disk failed, or "".

        After such a failure the mirror engine refuses all requests.
        """
        view = await place.host.mirrors.view(place.name)
        return view.over if view is not None and not view.serves else ""

    async def unfollow(self, place: Place) -> None:
        await place.host.mirrors.quit(place.name)

    def _plan(self, place: Place) -> MirrorPlan:
        servers = place.servers()
        others = [name for name in servers if name != place.server]
        if len(others) != 1 or place.server not in servers:
            raise ResourceError(
                f"a mirror needs a group of exactly two servers, this one has {len(servers)}",
                retry=False,
            )
        base = self.metadata_file or f"{STATE_DIRECTORY}/{place.name}.mirror"
        disk = self._disk_on(place.server)
        side = Side(place.server, others[0], disk, base, tuple(others))
        history = f"{base}.history" if self.mode == "async" else ""
        plan = plan_of(self, place, place.name, self.disk_size, side, history=history)
        return replace(plan, engine=self.engine)

    # -- on the owner ----------------------------------------------------------------------------

    async def observe(self, place: Place) -> Observation:
        return await serving_side(self, self._plan).observe(place)

    async def find_stray(self, place: Place) -> Stray | None:
        """Report a DRBD device that somebody promoted to primary by hand on this server.

        The device is not demoted, because it may hold the newest data.
        """
        view = await place.host.mirrors.view(place.name) if self.engine == "drbd" else None
        if view is None or not view.serves:
            return None
        return Stray("DRBD was made primary by hand", certain=False, likely=True, named=True)

    async def stray_check_is_costly(self, place: Place) -> bool:  # noqa: ARG002 - by its engine
        return self.engine == "drbd"

    async def prepare(self, place: Place) -> None:
        await place.host.mirrors.ensure(self._plan(place))

    async def readiness(self, place: Place) -> StartCheck:
        disk = self._disk_on(place.server)
        device = () if self.file else (Need(LackCode.DEVICE, disk),)  # a missing file is made
        engine = _DRBD if self.engine == "drbd" else OWN_ENGINE
        systems = serving_side(self, self._plan).systems
        return await place.look_for(*device, *engine, *systems.needs())

    async def activate(self, place: Place, permit: Permit) -> None:
        async def engine_runs() -> None:
            await place.host.mirrors.ensure(self._plan(place))

        await serving_side(self, self._plan).activate(place, permit, engine_runs)

    async def deactivate(self, place: Place, epoch: int) -> None:
        await serving_side(self, self._plan).deactivate(place, epoch)

    async def changed(self, place: Place) -> None:
        await place.host.mirrors.changed(place.name)

    async def keep(self, place: Place, permit: Permit) -> None:
        await serving_side(self, self._plan).keep(place, permit)
