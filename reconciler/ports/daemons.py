"""File and command access for resource types that configure a daemon."""

from collections.abc import Sequence
from typing import Protocol


class Daemons(Protocol):
    """Manages a daemon's files and runs its tools.

    Every method has a timeout, and may raise `HostError`.
    """

    def directory(self, resource: str) -> str:
        """Return the path of a daemon's runtime directory, which exists until reboot.

        Every user may enter the directory.
        """
        ...

    async def make_directory(
        self, path: str, mode: int, user: str | None = None, group: str | None = None
    ) -> None:
        """Create a directory and its parents. An existing directory is left unchanged."""
        ...

    async def read(self, path: str) -> str | None:
        """Return the text of a file, or None if there is none."""
        ...

    async def write(self, path: str, text: str, mode: int = 0o600) -> None:
        """Replace a file durably, unless it has this text already."""
        ...

    async def remove(self, path: str) -> None:
        """Remove a directory with its contents. A missing directory is not an error."""
        ...

    async def run(
        self, command: Sequence[str], timeout_s: float, stdin: str = ""
    ) -> tuple[int, str]:
        """Run a tool, and return its exit code and its output in English."""
        ...
