"""Opens the data and the metadata of one side of a mirror when its engine starts.

Metadata is only created where nothing exists yet, and a data file is only created together with its
metadata. Data that is missing later therefore means that its disk is missing. On a shared disk, the
metadata precedes the data, so that the disk is not mistaken for a plain file system.
"""

import errno
import os
import secrets
import stat
import time
from contextlib import closing, suppress
from pathlib import Path

from reconciler.mirror.added_range import AddedRange
from reconciler.mirror.blank_scan import BlankScan
from reconciler.mirror.blockfile import OsBlockFile
from reconciler.mirror.header import Header
from reconciler.mirror.metadata import Geometry, Metadata, MetadataDamaged, is_half_made
from reconciler.mirror.seal import sampled_offsets
from reconciler.mirror.settings import SHARED_METADATA, Settings
from reconciler.mirror.side import Disk

DEVICES = "/dev/"
"""A regular file created here would be in memory: its writes would be acknowledged, and lost."""


CLAIM_TRIES, CLAIM_BACKOFF_S = 20, 0.05
claims: list[int] = []
"""Descriptors that reserve this engine's devices until it ends."""


class DiskUnusable(ValueError):
    """The engine cannot start with this disk. The message is one sentence."""


def open_disk(settings: Settings) -> Disk:
    """Open the data and metadata of this side, or create them. Raises `DiskUnusable`."""
    needed = Geometry().file_size(settings.size)
    try:
        if settings.shared:
            file, data = OsBlockFile.split(settings.data, SHARED_METADATA)
        else:
            _refuse_missing_devices(settings)
            _refuse_foreign_file(settings.metadata)
            file = OsBlockFile.open(settings.metadata, needed)
            _refuse_lost_data(settings, file)
            _claim(settings.data)
            data = OsBlockFile.open(settings.data, settings.size)
    except OSError as error:
        raise DiskUnusable(f"{error.filename or settings.data}: {error.strerror}") from None
    if settings.shared and (needed > SHARED_METADATA or data.size < settings.size):
        raise DiskUnusable(
            f"{settings.data} has {data.size} bytes after {SHARED_METADATA} bytes of "
            f"metadata, but {settings.size} are needed"
        )
    metadata = _metadata(settings, file)
    if metadata.header.resource != settings.resource:
        raise DiskUnusable(f"{settings.metadata} belongs to mirror {metadata.header.resource}")
    if data.size < metadata.header.size:
        raise DiskUnusable(
            f"{settings.data} has {data.size} bytes, but the mirror needs {metadata.header.size}"
        )
    reserve_metadata(settings)
    added = AddedRange(settings.data, SHARED_METADATA if settings.shared else 0, settings.directory)
    disk = Disk(data, metadata, settings.boot, file, added, data.opened_as)
    disk.last_writes.extend(sampled_offsets(metadata.header))
    return disk


def reserve_metadata(settings: Settings) -> None:
    """Allocate the holes of a metadata file, so that the mirror works on a full system disk."""
    if not settings.shared and os.path.isfile(settings.metadata):
        with suppress(OSError), open(settings.metadata, "r+b") as file:  # it may be full already
            os.posix_fallocate(file.fileno(), 0, os.fstat(file.fileno()).st_size)


def room(settings: Settings) -> int:
    """Return how many bytes of data the device can hold; 0 for a file, or if unknown."""
    try:
        found = os.stat(settings.data)
        if not stat.S_ISBLK(found.st_mode):
            return 0
        number = f"{os.major(found.st_rdev)}:{os.minor(found.st_rdev)}"
        sectors = int(Path(f"/sys/dev/block/{number}/size").read_text())
    except (OSError, ValueError):
        return 0
    return max(0, sectors * 512 - (SHARED_METADATA if settings.shared else 0))


def _claim(path: str) -> None:
    """Open a device exclusively until this engine exits.

    Otherwise a mounted file system, swap or LVM could write to the device and bypass the mirror. A
    previous engine that is exiting may still hold the device, so a failed open is retried briefly.
    """
    for _ in range(CLAIM_TRIES):
        try:
            if stat.S_ISBLK(os.stat(path).st_mode):
                claims.append(os.open(path, os.O_RDONLY | os.O_EXCL | os.O_CLOEXEC))
            return
        except FileNotFoundError:
            return  # a regular file, which is created next
        except OSError as error:
            if error.errno != errno.EBUSY:
                raise
        time.sleep(CLAIM_BACKOFF_S)
    raise DiskUnusable(f"{path} is in use by another program on this server")


def is_made(path: str) -> bool:
    """Return whether a missing file may be created at this path."""
    return not os.path.normpath(path).startswith(DEVICES)


def _refuse_missing_devices(settings: Settings) -> None:
    for path in (settings.data, settings.metadata):
        if not is_made(path) and not os.path.exists(path):
            raise DiskUnusable(f"{path} does not exist")


def _refuse_foreign_file(path: str) -> None:
    """Raise an error if the file at `path` holds other data, before it is enlarged for metadata."""
    with closing(OsBlockFile.open(path, 0)) as file:
        try:
            Metadata.open(file)
        except MetadataDamaged as error:
            if not file.is_blank() and not is_half_made(file):
                raise DiskUnusable(f"{path}: {error}") from None


def _refuse_lost_data(settings: Settings, file: OsBlockFile) -> None:
    """Raise if the data of an existing mirror is missing or too short.

    New, empty data would be served as if it were the data that the metadata describes.
    """
    try:
        built = Metadata.open(file).header.size
    except MetadataDamaged:
        return  # a new mirror, or damaged metadata, which `_metadata` refuses
    try:
        found = os.stat(settings.data)
    except FileNotFoundError:
        raise DiskUnusable(
            f"{settings.data} is missing, but its mirror has metadata: restore the disk, or "
            f"remove {settings.metadata} to copy everything from the other side"
        ) from None
    if not stat.S_ISBLK(found.st_mode) and found.st_size < built:
        raise DiskUnusable(
            f"{settings.data} has {found.st_size} bytes, but the mirror needs {built}"
        )


def _has_traces(file: OsBlockFile) -> bool:
    """Return whether the area for the metadata holds any data. The bitmap may grow to fill it."""
    scan = BlankScan(file.size)
    scan.advance(file, file.size)
    return not scan.is_blank


def _metadata(settings: Settings, file: OsBlockFile) -> Metadata:
    try:
        return Metadata.open(file)
    except MetadataDamaged as error:
        is_blank = file.is_blank() and not (settings.shared and _has_traces(file))
        if not is_blank and not is_half_made(file):
            raise DiskUnusable(f"{settings.metadata}: {error}") from None
        header = Header(settings.resource, settings.size, secrets.token_hex(8))
        return Metadata.format(file, header)
