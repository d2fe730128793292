"""Keeps Galera and Redis from replacing data that was on a server before it became a replica.

Both copy the primary's data over their own without asking, and their agents may choose an empty
server as the first primary.
"""

import re
from collections.abc import Mapping
from contextlib import suppress

from reconciler.plugin import Place
from reconciler.ports.host import HostError
from reconciler.resources._ocf_state import read_text

GALERA, REDIS = "heartbeat:galera", "heartbeat:redis"
TIMEOUT_S = 20.0
MARKER = ".clusterctl-instance"
"""A file in the directory of Redis. It says that the cluster manages the data beside it."""

_SYSTEM_DATABASES = {"mysql", "performance_schema", "sys", "lost+found"}
_GALERA_FILES = {"grastate.dat", "galera.cache"}
_EMPTY_DUMP_BYTES = 4096
"""A dump without keys is smaller, so a larger one need not be read."""


async def _entries(place: Place, directory: str, depth: int) -> list[tuple[str, int, str]]:
    """Return the kind, size and relative path of each entry. Raises `HostError`."""
    levels = ("-mindepth", "1", "-maxdepth", str(depth))
    command = ("find", f"{directory}/", *levels, "-printf", r"%Y %s %P\0")
    code, output = await place.host.daemons.run(command, TIMEOUT_S)
    if code and "No such file" not in output:
        raise HostError(f"{directory} cannot be listed: {output.strip()[:200]}")
    found = (re.fullmatch(r"(\w) (\d+) (.+)", line, re.DOTALL) for line in output.split("\0"))
    return [(one[1], int(one[2]), one[3]) for one in found if one]


async def why_galera_must_not_join(place: Place, settings: Mapping[str, str]) -> str:
    """Explain which databases a state transfer would overwrite; "" if none. Raises `HostError`."""
    members = settings.get("wsrep_cluster_address", "").removeprefix("gcomm://").split(",")
    pairs = re.findall(r"([^\s:;]+)\s*:\s*([^\s;]+)", settings.get("cluster_host_map", ""))
    names = {member: server for server, member in pairs}
    last = members[-1].strip()
    has_primary = place.siblings().has_primary()
    if names.get(last, last) == place.server and not has_primary:
        return ""  # without any history, the agent bootstraps here
    directory = settings.get("datadir") or "/var/lib/mysql"
    entries = await _entries(place, directory, 1)
    if any(name in _GALERA_FILES for _, _, name in entries):
        return ""
    folders = (name for kind, _, name in entries if kind == "d" and name[0] not in ".#")
    if not (own := sorted(set(folders) - _SYSTEM_DATABASES)):
        return ""
    advice = f"move {directory} aside"
    if not has_primary:
        advice = f"to keep it, list {place.server} last in wsrep_cluster_address; else {advice}"
    return f"Galera would overwrite the database {own[0]} in {directory}; {advice}"


async def _redis_directory(place: Place, settings: Mapping[str, str]) -> tuple[str, str]:
    """Return the data directory and the name of the dump, as the agent finds them."""
    text = await read_text(place, settings.get("config") or "/etc/redis/redis.conf")
    found = dict(re.findall(r"""^[ \t]*(dir|dbfilename)[ \t]+["']?([^"'\s]+)""", text, re.M))
    directory = found.get("dir", "")
    return (
        directory.rstrip("/") if directory.startswith("/") else "/var/lib/redis",
        found.get("dbfilename", "dump.rdb"),
    )


async def is_new_redis(place: Place, settings: Mapping[str, str]) -> bool:
    """Return whether this server's Redis has never been an instance, under any name."""
    directory, _ = await _redis_directory(place, settings)
    return place.elsewhere().is_new and not await read_text(place, f"{directory}/{MARKER}")


async def why_redis_must_not_start(place: Place, settings: Mapping[str, str]) -> str:
    """Explain which keys a replica would discard; "" if none. Raises `HostError`."""
    directory, dump = await _redis_directory(place, settings)
    if not await is_new_redis(place, settings):
        return ""
    for kind, size, name in await _entries(place, directory, 2):
        is_dump = name == dump or name.endswith(".base.rdb")
        if kind != "f" or not size or not (is_dump or name.endswith(".aof")):
            continue
        path = f"{directory}/{name}"
        if not is_dump or size > _EMPTY_DUMP_BYTES or await _has_keys(place, path):
            advice = "move it aside"
            if not place.siblings().has_primary():
                advice = f"to keep it, run Redis as a primary at the first apply; else {advice}"
            return f"as a replica, Redis would discard the data in {path}; {advice}"
    return ""


async def _has_keys(place: Place, dump: str) -> bool:
    _, output = await place.host.daemons.run(("redis-check-rdb", dump), TIMEOUT_S)
    return "[info] 0 keys read" not in output


async def mark_redis(place: Place, settings: Mapping[str, str]) -> None:
    """Note that the data is the cluster's, so that a renamed resource still starts."""
    directory, _ = await _redis_directory(place, settings)
    with suppress(HostError):  # without the marker, only a rename needs an operator
        await place.host.daemons.write(f"{directory}/{MARKER}", "This Redis is replicated.\n")
