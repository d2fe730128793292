"""Finds the files of a running PostgreSQL or MariaDB that are not on the disks of its group.

The probe inspects the database process instead of its settings. It therefore needs no database
account, and it finds a path however that path was configured. It runs in a forked child, because a
disk may hang.
"""

import json
import os
import re
import stat
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from reconciler.probe.answer import Answer, unknown
from reconciler.probe.child import NoAnswer, answer_of
from reconciler.runner.record import stat_fields

MAX_PATHS = 20
_POSTGRES = ("postgres", "postmaster")
_MARIADB = ("mariadbd", "mysqld")
_SHARED = ("nfs", "nfs4", "cifs", "smb3", "ceph", "gfs2", "ocfs2", "fuse.glusterfs")
"""File systems that other servers can mount, too."""
_TEMPORARY = ("#sql", "ibtmp")
_NO_DATA = (".conf", ".cnf", ".crt", ".crl", ".key", ".pem", ".log", ".err", ".sock")
"""Settings, certificates and text logs are often linked to where the system keeps them."""
_NO_DATA_OF_POSTGRES = ("log", "pg_log", "conf.d", "pg_stat_tmp", "pgsql_tmp")
_TEXT_LOG = os.O_WRONLY | os.O_APPEND


async def probe(settings: Mapping[str, Any], timeout_s: float) -> Answer:
    """Find database files outside the group's disks.

    Settings: the group's `disks` (mount points), `cgroups` and `pids`.

    The output is JSON: the first paths outside the disks, or null if no database runs.
    """

    def look() -> Answer:
        found = outside(settings["disks"], settings["cgroups"], settings["pids"])
        return {"healthy": True, "reason": "", "output": json.dumps(found), "code": None}

    try:
        return await answer_of(("database-files", *settings["disks"]), look, timeout_s)
    except NoAnswer:
        return unknown(f"no answer within {timeout_s:g} s")


def outside(disks: Sequence[str], cgroups: Sequence[str], pids: Sequence[int]) -> list[str] | None:
    """Return the first few database paths outside `disks`, or None if no database runs.

    A failover would leave these paths behind. A database belongs to the group if its data directory
    is on one of `disks`, or if the group started it.
    """
    servers = dict(_servers())
    if not servers:
        return None
    places, found, runs = _Places(disks), set[str](), False
    for pid, program in servers.items():
        process = Path(f"/proc/{pid}")
        with suppress(FileNotFoundError, ProcessLookupError):  # it has ended meanwhile
            data = (process / "cwd").readlink()  # both programs work in their data directory
            is_ours = places.is_on_disk(data) or _is_started(pid, cgroups, pids)
            # The paths of a container mean something else here.
            if not is_ours or not (process / "root").samefile("/") or not _is_data(data):
                continue
            if places.is_local(data):
                used = iter([data])
            elif program in _POSTGRES:
                used = _links(data, _NO_DATA_OF_POSTGRES)
            else:
                used = _of_mariadb(process, data)
            found.update(str(path) for path in used if places.is_local(path))
            runs = True
    return sorted(found)[:MAX_PATHS] if runs else None


class _Places:
    """Determines which file system a resolved path is on."""

    def __init__(self, disks: Sequence[str]) -> None:
        self._disks = {_resolved(disk) for disk in disks}
        self._mounts: dict[Path, tuple[str, str]] = {}
        for line in os.fsdecode(Path("/proc/self/mountinfo").read_bytes()).splitlines():
            words = line.split(" ")
            point = re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), words[4])
            self._mounts[Path(point)] = words[2], words[words.index("-") + 1]

    def _mount_of(self, path: Path) -> Path:
        known = (one for one in (path, *path.parents) if one in self._disks or one in self._mounts)
        return next(known, Path("/"))

    def is_on_disk(self, path: Path) -> bool:
        """Return whether a path is on one of the group's disks.

        A bind mount of such a disk counts. Another file system mounted below the disk does not.
        """
        point = self._mount_of(path)
        mounted = [self._mounts[disk] for disk in self._disks if disk in self._mounts]
        return point in self._disks or self._mounts.get(point) in mounted

    def is_local(self, path: Path) -> bool:
        _, kind = self._mounts.get(self._mount_of(path), ("", ""))
        return kind not in _SHARED and not self.is_on_disk(path)


def _resolved(path: str | Path) -> Path:
    return Path(os.path.realpath(path))


def _servers() -> Iterator[tuple[int, str]]:
    """Yield the main process of each database server, with its program."""
    names = {}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with suppress(OSError), open(f"/proc/{pid}/comm", "rb", buffering=0) as file:
            names[int(pid)] = os.fsdecode(file.read(64)[:-1])
    for number, name in names.items():
        if name in (*_POSTGRES, *_MARIADB) and names.get(_parent(number)) != name:
            yield number, name


def _parent(pid: int) -> int:
    fields = stat_fields(pid)
    return int(fields[1]) if fields else 0


def _is_started(pid: int, cgroups: Sequence[str], pids: Sequence[int]) -> bool:
    own = Path(f"/proc/{pid}/cgroup").read_text(errors="replace").replace("\n", "/\n")
    if any(f"/{Path(cgroup).name}/" in own for cgroup in cgroups):
        return True
    while pid and pid not in pids:
        pid = _parent(pid)
    return bool(pid)


def _is_data(directory: Path) -> bool:
    """Return whether `directory` is the data directory of a database.

    A database server that is still starting has a different working directory.
    """
    return (directory / "PG_VERSION").exists() or (directory / "mysql/user.frm").exists()


def _links(data: Path, ignored: Sequence[str] = ()) -> Iterator[Path]:
    """Yield the targets of the links in the data directory and its subdirectories.

    The links may point to WAL, tablespaces, databases and tables, whether or not these are
    currently open. InnoDB stores its links in `.isl` files.
    """
    with os.scandir(data) as listed:
        directories = [data, *(Path(entry) for entry in listed if entry.is_dir())]
    for directory in directories:
        if directory.name in ignored and directory != data:
            continue
        # A database or a table may be dropped meanwhile.
        with suppress(FileNotFoundError), os.scandir(directory) as listed:
            for entry in listed:
                if entry.name in ignored or entry.name.endswith(_NO_DATA):
                    continue
                if entry.is_symlink():
                    yield _resolved(entry.path)
                elif entry.name.endswith(".isl"):
                    with suppress(FileNotFoundError):
                        yield _resolved(data / os.fsdecode(Path(entry).read_bytes().strip()))


def _of_mariadb(process: Path, data: Path) -> Iterator[Path]:
    """Yield MariaDB's links, and the files that the server has open for writing.

    These are InnoDB's and Aria's files, binary logs and relay logs. Text logs and temporary files
    are left out.
    """
    yield from _links(data)
    for descriptor in (process / "fd").iterdir():
        with suppress(FileNotFoundError):  # it was closed meanwhile
            path = descriptor.readlink()
            if int(descriptor.name) <= 2 or not path.is_absolute():
                continue
            info = (process / "fdinfo" / descriptor.name).read_text()
            flags = int(info.partition("flags:")[2].split()[0], 8) & (os.O_ACCMODE | os.O_APPEND)
            if not flags & os.O_ACCMODE or flags == _TEXT_LOG or path.name.startswith(_TEMPORARY):
                continue
            file = descriptor.stat()
            if stat.S_ISREG(file.st_mode) and file.st_nlink:
                yield path
