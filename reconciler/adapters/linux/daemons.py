"""Manages the configuration files and tools of system daemons (`ports.daemons.Daemons`)."""

import asyncio
import grp
import os
import pwd
import shutil
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

from reconciler.adapters.linux.command import run
from reconciler.files import replace_file
from reconciler.patience import awake_timeout
from reconciler.ports.host import HostError
from specs.program import DEFAULT_PATH

_T = TypeVar("_T")
DISK_S = 20.0
OUTPUT_LIMIT = 1 << 20
_THREADS = ThreadPoolExecutor(8, "daemons")
"""A dedicated thread pool, because a data disk may hang."""


class LinuxDaemons:
    """Manages daemon files. They are kept outside the agent's run directory, which is root-only."""

    def __init__(self, run_directory: Path) -> None:
        self._root = f"{run_directory}-daemons"

    def directory(self, resource: str) -> str:
        return f"{self._root}/{resource}"

    async def make_directory(
        self, path: str, mode: int, user: str | None = None, group: str | None = None
    ) -> None:
        await _done(f"{path} cannot be created", lambda: _make(Path(path), mode, user, group))

    async def read(self, path: str) -> str | None:
        return await _done(f"{path} cannot be read", lambda: _read(path))

    async def write(self, path: str, text: str, mode: int = 0o600) -> None:
        if await self.read(path) != text:
            what = f"{path} cannot be written"
            await _done(what, lambda: replace_file(path, text, mode=mode, durable=True))

    async def remove(self, path: str) -> None:
        await _done(f"{path} cannot be removed", lambda: _remove(path))

    async def run(
        self, command: Sequence[str], timeout_s: float, stdin: str = ""
    ) -> tuple[int, str]:
        environment = {"PATH": DEFAULT_PATH, "LC_ALL": "C.UTF-8"}
        return await run(command, timeout_s, environment, OUTPUT_LIMIT, stdin.encode())


async def _done(what: str, work: Callable[[], _T]) -> _T:
    try:
        async with awake_timeout(DISK_S):
            return await asyncio.get_running_loop().run_in_executor(_THREADS, work)
    except TimeoutError:
        raise HostError(f"{what}: the disk does not respond") from None
    except OSError as error:
        raise HostError(f"{what}: {error.strerror}") from error


def _make(path: Path, mode: int, user: str | None, group: str | None) -> None:
    if path.is_dir():
        return
    try:
        uid = pwd.getpwnam(user).pw_uid if user else -1
        gid = grp.getgrnam(group).gr_gid if group else -1
    except KeyError:
        owner = ":".join(name for name in (user, group) if name)
        raise HostError(f"{path} cannot be created: there is no user {owner}") from None
    _make(path.parent, 0o755, None, None)
    path.mkdir(0o700, exist_ok=True)
    os.chown(path, uid, gid)
    path.chmod(mode)


def _read(path: str) -> str | None:
    try:
        return Path(path).read_text(encoding="utf-8", errors="replace")
    except FileNotFoundError:
        return None


def _remove(path: str) -> None:
    with suppress(FileNotFoundError):
        shutil.rmtree(path)
