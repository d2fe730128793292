"""Wraps the few system calls that Python does not provide. Standard library only.

All functions raise `OSError` with the path or interface concerned.
"""

import ctypes
import errno
import fcntl
import os
import select
import signal
import socket
import struct
from pathlib import Path

from reconciler import syscalls

CLONE_NEWNS = 0x00020000
CLONE_NEWCGROUP = 0x02000000
CLONE_NEWUTS = 0x04000000
CLONE_NEWIPC = 0x08000000
CLONE_NEWPID = 0x20000000
CLONE_NEWNET = 0x40000000

MS_NOSUID = 0x2
MS_NODEV = 0x4
MS_REMOUNT = 0x20
MS_BIND = 0x1000
MS_REC = 0x4000
MS_PRIVATE = 0x40000

RB_AUTOBOOT = 0x01234567
RB_POWER_OFF = 0x4321FEDC

_PR_CAPBSET_DROP = 24
_CAP_SYS_TIME = 25
_SYS_MOUNT_SETATTR = 442
_AT_FDCWD = -100
_AT_RECURSIVE = 0x8000
_MOUNT_ATTR_RDONLY = 0x1
_SIOCGIFFLAGS = 0x8913
_SIOCSIFFLAGS = 0x8914
_IFF_UP = 0x1


def _libc() -> ctypes.CDLL:
    return ctypes.CDLL(None, use_errno=True)


def _checked(result: int, what: str) -> None:
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), what)


def unshare(flags: int) -> None:
    """Move this process (or, for a PID namespace, its next child) into new namespaces."""
    _checked(_libc().unshare(flags), "unshare")


def mount(source: str, target: str, kind: str = "", flags: int = 0, data: str = "") -> None:
    result = _libc().mount(
        source.encode(),
        target.encode(),
        kind.encode() or None,
        ctypes.c_ulong(flags),
        data.encode() or None,
    )
    _checked(result, target)


def bind(source: str, target: str) -> None:
    mount(source, target, flags=MS_BIND)


def writable(target: str) -> None:
    """Make one read-only mount writable."""
    mount("none", target, flags=MS_REMOUNT | MS_BIND)


def read_only_everywhere() -> None:
    """Make every mount of this mount namespace read-only."""
    attributes = struct.pack("QQQQ", _MOUNT_ATTR_RDONLY, 0, 0, 0)
    result = _libc().syscall(
        _SYS_MOUNT_SETATTR, _AT_FDCWD, b"/", _AT_RECURSIVE, attributes, len(attributes)
    )
    _checked(result, "/")


def reboot(command: int) -> None:
    """Reboot or power off this PID namespace. This is never called in the host's namespace."""
    _checked(_libc().reboot(ctypes.c_int(command - (1 << 32) if command >> 31 else command)), "")


def keep_clock() -> None:
    """Forbid child programs to set the clock, which they share with the host."""
    _checked(_libc().prctl(_PR_CAPBSET_DROP, _CAP_SYS_TIME, 0, 0, 0), "prctl")


def set_subreaper() -> None:
    """Make this process the parent of orphans below it."""
    _checked(_libc().prctl(36, 1, 0, 0, 0), "prctl")


def process_start(pid: int) -> int | None:
    """Return the start time of a process in clock ticks, or None if it is gone.

    The start time shows whether a pid has been reused by another process.
    """
    try:
        text = Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return None
    fields = text.rpartition(")")[2].split()
    return None if fields[0] == "Z" else int(fields[19])


def kill_and_wait(pid: int, start: int, timeout_s: float) -> bool:
    """Kill one process and wait until it is gone. Return False if it still lives after `timeout_s`.

    If the process is the init of a PID namespace, this waits until the whole namespace is empty.
    """
    try:
        descriptor = syscalls.pidfd_open(pid)
    except ProcessLookupError:
        return True
    try:
        if process_start(pid) != start:
            return True
        syscalls.pidfd_send_signal(descriptor, signal.SIGKILL)
        poll = select.poll()
        poll.register(descriptor, select.POLLIN)
        return bool(poll.poll(timeout_s * 1000))
    except ProcessLookupError:
        return True
    finally:
        os.close(descriptor)


def link_down(interface: str) -> None:
    """Take a link down in this network namespace. Ignore a link that is gone."""
    request = struct.pack("16sH14x", interface.encode(), 0)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        try:
            answer = fcntl.ioctl(control, _SIOCGIFFLAGS, request)
            flags = struct.unpack("16sH14x", answer)[1] & ~_IFF_UP
            fcntl.ioctl(control, _SIOCSIFFLAGS, struct.pack("16sH14x", interface.encode(), flags))
        except OSError as error:
            # the kernel may remove a dead server's cable between the two calls
            if error.errno != errno.ENODEV:
                raise
