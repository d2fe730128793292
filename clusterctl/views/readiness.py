"""Shows which servers lack a prerequisite of a group, and what differs between servers.

The servers check this without starting anything (`ServerReadiness`), so the results are hints and
may be wrong.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import groupby
from types import MappingProxyType
from typing import Any

from clusterctl.views.stored import StoredRecords
from reconciler.decide.records.readiness import Lack, LackCode, ReadinessWarning, ServerReadiness
from specs.instances import instance_name, plain_name

_SENTENCES: Mapping[str, str] = MappingProxyType(
    {
        LackCode.PROGRAM: "{name} is missing on that server",
        LackCode.NOT_EXECUTABLE: "{name} cannot be executed on that server",
        LackCode.INTERPRETER: "interpreter {name} is missing on that server",
        LackCode.USER: "user {name} is missing on that server",
        LackCode.USER_GROUP: "user group {name} is missing on that server",
        LackCode.DIRECTORY: "directory {name} is missing on that server",
        LackCode.FILE: "file {name} is missing on that server",
        LackCode.DEVICE: "device {name} is missing on that server",
        LackCode.FILE_SYSTEM: "that server's kernel does not support {name}",
        LackCode.KERNEL_MODULE: "kernel module {name} is missing on that server",
        LackCode.INTERFACE: "interface {name} is missing on that server",
        LackCode.SUBNET: "no interface on that server has a subnet that contains {name}",
        LackCode.PORT: "another program listens on {name} on that server",
        LackCode.UNIT: "unit {name} is missing on that server",
        LackCode.AGENT: "agent {name} is missing on that server",
        LackCode.REFUSED: "{name} rejects its parameters on that server",
        LackCode.OTHER: "{name}",
    }
)
_NOT_TO_HAVE = (LackCode.SUBNET, LackCode.PORT, LackCode.REFUSED, LackCode.OTHER)
"""Kinds of prerequisite for which the wording that another server *has* it makes no sense."""


@dataclass(frozen=True, slots=True)
class Unready:
    """A group, and the missing prerequisites that would prevent its start on one server."""

    group: str
    server: str
    lacks: tuple[Lack, ...]
    texts: tuple[str, ...]
    runs_there: bool = False

    def __str__(self) -> str:
        where = "start again on" if self.runs_there else "go to"
        return f"{self.group} can't {where} {self.server}: {'; '.join(self.texts)}"

    def to_json(self) -> dict[str, Any]:
        return {
            "server": self.server,
            "text": str(self),
            "lacks": [{"code": lack.code, "name": lack.name} for lack in self.lacks],
        }


def unready(group: str, records: StoredRecords) -> tuple[Unready, ...]:
    """Return the servers that currently report a missing prerequisite of the group."""
    owned = records.groups.get(group)
    owner = owned.owner if owned is not None else None
    found = []
    for server, own in groupby(records.lacks_of.get(group, ()), key=lambda each: each[0]):
        lacks = {lack: resource for _, resource, lack in own if _is_current(records, server)}
        texts = tuple(_text(lack, resource, records) for lack, resource in lacks.items())
        if lacks:
            found.append(Unready(group, server, tuple(lacks), texts, server == owner))
    return tuple(found)


def warnings_of(group: str, records: StoredRecords) -> tuple[ReadinessWarning, ...]:
    """Return the warnings that servers report for the resources of a group."""
    found: dict[str, list[ReadinessWarning]] = {}
    for server, warning in records.warnings_of.get(group, ()):
        if _is_current(records, server):
            found.setdefault(server, []).append(warning)
    return merged_warnings(found)


def merged_warnings(
    by_server: Mapping[str, Iterable[ReadinessWarning]],
) -> tuple[ReadinessWarning, ...]:
    """Merge identical warnings, and prefix each with the names of the servers that reported it."""
    servers: dict[ReadinessWarning, list[str]] = {}
    for server, warnings in sorted(by_server.items()):
        for warning in dict.fromkeys(warnings):
            servers.setdefault(warning, []).append(server)
    return tuple(
        warning.model_copy(update={"text": f"{', '.join(names)}: {warning.text}"})
        for warning, names in servers.items()
    )


def reports(records: StoredRecords) -> dict[str, ServerReadiness]:
    """Return the readiness reports from each server's current boot, by server name."""
    found = sorted(records.server_readiness.items())
    return {server: said for server, said in found if _is_current(records, server)}


def _is_current(records: StoredRecords, server: str) -> bool:
    session = records.sessions.get(server)
    return session is not None and session.boot_id == records.server_readiness[server].boot_id


def _text(lack: Lack, resource: str, records: StoredRecords) -> str:
    sentence = _SENTENCES.get(lack.code, "{code} {name} is missing on that server")
    text = sentence.format(code=lack.code, name=lack.name)
    text += f": {lack.detail}" if lack.detail else ""
    holders = [
        server
        for server in records.checkers_of.get(resource, ())
        if _is_current(records, server)
        and not any(
            lack in records.server_readiness[server].lacks.get(name, ())
            for name in (resource, instance_name(resource, server))
        )
    ]
    if not holders or lack.code in _NOT_TO_HAVE:
        return text
    return f"{text} ({' and '.join(holders)} {'has' if len(holders) == 1 else 'have'} it)"


@dataclass(frozen=True, slots=True)
class Difference:
    """A fact that is not the same on all servers, such as the version of a program."""

    what: str
    servers: Mapping[str, tuple[str, ...]]
    resources: tuple[str, ...]

    def __str__(self) -> str:
        found = (f"{value} on {' and '.join(names)}" for value, names in self.servers.items())
        return f"{self.what} differs: {', '.join(found)} (for {', '.join(self.resources)})"


def differences(records: StoredRecords) -> Iterator[Difference]:
    """Yield the facts, such as versions, that differ between the servers of a resource."""
    found: dict[tuple[str, tuple[tuple[str, tuple[str, ...]], ...]], list[str]] = {}
    said = reports(records)
    for resource in sorted({plain_name(name) for one in said.values() for name in one.facts}):
        facts = {
            server: one.facts.get(instance_name(resource, server)) or one.facts.get(resource, {})
            for server, one in said.items()
        }
        for what in sorted({key for values in facts.values() for key in values}):
            servers: dict[str, tuple[str, ...]] = {}
            for server, values in facts.items():
                if what in values:
                    servers[values[what]] = (*servers.get(values[what], ()), server)
            if len(servers) > 1:
                found.setdefault((what, tuple(servers.items())), []).append(resource)
    for (what, by_value), resources in found.items():
        yield Difference(what, dict(by_value), tuple(resources))
