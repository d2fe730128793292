"""Reads carrier, speed and bond members of a network interface from sysfs."""

import os

from reconciler.probe.answer import Answer
from reconciler.probe.child import NoAnswer, answer_of
from reconciler.probe.result import Result, Settings, found

INTERFACES = "/sys/class/net"


async def probe(settings: Settings, timeout_s: float) -> Answer:
    """Check a link. Settings: interface, speed (minimum Mbit/s), members (minimum number)."""
    name = settings["interface"]
    try:
        # These files ask the card's driver, which can hang in the kernel.
        return await answer_of(("link", name), lambda: examine(settings), timeout_s * 0.9)
    except NoAnswer:
        return found(Result.TIMEOUT, f"the kernel does not answer queries about {name}")


def examine(settings: Settings) -> Answer:
    name = settings["interface"]
    if not os.path.isdir(f"{INTERFACES}/{name}"):
        known = ", ".join(sorted(os.listdir(INTERFACES)))
        return found(Result.DOWN, f"there is no interface {name}; the interfaces are {known}")
    if trouble := _trouble(name):
        return found(Result.DOWN, f"{name} {trouble}")
    members = _read(name, "bonding/slaves").split()
    lost = [one for one in members if _read(one, "bonding_slave/mii_status") != "up"]
    working = len(members) - len(lost)
    count = f"{working} of {len(members)} members of {name} work"
    count += f"; down: {', '.join(lost)}" if lost else ""
    if settings["members"] and not members:
        return found(Result.MISCONFIGURED, f"{name} is not a bond: remove minMembers")
    if working < (settings["members"] or 0):
        return found(Result.DOWN, count)
    if lost:
        return found(Result.DEGRADED, count)
    speed = int(_read(name, "speed") or -1)
    pace = f"at {speed} Mbit/s" if speed > 0 else "at an unknown speed"
    if settings["speed"] and speed < settings["speed"]:
        return found(Result.DEGRADED, f"{name} runs {pace}; minSpeed is {settings['speed']}")
    return found(Result.OK, f"{name} is up {pace}")


def _trouble(name: str) -> str:
    carrier = _read(name, "carrier")
    if carrier != "1":
        return "has no carrier" if carrier else "is administratively down"
    return "is dormant" if _read(name, "operstate") == "dormant" else ""


def _read(interface: str, fact: str) -> str:
    """Read a sysfs attribute. Return "" if the interface lacks it or it is unavailable now."""
    try:
        with open(f"{INTERFACES}/{interface}/{fact}") as file:
            return file.read().strip()
    except OSError:
        return ""
