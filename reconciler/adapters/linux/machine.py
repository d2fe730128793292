"""Provides this server's boot ID, and resets or powers off the server."""

import asyncio
import ctypes
import os
import uuid
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from reconciler.ports.machine import ResetRefused

_RB_AUTOBOOT = 0x01234567
_RB_POWER_OFF = 0x4321FEDC
_SYSTEM_REQUEST = Path("/proc/sysrq-trigger")
_PID_NAMESPACE = Path("/proc/self/ns/pid")
_INITIAL_PID_NAMESPACE = 0xEFFFFFFC  # PROC_PID_INIT_INO of the kernel's proc_ns.h
_CRASH_S = 5.0
_SYSTEM_UUID = Path("/sys/class/dmi/id/product_uuid")


def reboot(command: int) -> None:
    """Call reboot(2). On success this does not return, else it raises `ResetRefused`."""
    library = ctypes.CDLL(None, use_errno=True)
    library.reboot(ctypes.c_int(command - (1 << 32) if command >> 31 else command))
    raise ResetRefused(f"the reboot(2) system call failed: {os.strerror(ctypes.get_errno())}")


class LinuxMachine:
    """Identifies, resets and powers off the machine on which this process runs.

    `boot_id_file` is in /run, so it is lost at a reboot. Only the installed agent sets
    `allow_reset`, so that no test or other program can restart the machine. The other arguments are
    the kernel interfaces that a reset uses, which tests replace.
    """

    def __init__(
        self,
        boot_id_file: Path,
        *,
        allow_reset: bool = False,
        system_request: Path = _SYSTEM_REQUEST,
        pid_namespace: Path = _PID_NAMESPACE,
        reboot: Callable[[int], None] = reboot,
    ) -> None:
        self._allow_reset = allow_reset
        self._system_request, self._pid_namespace = system_request, pid_namespace
        self._reboot = reboot
        self._boot_id = _read_or_create(boot_id_file)

    def boot_id(self) -> str:
        """Return a random ID for this boot.

        The kernel's boot ID is not used, because it is the same in all namespaces of a machine.
        """
        return self._boot_id

    def system_uuid(self) -> str:
        """Return the SMBIOS UUID, which only root may read."""
        try:
            return _SYSTEM_UUID.read_text(encoding="ascii").strip()
        except (OSError, ValueError):
            return ""

    async def reset(self, reason: str) -> None:
        """Restart at once, without sync and without stopping anything (self-fencing).

        reboot(2) alone is not immediate. It disarms the watchdog, and then waits for every disk to
        flush while programs keep running. That can take minutes if a disk hangs. SysRq has neither
        problem, but it ignores namespaces. So SysRq is used only where reboot(2) would restart the
        whole machine too. Inside a PID namespace, only that namespace is terminated. Raises
        `ResetRefused`.
        """
        self._check(reason)
        if self._is_whole_machine():
            with suppress(OSError):  # missing or read-only: use reboot(2)
                self._press(b"b")
        self._reboot(_RB_AUTOBOOT)

    async def power_off(self, reason: str) -> None:
        """Power this server off at once, without stopping any service. Raises `ResetRefused`."""
        self._check(reason)
        self._reboot(_RB_POWER_OFF)

    async def crash(self, reason: str) -> None:
        """Make the kernel panic through SysRq. Raises `ResetRefused` if the kernel ignores that.

        Inside a PID namespace SysRq would crash the host. So this raises there too, unless a
        substitute for the SysRq file is configured.
        """
        self._check(reason)
        if not self._is_whole_machine() and not self._system_request.is_fifo():
            raise ResetRefused("a PID namespace has no kernel of its own to crash")
        try:
            self._press(b"c")
        except OSError as error:
            raise ResetRefused(f"{self._system_request}: {error.strerror}") from None
        await asyncio.sleep(_CRASH_S)
        raise ResetRefused(f"the kernel ignored the crash request in {self._system_request}")

    def _check(self, reason: str) -> None:
        if not self._allow_reset:
            raise ResetRefused(
                f"this process may not reset the server (reason for the reset: {reason})"
            )

    def _is_whole_machine(self) -> bool:
        """Return whether this process is in the initial PID namespace. False if unknown."""
        try:
            return self._pid_namespace.stat().st_ino == _INITIAL_PID_NAMESPACE
        except OSError:
            return False

    def _press(self, key: bytes) -> None:
        descriptor = os.open(self._system_request, os.O_WRONLY | os.O_CLOEXEC)
        try:
            os.write(descriptor, key)
        finally:
            os.close(descriptor)


def _read_or_create(path: Path) -> str:
    """Return the id in `path`. If there is none, create the file atomically."""
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        temporary = path.with_name(f".{path.name}.{os.getpid()}")
        descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        with os.fdopen(descriptor, "w", encoding="ascii") as file:
            file.write(f"{uuid.uuid4()}\n")
        try:
            os.link(temporary, path)
        except FileExistsError:
            pass  # another process was faster: use its id
        finally:
            temporary.unlink()
    boot_id = path.read_text(encoding="ascii").strip()
    if not boot_id:
        raise ValueError(f"{path} is empty: remove it, so that a new boot ID is created")
    return boot_id
