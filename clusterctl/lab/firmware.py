"""Emulates a lab server's firmware: SMBIOS, the SysRq key and the boot id.

    python -S -m clusterctl.lab.firmware BOOT_ID BMC_GUID

When run as a program, this module is PID 1 of a container and then executes systemd (see
nspawn.py). Servers without systemd call its functions directly (see init.py). It uses only the
standard library.
"""

import os
import stat
import sys
import uuid
from collections.abc import Sequence
from pathlib import Path
from typing import NoReturn

from clusterctl.lab import kernel
from clusterctl.lab.power import Ending

KEYS = "/run/sysrq-trigger"
SYSRQ = Path("/proc/sysrq-trigger")
SYSTEMD = "/usr/lib/systemd/systemd"
LOOP_MAJOR = 7
LOOP_DEVICES = 128


def main(arguments: Sequence[str]) -> NoReturn:
    """Set up the container's emulated hardware, then exec systemd."""
    boot_id, guid = arguments
    write_boot_id(boot_id)
    bind_keys()
    # the agent changes settings of the server's own network
    kernel.bind("/proc/sys/net", "/proc/sys/net")
    kernel.writable("/proc/sys/net")
    for number in range(LOOP_DEVICES):
        device = os.makedev(LOOP_MAJOR, number)
        os.mknod(f"/dev/loop{number}", 0o660 | stat.S_IFBLK, device)
    set_smbios(uuid.UUID(guid))
    environment = {key: text for key, text in os.environ.items() if key != "PYTHONPATH"}
    os.execve(SYSTEMD, [SYSTEMD], environment)  # noqa: S606


def write_boot_id(boot_id: str) -> None:
    """Write the simulated boot id to the file from which the agent reads it."""
    run = Path("/run/clusterctl")
    run.mkdir(mode=0o700)
    (run / "boot-id").write_text(boot_id + "\n")


def make_keys() -> int:
    """Create the emulated SysRq trigger; return a descriptor from which to read its keys."""
    os.mkfifo(KEYS, 0o600)
    # read-write, so that it never reports end of file and writers never block
    return os.open(KEYS, os.O_RDWR | os.O_NONBLOCK | os.O_CLOEXEC)


def bind_keys() -> None:
    """Mount the emulated SysRq trigger over the real one, which would act on the host."""
    if SYSRQ.exists():
        kernel.bind(KEYS, str(SYSRQ))


def ending(keys: bytes) -> Ending | None:
    """Return the `Ending` that these SysRq keys cause, or None if the server keeps running."""
    meant = {b"b": Ending.RESET, b"o": Ending.POWERED_OFF, b"c": Ending.CRASHED}
    return next((how for key, how in meant.items() if key in keys), None)


def set_smbios(guid: uuid.UUID) -> None:
    """Make SMBIOS report the GUID of the server's BMC as the system UUID, in SMBIOS byte order.

    Not every host has that sysfs file, and files cannot be added to sysfs. Therefore the directory
    of device classes is replaced with a new directory that also contains the file.
    """
    classes = Path("/sys/class")
    kept = os.open(classes, os.O_PATH | os.O_CLOEXEC)
    names = sorted(path.name for path in classes.iterdir() if path.name != "dmi")
    kernel.mount("lab", str(classes), "tmpfs", kernel.MS_NOSUID | kernel.MS_NODEV, "mode=755")
    for name in names:
        (classes / name).mkdir()
        kernel.bind(f"/proc/self/fd/{kept}/{name}", str(classes / name))
    os.close(kept)
    reported = classes / "dmi/id/product_uuid"
    reported.parent.mkdir(parents=True)
    reported.write_text(f"{uuid.UUID(bytes=guid.bytes_le)}\n", encoding="ascii")
    reported.chmod(0o400)


if __name__ == "__main__":
    main(sys.argv[1:])
