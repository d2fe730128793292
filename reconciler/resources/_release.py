"""Unmounts a disk or a share in other mount namespaces before another server takes it over."""

import asyncio
import re
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import PurePosixPath

from reconciler.plugin import Place
from reconciler.ports.host import HostError
from reconciler.ports.raw_devices import RawDevice
from reconciler.ports.strays import Stray

_TAGS = {"-U": "uuid", "-L": "label"}
_SHARE = re.compile(r"//[^/]+/.+|[^/]+:/.*")
_NETWORK_KINDS = ("nfs", "cifs", "smb", "ceph", "glusterfs", "lustre")


async def release_disk(
    place: Place,
    disk: str,
    directories: Sequence[str],
    grace_s: float,
    limit_s: float,
    offset: int | None = None,
) -> None:
    """Unmount a disk in all mount namespaces, and report the processes terminated to do so.

    `Volumes.release` does the work. Raises `HostError`.
    """
    named = [directory for directory in directories if directory]
    _report(place, await place.host.volumes.release(disk, named, grace_s, limit_s, offset=offset))


def raw_devices(place: Place) -> tuple[RawDevice, ...]:
    """Return the raw devices that the resource has here, whatever its spec says by now."""
    return place.host.disks.raw.all().get(place.name, ())


async def withdraw(
    place: Place, devices: Iterable[RawDevice], grace_s: float, limit_s: float
) -> None:
    """Take raw devices back, and report the processes terminated to do so.

    Raises `HostError` if one is still held, but only after all have lost their paths.
    """
    raw = place.host.disks.raw
    results = await asyncio.gather(
        *(raw.withdraw(place.name, one.volume, grace_s, limit_s) for one in devices),
        return_exceptions=True,
    )
    _report(place, ", ".join(one for one in results if isinstance(one, str) and one))
    for one in results:
        if isinstance(one, BaseException):
            raise one


async def end_writers(place: Place, device: str, grace_s: float, limit_s: float) -> None:
    """End and report the programs that write to a shared disk under its own name."""
    _report(place, await place.host.disks.raw.end_writers(device, grace_s, limit_s))


async def release_share(
    place: Place, directory: str, source: str, limit_s: float, *, exclusive: bool
) -> None:
    """Remove the remaining mounts of a network file system from other mount namespaces.

    If a mount remains and the share is `exclusive`, this raises `HostError`. For any other share it
    does not, because a failed stop would reset the server. Such a share gets only a part of the
    stop timeout `limit_s`.
    """
    limit_s *= 0.7 if exclusive else 0.15
    mounts, known = place.host.remote_mounts, source if exclusive else ""
    try:
        _report(place, await mounts.remove_leftovers(directory, known, limit_s, force=exclusive))
    except HostError as error:
        if exclusive:
            raise
        place.events.emit("mount_detached", resource=place.name, reason=str(error))
    if known and (stray := await separate_mount(place, known)):
        fields = {"group": place.group, "resource": place.name, "detail": stray.detail}
        place.events.emit("stray_found", **fields)


async def separate_mount(place: Place, source: str) -> Stray | None:
    """Look for a writable mount of an exclusive share whose resource does not run here.

    An administrator may have mounted it, so such a mount is only reported. It is never unmounted
    and never blocks a failover.
    """
    where = await place.host.remote_mounts.writable_mount(source)
    return Stray(f"{source} is mounted on {where}", certain=False) if where else None


def ocf_mount(parameters: Mapping[str, object]) -> tuple[str, str]:
    """Return the mount point and the network share of an OCF `Filesystem` resource.

    The share is "" if the file system is not a network file system.
    """
    device, kind = str(parameters.get("device", "")), str(parameters.get("fstype", ""))
    is_share = _SHARE.fullmatch(device) or kind.startswith(_NETWORK_KINDS)
    return str(PurePosixPath(str(parameters.get("directory", "")))), device if is_share else ""


@asynccontextmanager
async def releasing_ocf_mount(
    place: Place, parameters: Mapping[str, object], limit_s: float, *, exclusive: bool = True
) -> AsyncIterator[None]:
    """Remove the mount from other mount namespaces when the OCF agent `Filesystem` stops.

    The agent's stop action runs inside this context. It unmounts only in its own namespace.
    """
    volumes, grace_s = place.host.volumes, limit_s * 0.05
    directory, share = ocf_mount(parameters)
    if share:
        place.host.remote_mounts.remember(directory)
    # If a file server does not answer, the agent must still get to force the unmount.
    with suppress(HostError):
        _report(place, await volumes.remove_copies(directory, grace_s, limit_s * 0.15))
    yield
    if share:
        await release_share(place, directory, share, limit_s, exclusive=exclusive)
        return
    device = device_path(str(parameters.get("device", "")))
    # Another resource may have mounted another subvolume of the same device.
    if device.startswith("/dev/") and not await volumes.mounts_of(device):
        await release_disk(place, device, (directory,), grace_s, limit_s)


def device_path(device: str) -> str:
    """Return the path of a device that is named as for mount(8), such as `-U 1234` or `LABEL=x`."""
    tagged = re.fullmatch(r"(-[UL]|(?:PART)?(?:UUID|LABEL))[= ]*\"?([^\"]+)\"?", device)
    if tagged is None:
        return device
    return f"/dev/disk/by-{_TAGS.get(tagged[1], tagged[1].lower())}/{tagged[2]}"


def _report(place: Place, ended: str) -> None:
    if ended:
        place.events.emit("disk_holders_ended", resource=place.name, processes=ended)
