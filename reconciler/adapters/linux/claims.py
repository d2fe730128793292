"""Records which resources were started here (`ports.claims.Claims`).

Each record, called a claim, is a file in `<run directory>/claims`.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import asdict, fields
from pathlib import Path

from reconciler.adapters.linux.atomic_file import json_files, read_json, write_json
from reconciler.ports.claims import ResourceClaim
from reconciler.ports.host import HostError


class LinuxClaims:
    """The claim files of this server. They are read only once, as only the agent writes them."""

    def __init__(self, run_directory: Path) -> None:
        self._directory = run_directory / "claims"
        self._known: dict[str, ResourceClaim] | None = None
        self._change = asyncio.Event()

    def all(self) -> Mapping[str, ResourceClaim]:
        if self._known is None:
            try:
                self._known = {path.stem: _read(path) for path in json_files(self._directory)}
            except OSError as error:
                raise HostError(f"{self._directory} cannot be read: {error.strerror}") from error
        return self._known

    def put(self, resource: str, claim: ResourceClaim) -> None:
        if self.all().get(resource) == claim:
            return
        try:
            write_json(self._directory / f"{resource}.json", asdict(claim))
        except OSError as error:
            raise HostError(f"{self._directory} cannot be written: {error.strerror}") from error
        self._replace({**self.all(), resource: claim})

    async def drop(self, resource: str) -> None:
        try:
            (self._directory / f"{resource}.json").unlink(missing_ok=True)
        except OSError as error:
            raise HostError(f"{self._directory} cannot be written: {error.strerror}") from error
        self._replace({name: claim for name, claim in self.all().items() if name != resource})

    async def changed(self) -> None:
        await self._change.wait()

    def _replace(self, known: dict[str, ResourceClaim]) -> None:
        self._known = known
        self._change.set()
        self._change = asyncio.Event()


def _read(path: Path) -> ResourceClaim:
    """Read a claim file that any version of the agent has written.

    A damaged file yields a claim with epoch 0, so that a stop with any epoch applies to it.
    """
    content = {"epoch": 0, **(read_json(path) or {})}
    names = (field.name for field in fields(ResourceClaim))
    return ResourceClaim(**{name: content[name] for name in names if name in content})
