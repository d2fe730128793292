"""The local machine: the id of its current boot, and ways to reset it or power it off."""

from typing import Protocol


class ResetRefused(Exception):
    """This process may not reset or power off the machine, or the kernel refused."""


class Machine(Protocol):
    """Identifies, resets, powers off or crashes the local machine.

    None of these stops services gracefully, and none returns on success. Inside a PID namespace
    each ends exactly that namespace. All raise `ResetRefused`.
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
        """Switch off at once."""
        ...

    async def crash(self, reason: str) -> None:
        """Make the kernel panic, which writes a dump if one is configured."""
        ...
