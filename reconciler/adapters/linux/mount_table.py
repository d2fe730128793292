"""The mount table of this server's namespace: reads it, and watches it for changes."""

import asyncio
import os
import re
import select
import stat
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from reconciler.ports.volumes import Mounted
from reconciler.procfs import PROC, ProcPath, process_directories

TABLE = "/proc/self/mountinfo"
MAX_PREFIX_WORDS = 5
"""Number of words in which to look for a program's name, because `command` puts a prefix before
it."""

_DEAD = ("emergency_ro", "shutdown")
"""Options of a file system that gave up after an error."""


@dataclass(frozen=True, slots=True)
class Line:
    """One entry of the mount table."""

    number: str
    directory: str
    source: str
    options: tuple[str, ...]  # options of the file system, not of this mount
    kind: str = ""


def lines() -> list[Line]:
    """Return the mount table's entries, in mount order if the kernel keeps it. Raises `OSError`."""
    return [_parsed(text) for text in Path(TABLE).read_text().splitlines()]


def at(directory: str) -> str | None:
    """Return what is mounted on the directory, or None.

    Of several stacked mounts, the last one counts.
    """
    wanted = os.path.normpath(directory)
    found = [line.source for line in lines() if line.directory == wanted]
    return found[-1] if found else None


def below(directory: str) -> list[str]:
    """Return the mount points below this directory, most recently mounted first."""
    inside = os.path.normpath(directory) + "/"
    return [line.directory for line in reversed(lines()) if line.directory.startswith(inside)]


def of(device: str) -> tuple[Mounted, ...]:
    """Return the mounts of a block device, or of a file's loop device, newest first."""
    real = Path(device).resolve()
    found = [line for line in reversed(lines()) if _is_of(line, real)]
    return tuple(Mounted(one.directory, one.source, _is_read_only(one), one.kind) for one in found)


def under_way(directory: str) -> bool:
    """Return whether a `mount` for the directory is still running, and may succeed later."""
    wanted = os.fsencode(os.path.normpath(directory))
    for entry in process_directories():
        with suppress(OSError):  # the process ended meanwhile
            words = (entry / "cmdline").read_bytes().split(b"\0")
            programs = [word.rpartition(b"/")[2] for word in words[:MAX_PREFIX_WORDS]]
            if b"mount" in programs and wanted in words:
                return True
    return False


class Watch:
    """Waits for changes of the mount table, which it opens at the first wait."""

    def __init__(self) -> None:
        self._waiters: set[asyncio.Future[None]] = set()
        self._table = -1
        self._poll: select.epoll | None = None

    async def changed(self) -> None:
        loop = asyncio.get_running_loop()
        if self._poll is None:
            self._table = os.open(TABLE, os.O_RDONLY | os.O_CLOEXEC)
            self._poll = select.epoll()
            # The kernel reports changes as priority data, which event loops do not wait for.
            self._poll.register(self._table, select.EPOLLPRI | select.EPOLLERR)
            loop.add_reader(self._poll.fileno(), self._tell)
        waiter: asyncio.Future[None] = loop.create_future()
        self._waiters.add(waiter)
        try:
            await waiter
        finally:
            self._waiters.discard(waiter)

    def _tell(self) -> None:
        if self._poll is not None:
            self._poll.poll(0)
        for waiter in self._waiters:
            if not waiter.done():
                waiter.set_result(None)

    def close(self) -> None:
        poll, self._poll = self._poll, None
        if poll is not None:
            with suppress(RuntimeError):  # the loop may be closed already
                asyncio.get_running_loop().remove_reader(poll.fileno())
            poll.close()
            os.close(self._table)


def _is_of(line: Line, real: Path) -> bool:
    if not line.source.startswith("/dev/"):
        return False
    if Path(line.source).resolve() == real:
        return True
    with suppress(OSError):
        found = real.stat()
        if stat.S_ISBLK(found.st_mode):
            return line.number == f"{os.major(found.st_rdev)}:{os.minor(found.st_rdev)}"
        backing = Path(f"/sys/block/{Path(line.source).name}/loop/backing_file")
        return backing.read_text().strip() == str(real)
    return False


def _is_read_only(line: Line) -> bool:
    return line.options[0] == "ro" or any(word in line.options for word in _DEAD)


def _parsed(text: str) -> Line:
    mount, _, system = text.partition(" - ")
    words, (kind, source, options) = mount.split(" "), system.split(" ")
    return Line(words[2], _plain(words[4]), _plain(source), tuple(options.split(",")), kind)


def _plain(text: str) -> str:
    return re.sub(r"\\([0-7]{3})", lambda found: chr(int(found[1], 8)), text)


def users(directory: str) -> Iterator[int]:
    """Yield the processes that use a file or directory below `directory`, except this one.

    Use means having it as working directory, root or executable, having it open, or having it
    mapped into memory. A process in another mount namespace, such as a container, may have another
    disk at the same path. So the device is compared too.
    """
    below = os.path.normpath(directory) + "/"
    space = _space("self")
    for entry in process_directories():
        if int(entry.name) not in (1, os.getpid()):
            with suppress(OSError):
                links = [entry / "cwd", entry / "root", entry / "exe", *(entry / "fd").iterdir()]
                found = [link for link in links if f"{_target(link)}/".startswith(below)]
                mapped = _mapped(entry, below)
                if not found and not mapped:
                    continue
                if _space(entry.name) != space:
                    number = Path(directory).stat().st_dev
                    ours = f"{os.major(number):02x}:{os.minor(number):02x}"
                    if ours not in mapped and not any(_is_on(link, number) for link in found):
                        continue
                yield int(entry.name)


def _mapped(entry: ProcPath, below: str) -> set[str]:
    """Return the devices, such as "08:10", of files below a directory that a process has mapped."""
    lines = (entry / "maps").read_text().splitlines()
    return {line.split()[3] for line in lines if f" {below}" in line}


def _space(pid: str) -> int:
    return (PROC / pid / "ns/mnt").stat().st_ino


def _is_on(link: ProcPath, number: int) -> bool:
    try:
        return link.stat().st_dev == number
    except OSError:
        return False


def _target(link: ProcPath) -> str:
    try:
        return link.readlink()
    except OSError:
        return ""
