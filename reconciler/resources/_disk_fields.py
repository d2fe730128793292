"""The common fields of disks with a file system, in base classes for their types."""

import re
from pathlib import PurePosixPath
from typing import Annotated, Literal, Self

from pydantic import AfterValidator, Field, model_validator

from reconciler.plugin import ResourceType
from reconciler.ports.volumes import FileSystem
from reconciler.resources._file_systems import DiskVolume
from specs.declaration import live_field, resource_field
from specs.document import Model
from specs.resource import Mirror, Use
from specs.scalars import ByteSize, Duration, Name, Port
from specs.volume_layout import Extent, layout, needed

_STABLE = re.compile(r"^/dev/(disk/by-[a-z]+/.|mapper/.|[^/]+/.)")
_CHANGING = re.compile(r"^/dev/(mapper/mpath[a-z]+$|(disk/by-(path|diskseq)|block|char|shm|pts)/)")
_OPTIONS = re.compile(r"^[^\s\0]*$")
_NO_FILES = {"dev", "proc", "sys"}
_SYSTEM_FOLDERS = {"bin", "boot", "etc", "lib", "lib64", "root", "run", "sbin", "usr", "var"}
_SYSTEM = {"/etc/clusterctl", "/run/clusterctl", "/var/lib/clusterctl"}
"""Directories that a mount would hide from all programs, including the agent's own files."""

SECTOR = 4096
PEER_TIMEOUT_S = 2.0


def _path(text: str) -> str:
    if not PurePosixPath(text).is_absolute() or "\0" in text or ".." in PurePosixPath(text).parts:
        raise ValueError(f"{text!r} is not an absolute path")
    return "/" + str(PurePosixPath(text)).lstrip("/")


def _mount_point(text: str) -> str:
    parts = PurePosixPath(text).parts[1:]
    whole = text in _SYSTEM or (len(parts) == 1 and parts[0] in _SYSTEM_FOLDERS)
    if not parts or whole or parts[0] in _NO_FILES:
        raise ValueError(f"{text} is the system's own: choose another directory")
    return text


def _options(text: str) -> str:
    if not _OPTIONS.match(text):
        raise ValueError("write mount options with commas and without spaces")
    return text


def _whole_sectors(size: int) -> int:
    if size % SECTOR:
        raise ValueError(f"the size must be a multiple of {SECTOR} bytes")
    return size


AbsolutePath = Annotated[str, AfterValidator(_path)]
MountPoint = Annotated[AbsolutePath, AfterValidator(_mount_point)]
DiskSize = Annotated[ByteSize, Field(ge=16 << 20), AfterValidator(_whole_sectors)]
MountOptions = Annotated[str, AfterValidator(_options)]
FileSystemKind = Literal["ext4", "xfs", "btrfs"]


def is_stable(device: str) -> bool:
    """Return whether the name means the same disk after a restart, and on every server."""
    return bool(_STABLE.match(device)) and not _CHANGING.match(device)


class MountedDisk(ResourceType):
    """The mount of a disk with a file system."""

    mount_options: MountOptions = resource_field(
        "Options of the mount.", default="", example="noatime"
    )
    unmount_grace: Annotated[Duration, Field(ge=0, le=600)] = live_field(
        "Time for programs that still use the disk to end before they are killed.", default=5.0
    )

    @property
    def is_disk(self) -> bool:
        return True


class Volume(Model):
    """One part of a mirrored disk, with its own file system."""

    name: Name = resource_field("Name of the volume, unique on its disk; it stays.", example="wal")
    size: DiskSize = live_field(
        "Bytes of the volume. Only the last one can grow, and none can shrink.", example="2GiB"
    )
    mount_point: MountPoint = resource_field(
        "Directory that the volume is mounted on; it may lie on another volume.",
        example="/srv/db/wal",
    )
    file_system: FileSystemKind | None = resource_field(
        "Kind of its file system.", default=None, example="xfs", default_text="that of the disk"
    )
    mount_options: MountOptions | None = resource_field(
        "Options of its mount.", default=None, example="noatime", default_text="those of the disk"
    )
    check: Literal["never", "always"] | None = live_field(
        "Whether it is checked before each mount.",
        default=None,
        example="always",
        default_text="as the disk",
    )


