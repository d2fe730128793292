"""Processes of a workload that no runner holds: started by hand, or by another program."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Protocol


@dataclass(frozen=True, slots=True)
class FoundProcess:
    """`start` tells it from a later process with the same number. `cwd` is its directory."""

    pid: int
    start: int
    cwd: str = ""


class Processes(Protocol):
    """Every method ends in bounded time, and raises `HostError`."""

    async def running(self, command: Sequence[str]) -> tuple[FoundProcess, ...]:
        """Return the processes with exactly these arguments, except those that the cluster started
        and those in containers."""
        ...

    async def end(self, found: Sequence[FoundProcess], signal: int, grace_s: float) -> bool:
        """Signal the processes, and kill them with their descendants after `grace_s` seconds.

        Return when all are gone: True if any had to be killed.
        """
        ...
