"""Keeps this server's hardware watchdog open across agent restarts.

Closing the device would feed or disarm it, and it cannot be opened twice. The agent passes its
descriptor to the heartbeat daemon, which feeds the device.

During a restart of the agent, systemd keeps the descriptor in its file descriptor store. After a
stop of the agent, only the heartbeat daemon still has the descriptor. The next agent then gets it
from that daemon.
"""

import os
import socket
import stat
from pathlib import Path

from reconciler.adapters.linux.hypervisor import hypervisor
from reconciler.adapters.linux.notify import keep_descriptor
from reconciler.pulse.watchdog import TWO_TURNS, KernelWatchdog

_NAME = "watchdog"
_FIRST_INHERITED = 3
_CONNECT_S = 1.0
_CLASS = Path("/sys/class/watchdog")
_MISC_MAJOR = 10
_SOFTDOG = "Software Watchdog"
_TCO_MIN_S = 3  # four ticks of 0.6 s; some versions need more


class WatchdogKeeper:
    """Keeps the watchdog device open until this process exits."""

    def __init__(self) -> None:
        self._descriptor = _inherited()

    def descriptor(self, path: Path) -> int:
        """Return the watchdog's descriptor. Opening the device for the first time arms it.

        Raises `OSError`, for example EBUSY if another process holds it.
        """
        if self._descriptor is None:
            self._descriptor = _open(path)
            keep_descriptor(_NAME, self._descriptor)
        return self._descriptor

    def adopt(self, descriptor: int) -> None:
        """Take over a descriptor from the heartbeat daemon. This object then owns it."""
        self.forget()
        self._descriptor = descriptor
        keep_descriptor(_NAME, descriptor)

    @property
    def is_open(self) -> bool:
        return self._descriptor is not None

    @property
    def is_hardware(self) -> bool:
        return self._descriptor is not None and is_hardware(self._descriptor)

    @property
    def is_virtual(self) -> bool:
        """Whether this is a virtual machine's watchdog, which stops while that machine is paused.

        This is False for a program behind a socket that acts as the watchdog.
        """
        return self._descriptor is not None and not self.is_hardware and bool(hypervisor())

    @property
    def turns(self) -> int:
        """How many timeouts must expire before the watchdog resets the machine; 1 if not open."""
        return 1 if self._descriptor is None else KernelWatchdog(self._descriptor).turns

    def forget(self) -> None:
        """Close a watchdog device that no longer works. The method `descriptor` reopens it."""
        descriptor, self._descriptor = self._descriptor, None
        if descriptor is not None:
            os.close(descriptor)


def least_time_out(device: str, known: Path = _CLASS) -> float:
    """Return the shortest timeout in seconds that the device accepts, or 0 if unknown.

    This only reads what the driver reports without opening the device, which would arm it.
    """
    folder = _folder(device, known)
    try:
        identity = (folder / "identity").read_text().strip()
        least = int((folder / "min_timeout").read_text())
    except (OSError, ValueError):
        return 0.0
    return 2.0 * max(least, _TCO_MIN_S) if identity in TWO_TURNS else float(least)


def turns_of(device: str, known: Path = _CLASS) -> int:
    """Return how many timeouts must expire before the watchdog resets, without opening it."""
    try:
        identity = (_folder(device, known) / "identity").read_text().strip()
    except (OSError, ValueError):
        return 1
    return 2 if identity in TWO_TURNS else 1


def _folder(device: str, known: Path) -> Path:
    name = Path(device).resolve().name
    return known / ("watchdog0" if name == "watchdog" else name)


def _open(path: Path) -> int:
    if stat.S_ISSOCK(path.stat().st_mode):
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_CLOEXEC) as connection:
            connection.settimeout(_CONNECT_S)
            connection.connect(str(path))
            return connection.detach()
    return os.open(path, os.O_WRONLY | os.O_CLOEXEC)


def _inherited() -> int | None:
    """Return the descriptor that systemd kept from the previous agent (sd_listen_fds)."""
    if os.environ.get("LISTEN_PID") != str(os.getpid()):
        return None
    names = os.environ.get("LISTEN_FDNAMES", "").split(":")
    if _NAME not in names:
        return None
    descriptor = _FIRST_INHERITED + names.index(_NAME)
    os.set_inheritable(descriptor, False)
    return descriptor


def is_hardware(descriptor: int, root: Path = Path("/")) -> bool:
    """Return whether this watchdog certainly keeps running while the machine is frozen.

    A virtual machine's watchdog is paused with that machine, and `softdog` hangs with the kernel.
    Only on x86 can a virtual machine be detected reliably. A watchdog program behind a socket
    counts as hardware, because it runs outside the machine.
    """
    try:
        found = os.fstat(descriptor)
        if stat.S_ISSOCK(found.st_mode):
            return True
        folder = root / f"sys/dev/char/{os.major(found.st_rdev)}:{os.minor(found.st_rdev)}"
        if os.major(found.st_rdev) == _MISC_MAJOR:  # /dev/watchdog is another name of the first
            folder = root / "sys/class/watchdog/watchdog0"
        identity = (folder / "identity").read_text().strip()
        lines = (root / "proc/cpuinfo").read_text().splitlines()
    except OSError:
        return False
    flags = next((line.split() for line in lines if line.startswith("flags")), None)
    if flags is None or "hypervisor" in flags or identity == _SOFTDOG:
        return False
    # A host can hide that flag from its guest.
    return not hypervisor(root / "sys/class/dmi/id", root / "proc/cpuinfo")
