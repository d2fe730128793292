"""The local machine: the id of its current boot, and ways to reset it or power it off."""

from typing import Protocol


class ResetRefused(Exception):
    """This process may not reset or power off the machine, or the kernel refused."""


class Machine(Protocol):
    """Identifies, resets, powers off or crashes the local machine.

    The methods that stop the machine do not stop services gracefully, and do not return on success.
    On failure they raise `ResetRefused`. Inside a PID namespace they terminate only that namespace.
    """

    def boot_id(self) -> str:
        """Return the random id of this boot."""
        ...

    def system_uuid(self) -> str:
        """Return the permanent id that the firmware gives this machine, or "" if it gives none."""
        ...

    async def reset(self, reason: str) -> None:
        """Restart the kernel at once (self-fencing)."""
        ...

    async def power_off(self, reason: str) -> None:
        """Power this machine off immediately, without stopping any service."""
        ...

    async def crash(self, reason: str) -> None:
        """Make the kernel panic, which writes a dump if one is configured."""
        ...
