"""Records what a server reports about its disks, for the checks of `clusterctl apply`.

A part of `ServerFacts`.

Sizes are in bytes. The data are up to five minutes old, so a device that is missing here may exist.
"""

from pydantic import BaseModel, ConfigDict

PARTITIONED = "divided into partitions"
_LAYERS = ("LVM2_member", "linux_raid_member", "crypto_LUKS", "zfs_member")


class _Fact(BaseModel):
    model_config = ConfigDict(frozen=True, extra="ignore")


class Device(_Fact):
    """One block device with all its names; the kernel's name comes first.

    `use` tells what uses the device outside the cluster. `holds` describes its content, such as
    "ext4". Each is "" if nothing is known.
    """

    names: tuple[str, ...]
    size: int = 0
    use: str = ""
    holds: str = ""

    @property
    def is_used_by_content(self) -> bool:
        """Whether `use` follows from what the device stores, which may be idle."""
        return self.use == PARTITIONED or self.holds in _LAYERS


class FreeSpace(_Fact):
    """The free space of the file system that is mounted on this directory."""

    directory: str
    free: int


class StorageFacts(_Fact):
    """The disks of one server. `fstab` are the directories that the server mounts at boot.

    `drbd` is the version of DRBD that it could run; "" if none, and from older agents.
    """

    devices: tuple[Device, ...] = ()
    free: tuple[FreeSpace, ...] = ()
    fstab: tuple[str, ...] = ()
    drbd: str = ""

    def device(self, name: str) -> Device | None:
        return next((each for each in self.devices if name in each.names), None)

    def free_at(self, path: str) -> int | None:
        """Return the free bytes of the file system that contains `path`; None if unknown.

        The path need not exist yet.
        """
        inside = [f for f in self.free if path.startswith(f.directory.rstrip("/") + "/")]
        found = max(inside, key=lambda f: len(f.directory), default=None)
        return found.free if found is not None else None
