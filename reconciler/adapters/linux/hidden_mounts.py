"""Finds a file system that is still mounted on this server, but not in the agent's namespace."""

import os
import stat
from pathlib import Path

from reconciler.disks import namespaces
from reconciler.disks.release import loop_devices
from reconciler.ports.volumes import HiddenMount


def of(disk: str) -> tuple[HiddenMount, ...]:
    """Return the mounts of a disk that the agent's own mount table does not show.

    These are its mounts in other namespaces. If there are none, they are the processes that still
    use a lazily unmounted file system. Raises `OSError`.

    Opening the disk exclusively would be a more certain test, but could make a concurrent start
    fail.
    """
    try:
        is_device = stat.S_ISBLK(Path(disk).stat().st_mode)
        nodes = [os.path.realpath(disk)] if is_device else loop_devices(disk)
        devices = {Path(node).stat().st_rdev for node in nodes}
    except FileNotFoundError:
        return ()
    copies = tuple(
        HiddenMount(pid, mount.directory, mount.writable)
        for pid, mount in (namespaces.visible_mounts() if nodes else ())
        # btrfs reports an anonymous device number.
        if mount.device in devices
        or (mount.kind == "btrfs" and os.path.realpath(mount.source) in nodes)
    )
    if copies or not any(map(_has_superblock, nodes)):
        return copies
    return tuple(HiddenMount(pid) for pid in sorted(namespaces.users(devices, set())))


def _has_superblock(node: str) -> bool:
    """Return whether the kernel has an ext4 or XFS file system open on this device.

    This quick check avoids a scan of all processes on a standby that has nothing mounted.
    """
    return any(Path("/sys/fs", kind, Path(node).name).exists() for kind in ("ext4", "xfs"))
