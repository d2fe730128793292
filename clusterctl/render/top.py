"""Renders the screen of `top`: problems, servers, and resources sorted by usage."""

from collections.abc import Callable, Mapping
from typing import Any

from clusterctl.text.style import Style
from clusterctl.text.table import clean, table
from clusterctl.text.translating import phrases
from clusterctl.views.health import WORDS, Health
from reconciler.decide.records.logs import ServerUsage
from specs.instances import instance_name

Row = dict[str, Any]
ORDERS: Mapping[str, Callable[[Row], Any]] = {
    "cpu": lambda row: -(row["cpu"] or 0),
    "memory": lambda row: -(row["memory"] or 0),
    "name": lambda row: (row["group"], row["name"]),
}
_MAX_PROBLEMS = 4


def top_json(health: Health, usage: Mapping[str, ServerUsage], order: str) -> dict[str, list[Row]]:
    """Return the JSON document of `top -o json`. Unknown values are None."""
    usage = {
        s.name: usage[s.name] for s in health.servers if s.state == "online" and s.name in usage
    }
    servers, resources = [], []
    for server in health.servers:
        used = usage.get(server.name)
        servers.append(
            {
                "name": server.name,
                "state": server.state,
                "groups": server.groups,
                "cpu": used and round(used.cpu, 1),
                "load": used and round(used.load, 2),
                "memory": used and used.memory,
                "memoryTotal": used and used.memory_total,
            }
        )
    for group in health.groups:
        places = [(group.owner, r.name, r) for r in group.resources if r.active_on is None]
        places += [
            (one.server, instance_name(r.name, one.server), r)
            for one in group.instances
            for r in one.resources
        ]
        for where, name, resource in places:
            there = usage.get(where or "")
            own = there.resources.get(name) if there else None
            resources.append(
                {
                    "name": resource.name,
                    "group": group.name,
                    "state": resource.state,
                    "server": where,
                    "restarts": resource.restarts,
                    "cpu": own and round(own.cpu, 1),
                    "memory": own and own.memory,
                    "processes": own and own.processes,
                }
            )
    return {"servers": servers, "resources": sorted(resources, key=ORDERS[order])}


def top_lines(name: str, health: Health, shown: Mapping[str, list[Row]], style: Style) -> list[str]:
    word = WORDS[health.severity]
    lines = [f"Cluster {name}  {style.mark(word, word.upper())}  specs r{health.revision}"]
    for one in health.attention[:_MAX_PROBLEMS]:
        lines += ["  " + style.mark(WORDS[one.severity], clean(f"{one.subject}: {one.text}"))]
    if len(health.attention) > _MAX_PROBLEMS:
        lines.append(f"  and {len(health.attention) - _MAX_PROBLEMS} more: clusterctl status")
    servers = [
        (
            *(row["name"], style.mark(row["state"]), _cell(row["cpu"]), _cell(row["load"])),
            *(_size(row["memory"]), _size(row["memoryTotal"]), ",".join(row["groups"])),
        )
        for row in shown["servers"]
    ]
    resources = [
        (
            *(row["name"], row["group"], style.mark(row["state"]), _cell(row["server"])),
            *(_cell(row["cpu"]), _size(row["memory"]), _cell(row["processes"])),
            _cell(row["restarts"]),
        )
        for row in shown["resources"]
    ]
    lines = list(map(phrases, lines))
    lines += ["", *table(("SERVER", "STATE", "CPU%", "LOAD", "MEMORY", "OF", "GROUPS"), servers)]
    headers = ("RESOURCE", "GROUP", "STATE", "ON", "CPU%", "MEMORY", "PROCS", "RESTARTS")
    return [style.plain(line) for line in (*lines, "", *table(headers, resources))]


def _cell(value: object) -> str:
    return "" if value is None else str(value)


def _size(size: int | None) -> str:
    if size is None:
        return ""
    return f"{size / 2**30:.1f}GiB" if size >= 2**30 else f"{size / 2**20:.0f}MiB"
