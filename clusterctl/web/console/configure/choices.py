"""Collects the values that a field may take: names in the specs, and what the servers have."""

import asyncio
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass

from clusterctl.client.connection import Connection
from clusterctl.client.logs import REPLY_TIMEOUT_S, asking
from clusterctl.language import _
from reconciler.decide.records.logs import LogBatch, LogQuery
from specs.loading.yaml_text import Path
from specs.monitor import PLAIN_TARGETS

_LOOK_EVERY_S = 0.05

Choices = dict[str, dict[str, str]]
"""Maps each kind of choice to its values, and each value to a remark."""

_KEYS = {
    "interface": ("interface",),
    "disk": ("device", "devices", "byServer"),
    "unit": ("unit", "units"),
    "agent": ("agent",),
    "fence-agent": ("program",),
    "network": ("network", "networks"),
    "target": ("target", "activeWith"),
    "Server": ("server", "servers"),
    "ServerGroup": ("serverGroup", "serverGroups"),
    "Group": ("group", "groups"),
    "Resource": ("resource", "dependsOn", "standbyOf"),
    "Monitor": ("monitors",),
}
_KINDS = {key: kind for kind, keys in _KEYS.items() for key in keys}
_KINDS_OF_KEYS = {"devices": "Server", "byServer": "Server", "parameters": "parameter"}
_WITH_LOCAL_USER = ("resource/application", "resource/job", "monitor/custom")


def kinds_for(topic: str, path: Path) -> tuple[str, str]:
    """Return which kind of suggestions to offer for a field's keys, and which for its values.

    "" means that there are no suggestions.
    """
    key = str(path[-1]) if path and "watchdog" not in path else ""
    if key == "addresses":
        return ("network", "address") if topic == "Server" else ("Server", "")
    if key == "user" and topic in _WITH_LOCAL_USER:
        return "", "user"
    return _KINDS_OF_KEYS.get(key, ""), _KINDS.get(key, "")


def in_specs(refs: Iterable[str], networks: Mapping[str, str]) -> Choices:
    found: Choices = defaultdict(dict, network=dict(networks))
    for ref in sorted(refs):
        kind, name = ref.split("/", 1)
        found[kind][name] = ""
        if kind in ("Group", "Resource"):
            found["target"][f"{kind.lower()}/{name}"] = ""
    found["target"] |= dict.fromkeys(PLAIN_TARGETS, "")
    return dict(found)


@dataclass(frozen=True)
class Scan:
    """The servers' responses to a query. `silent` lists the servers that did not respond."""

    answers: Mapping[str, Choices]
    silent: tuple[str, ...]

    def merged(self) -> Choices:
        """Return the values found on any server.

        A value that only some servers have gets a remark that names those servers.
        """
        found: Choices = defaultdict(dict)
        for answer in self.answers.values():
            for kind, values in answer.items():
                for value in sorted(values.keys() - found[kind].keys()):
                    have = [
                        name for name, one in self.answers.items() if value in one.get(kind, ())
                    ]
                    only = _("only on {servers}", servers=", ".join(have))
                    remarks = (values[value], only if len(have) < len(self.answers) else "")
                    found[kind][value] = " · ".join(filter(None, remarks))
        return dict(found)


async def ask_servers(connection: Connection, servers: Collection[str], query: LogQuery) -> Scan:
    """Query the servers, including those without a session.

    A newly joined server has no session until it has a spec.
    """
    query = query.model_copy(update={"agent": True})
    latest: Mapping[str, LogBatch] = {}
    with suppress(TimeoutError):
        async with (
            asyncio.timeout(REPLY_TIMEOUT_S),
            asking(connection, servers, query, on_silence=lambda _reason: None) as answers,
        ):
            while len(latest := answers.latest) < len(servers):
                await connection.clock.sleep(_LOOK_EVERY_S)
    found = {name: one.choices for name, one in sorted(latest.items()) if one.choices}
    return Scan(found, tuple(sorted(set(servers) - found.keys())))


async def scan_servers(connection: Connection, servers: Collection[str]) -> Scan:
    """Return the interfaces, addresses, disks, units, agents and users of these servers."""
    scan = await ask_servers(connection, servers, LogQuery(topic="choices"))
    for found in scan.answers.values():
        found["address"] = {
            address.partition("/")[0]: interface
            for interface, addresses in found.get("interface", {}).items()
            for address in addresses.split()
        }
    return scan
