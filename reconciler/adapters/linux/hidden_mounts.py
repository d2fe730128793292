"""Finds a file system that is still mounted on this server, but not in the agent's namespace."""

import os
import stat
from pathlib import Path

from reconciler.disks import namespaces
from reconciler.disks.release import loop_devices
from reconciler.ports.volumes import HiddenMount


def of(disk: str) -> tuple[HiddenMount, ...]:
    """Return the copies in other namespaces, or else the users of a lazily detached mount.

    An exclusive open would be a proof, but it could make a concurrent start fail. Raises `OSError`.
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
    """Check for a live superblock first, to avoid scanning all processes on a clean standby."""
    return any(Path("/sys/fs", kind, Path(node).name).exists() for kind in ("ext4", "xfs"))
