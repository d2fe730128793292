"""Defines `SpecSet`, the loaded and validated spec objects that all other code works on."""

from bisect import bisect
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from types import MappingProxyType
from typing import Literal, Self, TypeVar, cast

from specs.cluster import Cluster
from specs.document import Document
from specs.errors import Severity, SpecProblem, nearest, suggestion
from specs.group import Group
from specs.listener import Listener
from specs.loading.fields import path_text
from specs.loading.yaml_text import Path, Positions
from specs.monitor import Monitor
from specs.notifier import Notifier
from specs.object_ref import ObjectRef as ObjectRef
from specs.resource import Resource
from specs.server import Server
from specs.server_group import ServerGroup

KINDS: dict[str, type[Document]] = {
    model.KIND: model
    for model in (Cluster, Server, ServerGroup, Group, Resource, Monitor, Notifier, Listener)
}

_MAX_COMPARED = 100
_NEIGHBOURS = 8

D = TypeVar("D", bound=Document)


@dataclass(frozen=True, slots=True)
class LoadedObject:
    """One loaded object: its validated model, its exact text, and its position in the source file.

    `files` maps each file name in the text to the content of that file.
    """

    ref: ObjectRef
    model: Document
    text: str
    source: str
    line: int
    positions: Positions = field(repr=False, compare=False)
    files: Mapping[str, str] = field(default_factory=dict, repr=False)

    def problem(
        self,
        path: Path,
        message: str,
        code: str,
        *,
        at: Literal["key", "value"] = "value",
    ) -> SpecProblem:
        """Return a problem at this object's field. Codes that begin with W are warnings."""
        line, column = (self.positions.key if at == "key" else self.positions.value)(path)
        severity = Severity.WARNING if code.startswith("W") else Severity.ERROR
        return SpecProblem(self.source, line, column, path_text(path), message, code, severity)


@dataclass(frozen=True)
class SpecSet:
    """All objects, in order of kind and name. The set is frozen; build a new one to change it."""

    objects: Mapping[ObjectRef, LoadedObject]

    @classmethod
    def of(cls, loaded: Iterable[LoadedObject]) -> Self:
        ordered = sorted(loaded, key=lambda item: item.ref)
        return cls(MappingProxyType({item.ref: item for item in ordered}))

    def merged(self, newer: "SpecSet", remove: Iterable[ObjectRef] = ()) -> "SpecSet":
        """Return a copy of this set, with the objects in `newer` and without those in `remove`."""
        gone = set(remove)
        both = {**self.objects, **newer.objects}
        return SpecSet.of(item for ref, item in both.items() if ref not in gone)

    def _named(self, kind: type[D]) -> Mapping[str, D]:
        found = {
            ref.name: cast(D, item.model)
            for ref, item in self.objects.items()
            if ref.kind == kind.KIND
        }
        return MappingProxyType(found)

    @cached_property
    def cluster(self) -> Cluster | None:
        """Return the Cluster object, or None if the set does not have exactly one."""
        found = list(self._named(Cluster).values())
        return found[0] if len(found) == 1 else None

    @cached_property
    def servers(self) -> Mapping[str, Server]:
        return self._named(Server)

    @cached_property
    def server_groups(self) -> Mapping[str, ServerGroup]:
        return self._named(ServerGroup)

    @cached_property
    def groups(self) -> Mapping[str, Group]:
        return self._named(Group)

    @cached_property
    def resources(self) -> Mapping[str, Resource]:
        return self._named(Resource)

    @cached_property
    def monitors(self) -> Mapping[str, Monitor]:
        return self._named(Monitor)

    @cached_property
    def notifiers(self) -> Mapping[str, Notifier]:
        return self._named(Notifier)

    @cached_property
    def listeners(self) -> Mapping[str, Listener]:
        return self._named(Listener)

    @cached_property
    def _resources_by_group(self) -> Mapping[str, tuple[Resource, ...]]:
        found: dict[str, list[Resource]] = {}
        for resource in self.resources.values():
            found.setdefault(resource.spec.group, []).append(resource)
        return {group: tuple(resources) for group, resources in found.items()}

    @cached_property
    def _names(self) -> Mapping[str, list[str]]:
        return {kind: sorted(self._named(model)) for kind, model in KINDS.items()}

    def why_missing(self, ref: ObjectRef) -> str:
        """Return a message that `ref` does not exist, with a similar name as a suggestion.

        In a large set, only alphabetically close names are compared. This keeps the check fast when
        one incomplete rename has left many dangling references.
        """
        names = self._names.get(ref.kind, [])
        if len(names) <= _MAX_COMPARED:
            hint = suggestion(ref.name, names)
        else:
            at = bisect(names, ref.name)
            hint = nearest(ref.name, names[max(0, at - _NEIGHBOURS) : at + _NEIGHBOURS])
        return f"there is no {ref.kind} {ref.name!r}{hint}"

    def resources_of(self, group: str) -> tuple[Resource, ...]:
        """Return the group's resources, sorted by name."""
        return self._resources_by_group.get(group, ())

    def eligible_servers(self, group: str) -> tuple[str, ...]:
        """Return the servers that may run the group, the preferred ones first.

        Raises KeyError for an unknown group. Witnesses and names without a Server are left out.
        """
        spec = self.groups[group].spec
        if spec.servers is not None:
            wanted: Iterable[str] = spec.servers
        elif spec.server_groups is not None:
            known = (self.server_groups.get(name) for name in spec.server_groups)
            wanted = [name for found in known if found for name in found.spec.servers]
        else:
            wanted = self.servers
        names = (name for name in dict.fromkeys(wanted) if name in self.servers)
        return tuple(name for name in names if not self.servers[name].spec.witness)
