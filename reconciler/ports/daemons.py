"""What a daemon that the cluster configures needs besides its runner: files, and its own tools."""

from collections.abc import Sequence
from typing import Protocol


class Daemons(Protocol):
    """Every method ends in bounded time, and raises `HostError`."""

    def directory(self, resource: str) -> str:
        """Return where a daemon keeps what ends with the boot. Every user may enter it."""
        ...

    async def make_directory(
        self, path: str, mode: int, user: str | None = None, group: str | None = None
    ) -> None:
        """Create a directory and its parents. One that exists is left as it is."""
        ...

    async def read(self, path: str) -> str | None:
        """Return the text of a file, or None if there is none."""
        ...

    async def write(self, path: str, text: str, mode: int = 0o600) -> None:
        """Replace a file durably, unless it has this text already."""
        ...

    async def remove(self, path: str) -> None:
        """Remove a directory with everything in it. It may be gone already."""
        ...

    async def run(
        self, command: Sequence[str], timeout_s: float, stdin: str = ""
    ) -> tuple[int, str]:
        """Run a tool, and return its exit code and its output in English."""
        ...
