"""Finds out why the cluster cannot manage a systemd unit."""

import asyncio
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from reconciler.adapters.linux.systemd_bus import SystemdBus
from reconciler.adapters.linux.unit_facts import closest_service, path_of
from reconciler.adapters.linux.unit_set import read_unit
from reconciler.ports.units import Obstacle, UnitObstacle

UNIT_DIRECTORY = Path("run/systemd/system")
UNIT_FILES = (
    Path("etc/systemd/system"),
    UNIT_DIRECTORY,
    Path("usr/local/lib/systemd/system"),
    Path("usr/lib/systemd/system"),
)
"""Where systemd finds units, below the root directory."""

MAX_STARTERS = 40
_STARTERS = ("RequiredBy", "WantedBy", "BoundBy", "TriggeredBy")


async def find_obstacle(bus: SystemdBus, root: Path, unit: str) -> UnitObstacle | None:
    """Return why the cluster cannot manage a unit, or None. `root` is the root directory."""
    facts = await read_unit(bus, unit)
    if facts["LoadState"] == "not-found":
        names = await asyncio.to_thread(_services, root)
        return UnitObstacle(Obstacle.MISSING, closest_service(unit, names))
    if facts["LoadState"] == "masked":
        return UnitObstacle(Obstacle.MASKED, unit)
    if facts["LoadState"] != "loaded":
        return UnitObstacle(Obstacle.BROKEN, unit)
    if facts["Id"] != unit:
        return UnitObstacle(Obstacle.ALIAS, facts["Id"])
    if "/init.d/" in facts["SourcePath"]:
        return UnitObstacle(Obstacle.SYSV, unit)
    if facts["Type"] == "oneshot" and not facts["RemainAfterExit"]:
        return UnitObstacle(Obstacle.ENDS, unit)
    if starter := await _starter_at_boot(bus, unit, facts):
        return UnitObstacle(Obstacle.AT_BOOT, starter)
    return None


def _services(root: Path) -> set[str]:
    """Return the names of the services that have a file.

    This does not ask systemd, which would read all of its units and answer no other request in the
    meantime. On a busy server that takes so long that services cannot be stopped.
    """
    return {path.name for below in UNIT_FILES for path in (root / below).glob("*.service")}


async def _starter_at_boot(bus: SystemdBus, unit: str, facts: Mapping[str, Any]) -> str:
    """Return the unit that causes `unit` to start at boot, which may be `unit` itself, or ""."""
    seen, waiting = {unit}, [unit]
    while waiting and len(seen) <= MAX_STARTERS:
        name = waiting.pop(0)
        found = facts if name == unit else await bus.get(path_of(name), "Unit")
        if str(found["UnitFileState"]).startswith("enabled"):
            return name
        if name.endswith(".target") and found["ActiveState"] == "active":
            return name
        starters = sorted({starter for kind in _STARTERS for starter in found[kind]} - seen)
        seen.update(starters)
        waiting += starters
    return ""
