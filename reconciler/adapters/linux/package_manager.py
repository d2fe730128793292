"""Determines whether a package manager stopped a service, and whether its upgrade still runs.

Package scripts stop a service with `systemctl`, as an administrator does. They do not start a
disabled unit again. The cluster's units are disabled, so the cluster has to restart them.
"""

import asyncio
import fcntl
import os
import struct
import time
from collections.abc import Iterable
from contextlib import suppress
from fnmatch import fnmatchcase
from pathlib import Path

from reconciler.ports.units import UPGRADE_S, Upgrade

_LOCKS = ("var/lib/dpkg/lock", "var/lib/rpm/.rpm.lock")
_FRONTEND_LOCK = "var/lib/dpkg/lock-frontend"
"""apt also holds this while it downloads or asks, and between two runs of dpkg."""
_DATABASES = ("var/lib/dpkg/status", "var/lib/rpm/rpmdb.sqlite")
_FLOCK = struct.Struct("hhqqi4x")


class PackageStops:
    """Remembers for the last stop of each unit whether a package manager was running then.

    This is decided only once for each stop. An administrator who stops a service and installs
    packages afterwards expects the service to stay stopped.
    """

    def __init__(self, root: Path) -> None:
        self._root = root
        self._stops: dict[str, tuple[float, Upgrade]] = {}
        self._deadlines: dict[str, float] = {}

    async def upgrade(self, unit: str, stopped_wall: float) -> Upgrade:
        """Return the state of the package upgrade, if any, that caused this stop of the unit."""
        at, found = self._stops.get(unit, (None, Upgrade.NONE))
        if at == stopped_wall and found is not Upgrade.RUNNING:
            return found
        if at != stopped_wall:
            self._deadlines[unit] = time.monotonic() + UPGRADE_S
        if at != stopped_wall and not await asyncio.to_thread(self._is_cause, unit, stopped_wall):
            found = Upgrade.NONE
        elif time.monotonic() < self._deadlines[unit] and await asyncio.to_thread(self._is_running):
            found = Upgrade.RUNNING
        else:
            found = Upgrade.FINISHED
        self._stops[unit] = (stopped_wall, found)
        return found

    def was_running(self, units: Iterable[str]) -> bool:
        """Return whether the last check found a running upgrade for any of these units."""
        return any(self._stops[u][1] is Upgrade.RUNNING for u in units if u in self._stops)

    def forget(self, unit: str) -> None:
        """Forget the last stop of a unit that is active again."""
        self._stops.pop(unit, None)

    def _is_cause(self, unit: str, stopped_wall: float) -> bool:
        """Return whether a package manager caused the stop.

        If the `systemctl` process that requested the stop still runs, its ancestors show that.
        Otherwise the answer is inferred from the package manager's activity since the stop.
        """
        processes = (self._root / "proc").glob("[0-9]*")
        callers = {_is_called_by_dpkg(process, unit) for process in processes} - {None}
        if callers and (self._root / "var/lib/dpkg").is_dir():
            return False not in callers
        return self._is_installing() or self._changed_since(stopped_wall)

    def _is_running(self) -> bool:
        return _is_locked(self._root / _FRONTEND_LOCK) or self._is_installing()

    def _is_installing(self) -> bool:
        if any(_is_locked(self._root / lock) for lock in _LOCKS):
            return True
        return any(map(_is_package_script, (self._root / "proc").glob("[0-9]*")))

    def _changed_since(self, wall: float) -> bool:
        for database in _DATABASES:
            with suppress(OSError):
                if (self._root / database).stat().st_mtime >= wall > 0:
                    return True
        return False


def _is_locked(path: Path) -> bool:
    """Return whether a package manager's lock is held. Taking it would make that program fail."""
    try:
        with path.open("rb") as file:
            asked = _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
            return bool(_FLOCK.unpack(fcntl.fcntl(file, fcntl.F_GETLK, asked))[0] != fcntl.F_UNLCK)
    except OSError:
        return False


def _is_package_script(process: Path) -> bool:
    """Return whether a process is `dpkg-reconfigure` or its script, which hold no dpkg lock."""
    try:
        words = (process / "cmdline").read_bytes().split(b"\0")[:3]
        name = (process / "comm").read_bytes().rstrip(b"\n")
        # A script's process is named after it, unlike a pager that shows the script.
        scripts = [word for word in words if word.rpartition(b"/")[2].startswith(name)]
        return process.stat().st_uid == os.geteuid() and any(
            word.startswith(b"/var/lib/dpkg/info/") or word.endswith(b"/dpkg-reconfigure")
            for word in scripts
        )
    except OSError:
        return False


def _is_called_by_dpkg(process: Path, unit: str) -> bool | None:
    """Return whether a package script started this process, a `systemctl stop` of the unit.

    Return None if the process is not such a command.
    """
    try:
        program, *words = (process / "cmdline").read_bytes().split(b"\0")
        if program.rpartition(b"/")[2] != b"systemctl" or b"stop" not in words:
            return None
        variables = (process / "environ").read_bytes()
    except OSError:
        return None
    if b"DPKG_MAINTSCRIPT_PACKAGE=" in variables:
        return True
    # Somebody who stops an unrelated unit must not make an upgrade look like a manual stop.
    is_named = any(fnmatchcase(_family(os.fsencode(unit)), _family(word)) for word in words)
    return False if variables and is_named else None


def _family(unit: bytes) -> bytes:
    return unit.removesuffix(b".service").partition(b"@")[0]
