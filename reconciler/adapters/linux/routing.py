"""Queries BIRD and FRR over their control sockets (`ports.routing.Routing`).

Starting `birdc` or `vtysh` for each query would take longer than the route needs to move.
"""

import asyncio
import json
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from reconciler.first_of import first_of
from reconciler.patience import awake_timeout
from reconciler.ports.host import HostError
from reconciler.ports.routing import RoutingDaemon

ANSWER_S = 3.0
ANSWER_BYTES = 4 << 20
OLDEST_BIRD = 2
_NOT_FOUND = "8001"
_WORKING = {"BGP": "Established", "OSPF": "Running", "RIP": "up"}
_FRR_DAEMONS = ("bgpd", "ospfd", "ripd")

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class _NotRunning(HostError):
    """Raised when no routing daemon listens on the control socket."""


class LinuxRouting:
    """Queries the routing daemons BIRD and FRR.

    Each query opens a new connection, so that a restart of a daemon needs no special handling.
    """

    async def sessions(self, daemon: RoutingDaemon) -> tuple[str, ...]:
        if daemon.kind == "frr":
            return await _frr_sessions(daemon.path, None)
        async with _connected(daemon.path) as streams:
            return tuple(await _bird_sessions(streams))

    async def announced(self, daemon: RoutingDaemon, route: str, interface: str) -> tuple[str, ...]:
        if daemon.kind == "frr":
            return await _frr_sessions(daemon.path, route)
        # A route that was learned from the previous owner must not count as ours.
        own = f'show route {route} where ifname = "{interface}"'
        found = []
        async with _connected(daemon.path) as streams:
            for name, kind in (await _bird_sessions(streams)).items():
                lines = await _ask_bird(streams, f"{own} export '{name}'")
                if kind == "OSPF":  # it announces the addresses of a stub interface by itself
                    lines += await _ask_bird(streams, f"{own} protocol '{name}'")
                if any(line.startswith(f"{route} ") for line in lines):
                    found.append(name)
        return tuple(found)

    async def ended(self, daemon: RoutingDaemon) -> None:
        if daemon.kind == "bird":
            await _closed(daemon.path)
        else:
            names = ("zebra", *_FRR_DAEMONS)
            await first_of(*(_closed(f"{daemon.path}/{name}.vty") for name in names))


@asynccontextmanager
async def _connected(path: str, limit_s: float | None = ANSWER_S) -> AsyncIterator[Streams]:
    who = f"the routing daemon at {path}"
    try:
        async with awake_timeout(limit_s):
            reader, writer = await asyncio.open_unix_connection(path, limit=ANSWER_BYTES)
            try:
                yield reader, writer
            finally:
                writer.close()
    except TimeoutError:
        raise HostError(f"{who} does not answer within {ANSWER_S:g} s") from None
    except (FileNotFoundError, ConnectionRefusedError):
        raise _NotRunning(f"{who} is not running") from None
    except (ConnectionError, asyncio.IncompleteReadError):
        raise HostError(f"{who} closed the connection without answering") from None
    except (OSError, ValueError, asyncio.LimitOverrunError) as error:
        raise HostError(f"{who} cannot be queried: {error}") from error


async def _closed(path: str) -> None:
    """Wait until the daemon closes an idle connection. Wait forever if it is not running."""
    try:
        async with _connected(path, None) as (reader, _):
            while await reader.read(4096):
                pass
    except _NotRunning:
        await asyncio.Event().wait()


async def _bird_sessions(streams: Streams) -> dict[str, str]:
    """Return the type of each working BIRD protocol, by the protocol's name."""
    greeting = re.match(r"BIRD v?((\d+)\S*)", (await _bird_reply(streams[0]))[0])
    if greeting is None:
        raise ValueError("the daemon on this socket is not BIRD")
    if int(greeting[2]) < OLDEST_BIRD:
        raise HostError(f"BIRD {greeting[1]} is too old: version {OLDEST_BIRD} or newer is needed")
    rows = (line.split() for line in await _ask_bird(streams, "show protocols"))
    return {row[0]: row[1] for row in rows if len(row) > 3 and _WORKING.get(row[1]) in row[3:]}


