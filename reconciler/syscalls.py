"""Linux calls that some builds of Python lack. Standard library only.

Python has a call only if the system that built it had it. Portable builds, such as conda-forge's,
are made on an old system, although the server that runs them has every call.
"""

import ctypes
import os
import signal
import socket
from collections.abc import Mapping, Sequence
from typing import Any

TCP_NOTSENT_LOWAT: int = getattr(socket, "TCP_NOTSENT_LOWAT", 25)
# The same numbers on every architecture except Alpha and MIPS.
_SYS_PIDFD_SEND_SIGNAL = 424
_SYS_PIDFD_OPEN = 434
_MFD_CLOEXEC = 1
_SETSID = "/usr/bin/setsid"
_LIBC = ctypes.CDLL(None, use_errno=True)


def pidfd_open(pid: int) -> int:
    """Return a descriptor that refers to a process. Raises `OSError`."""
    if hasattr(os, "pidfd_open"):
        return os.pidfd_open(pid)
    return _syscall(_SYS_PIDFD_OPEN, pid, 0)


def pidfd_send_signal(descriptor: int, number: int) -> None:
    """Signal the process that a descriptor refers to. Raises `OSError`."""
    if hasattr(signal, "pidfd_send_signal"):
        signal.pidfd_send_signal(descriptor, number)
    else:
        _syscall(_SYS_PIDFD_SEND_SIGNAL, descriptor, number, 0, 0)


def memfd_create(name: str) -> int:
    """Return a descriptor of a new file in memory. Raises `OSError`."""
    if hasattr(os, "memfd_create"):
        return os.memfd_create(name)
    return _checked(_LIBC.memfd_create(os.fsencode(name), _MFD_CLOEXEC))


def spawn_in_session(argv: Sequence[str], environment: Mapping[str, str], **options: Any) -> int:
    """Start a program in a new session, and return its pid. Raises `OSError`.

    `options` are those of `os.posix_spawnp`. On a build without its `setsid`, the session begins
    just after the return, and a missing program shows as exit code 127.
    """
    try:
        return os.posix_spawnp(argv[0], list(argv), environment, setsid=True, **options)
    except NotImplementedError:
        # The pid stays the same: setsid(1) forks only if it leads a process group.
        return os.posix_spawn(_SETSID, [_SETSID, *argv], environment, **options)


def _syscall(*arguments: int) -> int:
    return _checked(_LIBC.syscall(*map(ctypes.c_long, arguments)))


def _checked(result: int) -> int:
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return result