class MirroredDisk(MountedDisk):
    """The file systems of a mirrored disk, and its mirror."""

    size: DiskSize | None = live_field(
        "Bytes of the disk, equal on both sides. A larger one is grown to while it is used, with "
        "its file system; it never shrinks.",
        default=None,
        example="256MiB",
        default_text="what the volumes need",
    )
    mount_point: MountPoint | None = resource_field(
        "Directory that the file system is mounted on.",
        default=None,
        example="/srv/data",
        default_text="`volumes` are given",
    )
    volumes: Annotated[tuple[Volume, ...], Field(max_length=64)] = resource_field(
        "Instead of one file system on the whole disk: volumes that lie on it one behind the "
        "other, each from a whole MiB on, and are mirrored in one order. After a failover they "
        "are of the same moment, also with `mode: async`. They keep their order; new ones come "
        "last.",
        default=(),
        example=[
            {"name": "data", "size": "10GiB", "mountPoint": "/srv/db/data"},
            {"name": "wal", "size": "2GiB", "mountPoint": "/srv/db/wal"},
        ],
        default_text="one file system, mounted on `mountPoint`",
    )
    file_system: FileSystemKind = resource_field("Kind of the file system.", default="ext4")
    format_consent: Annotated[str, Field(min_length=1, max_length=100)] | None = live_field(
        "Any word: file systems may be made where the disk is blank, also when it is given after "
        "a start has failed. A word is good for one start; a volume that is added later takes "
        "another one.",
        default=None,
        example="first-build",
        default_text="never",
    )
    check: Literal["never", "always"] = live_field(
        "Whether the file system is checked before each mount.", default="always"
    )
    mode: Literal["sync", "async"] = resource_field(
        "Whether a write waits for the other side.", default="sync"
    )
    port: Port = resource_field(
        "TCP port of the mirror on its servers; each mirror needs its own.", default=7788
    )
    networks: tuple[Name, ...] = resource_field(
        "Networks that carry the mirror, best first.",
        default=(),
        example=["private"],
        default_text="those of its servers, by name",
    )
    peer_timeout: Annotated[Duration, Field(ge=0.2, le=60)] = resource_field(
        "A side that is silent for longer is left behind; writes wait as long, once. The "
        "default grows by `stallTolerance`.",
        default=PEER_TIMEOUT_S,
    )
    copy_limit: ByteSize = resource_field(
        "Bytes a second that the background copy may use; 0 is no limit.",
        default=0,
        example="50MiB",
    )
    queue_limit: Annotated[ByteSize, Field(ge=1 << 20)] = resource_field(
        "Bytes by which an asynchronous mirror may be behind before it falls back to copying "
        "differences.",
        default=256 << 20,
    )
    encryption: Literal["none", "tls"] = resource_field(
        "Whether the connection is encrypted, with the cluster's certificates.", default="none"
    )
    compression: Literal["none", "zlib"] = resource_field(
        "Whether copied blocks, and all writes of an asynchronous mirror, are compressed: for "
        "networks slower than some 50 MiB a second.",
        default="none",
    )

    @model_validator(mode="after")
    def _one_list(self) -> Self:
        if bool(self.volumes) == (self.mount_point is not None):
            raise ValueError("give either mountPoint, for the whole disk, or volumes")
        if self.size is None and not self.volumes:
            raise ValueError("give the size of the disk")
        return self

    @property
    def lacks_consent(self) -> bool:
        return self.format_consent is None

    @property
    def disk_size(self) -> int:
        """The size of the whole disk in bytes, as given or as the volumes need it."""
        return self.size if self.size is not None else needed(self._extents())

    def _extents(self) -> tuple[Extent, ...]:
        if self.volumes:
            return layout((volume.name, volume.size) for volume in self.volumes)
        return layout([("", self.size or 0)])

    def disk_volumes(self) -> tuple[DiskVolume, ...]:
        """Return the volumes and where they are mounted.

        An undivided disk has one without a name.
        """
        if not self.volumes:
            system = self._system(self.file_system, self.mount_options, self.check)
            return (DiskVolume(self._extents()[0], self.mount_point or "", system),)
        return tuple(
            DiskVolume(extent, volume.mount_point, self._system_of(volume))
            for extent, volume in zip(self._extents(), self.volumes, strict=True)
        )

    def _system_of(self, volume: Volume) -> FileSystem:
        options = self.mount_options if volume.mount_options is None else volume.mount_options
        return self._system(
            volume.file_system or self.file_system, options, volume.check or self.check
        )

    def _system(self, kind: str, options: str, check: Literal["never", "always"]) -> FileSystem:
        limit = self.start_timeout
        return FileSystem(kind, options, check, check_timeout_s=limit, mount_timeout_s=limit)

    def mount_uses(self) -> tuple[Use, ...]:
        """Return the directories, for `uses`."""
        if self.mount_point is not None:
            return (Use("mountPoint", self.mount_point),)
        return tuple(
            Use("volumes", volume.mount_point, below=(number, "mountPoint"))
            for number, volume in enumerate(self.volumes)
        )

    def mirror(self) -> Mirror:
        return Mirror(
            self.port,
            self.networks,
            self.mode == "async",
            self.queue_limit,
            size=self.disk_size,
            volumes=self._extents(),
        )