async def _ask_bird(streams: Streams, command: str) -> list[str]:
    streams[1].write(f"{command}\n".encode())
    return await _bird_reply(streams[0])


async def _bird_reply(reader: asyncio.StreamReader) -> list[str]:
    """Return the lines of one reply from BIRD.

    Each line begins with a numeric code or a space. The last line begins with a code followed by a
    space.
    """
    lines = []
    while True:
        line = (await reader.readuntil(b"\n")).decode(errors="replace").rstrip("\n")
        lines.append(line[1:] if line.startswith(" ") else line[5:])
        if re.match(r"\d{4} ", line):
            if line.startswith(("8", "9")) and not line.startswith(_NOT_FOUND):
                raise HostError(f"BIRD refuses: {lines[-1]}")
            return lines


async def _frr_sessions(directory: str, route: str | None) -> tuple[str, ...]:
    """Return FRR's working sessions. With `route`, return only those that advertise it."""
    await _ask_frr(directory, "zebra", "show version")
    found: list[str] = []
    for ask in (_frr_bgp, _frr_ospf, _frr_rip):
        try:
            found += await ask(directory, route)
        except _NotRunning:
            continue  # most servers run only one of them
    return tuple(found)


async def _frr_bgp(directory: str, route: str | None) -> list[str]:
    if route is None:
        peers = await _frr_json(directory, "bgpd", "show bgp neighbors json")
        states = {name: p.get("bgpState") for name, p in peers.items() if isinstance(p, dict)}
        return [name for name, state in states.items() if state == "Established"]
    family = "ipv6" if ":" in route else "ipv4"
    found = await _frr_json(directory, "bgpd", f"show bgp {family} unicast {route} json")
    for path in found.get("paths", ()):
        if path.get("sourced") and path.get("bestpath", {}).get("overall"):
            return list(found.get("advertisedTo") or path.get("advertisedTo") or ())
    return []


async def _frr_ospf(directory: str, route: str | None) -> list[str]:
    if "Full/" not in await _ask_frr(directory, "ospfd", "show ip ospf neighbor"):
        return []
    if route is None:
        return ["ospf"]
    address = re.escape(route.partition("/")[0])
    for kind, label in (("router", "Net"), ("external", "Link State ID")):
        text = await _ask_frr(directory, "ospfd", f"show ip ospf database {kind} self-originate")
        # A withdrawn route stays in the database for a while, with the maximum age.
        current = (entry for entry in text.split("LS age: ") if not entry.startswith("3600"))
        if any(re.search(rf"{label}: {address}\s", entry) for entry in current):
            return ["ospf"]
    return []


async def _frr_rip(directory: str, route: str | None) -> list[str]:
    """Return ["rip"] if FRR advertises `route` over RIP (any own route if None), otherwise [].

    RIP has no sessions. It withdraws a route by giving it the metric 16.
    """
    wanted = re.escape(route) if route else r"\S+"
    text = await _ask_frr(directory, "ripd", "show ip rip")
    return ["rip"] if re.search(rf"\) {wanted} +\S+ +(?!16 )\d+ self", text) else []


async def _frr_json(directory: str, daemon: str, command: str) -> dict[str, Any]:
    """Send a command to an FRR daemon, and return its parsed JSON answer.

    A daemon that is not configured answers with plain text or nothing instead of JSON.
    """
    try:
        return dict(json.loads(await _ask_frr(directory, daemon, command)))
    except ValueError:
        return {}


async def _ask_frr(directory: str, daemon: str, command: str) -> str:
    async with _connected(str(Path(directory, f"{daemon}.vty"))) as (reader, writer):
        writer.write(command.encode() + b"\0")
        answer = await reader.readuntil(b"\0\0\0")
        await reader.readexactly(1)  # the status
        return answer[:-3].decode(errors="replace")
