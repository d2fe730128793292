"""Frees a disk from other mount namespaces before another server gets it."""

import re
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import PurePosixPath

from reconciler.plugin import Place
from reconciler.ports.host import HostError

_TAGS = {"-U": "uuid", "-L": "label"}


async def release_disk(
    place: Place,
    disk: str,
    directories: Sequence[str],
    grace_s: float,
    limit_s: float,
    offset: int | None = None,
) -> None:
    """Call `Volumes.release`, and report the processes that it ended. Raises `HostError`."""
    named = [directory for directory in directories if directory]
    _report(place, await place.host.volumes.release(disk, named, grace_s, limit_s, offset=offset))


@asynccontextmanager
async def releasing_ocf_mount(
    place: Place, parameters: Mapping[str, object], limit_s: float
) -> AsyncIterator[None]:
    """Wrap the stop of the OCF agent `Filesystem`, which unmounts only in its own namespace."""
    volumes, grace_s = place.host.volumes, limit_s * 0.05
    directory = str(PurePosixPath(str(parameters.get("directory", ""))))
    # If a file server does not answer, the agent must still get to force the unmount.
    with suppress(HostError):
        _report(place, await volumes.remove_copies(directory, grace_s, limit_s * 0.15))
    yield
    device = _device_path(str(parameters.get("device", "")))
    # Another resource may have mounted another subvolume of the same device.
    if device.startswith("/dev/") and not await volumes.mounts_of(device):
        await release_disk(place, device, (directory,), grace_s, limit_s)


def _device_path(device: str) -> str:
    """Return the path of a device that is named as for mount(8), such as `-U 1234` or `LABEL=x`."""
    tagged = re.fullmatch(r"(-[UL]|(?:PART)?(?:UUID|LABEL))[= ]*\"?([^\"]+)\"?", device)
    if tagged is None:
        return device
    return f"/dev/disk/by-{_TAGS.get(tagged[1], tagged[1].lower())}/{tagged[2]}"


def _report(place: Place, ended: str) -> None:
    if ended:
        place.events.emit("disk_holders_ended", resource=place.name, processes=ended)
