"""Checks that names refer to existing objects, and that dependencies have no cycles."""

from collections.abc import Iterator, Mapping
from graphlib import CycleError, TopologicalSorter

from specs.errors import SpecProblem
from specs.loading.yaml_text import Path
from specs.spec_set import LoadedObject, ObjectRef, SpecSet


def check_references(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield a problem for each reference to an object that does not exist."""
    for name, server_group in specs.server_groups.items():
        item = specs.objects[ObjectRef("ServerGroup", name)]
        yield from _each(item, ("spec", "servers"), server_group.spec.servers, specs, "Server")
    for name, group in specs.groups.items():
        item = specs.objects[ObjectRef("Group", name)]
        servers, server_groups = group.spec.servers or (), group.spec.server_groups or ()
        yield from _each(item, ("spec", "servers"), servers, specs, "Server")
        yield from _each(item, ("spec", "serverGroups"), server_groups, specs, "ServerGroup")
        for key, number, other in group.spec.others():
            yield from _one(item, ("spec", key, number, "group"), other.group, specs, "Group")
        if not specs.resources_of(name):
            yield item.problem(("metadata", "name"), "the group has no resources", "W0603")
    for name, resource in specs.resources.items():
        item = specs.objects[ObjectRef("Resource", name)]
        yield from _one(item, ("spec", "group"), resource.spec.group, specs, "Group")
        yield from _dependencies(item, resource.spec.group, resource.spec.depends_on or (), specs)


def check_eligible(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield a problem for each group that no server may run, or that lists a witness."""
    for name, group in specs.groups.items():
        item = specs.objects[ObjectRef("Group", name)]
        listed = enumerate(group.spec.servers or ())
        witnesses = [
            (n, s) for n, s in listed if s in specs.servers and specs.servers[s].spec.witness
        ]
        for number, server in witnesses:
            message = f"{server} is a witness, which runs no group: remove it from this list"
            yield item.problem(("spec", "servers", number), message, "E0205")
        if witnesses or specs.eligible_servers(name):
            continue
        key = "serverGroups" if group.spec.server_groups is not None else "servers"
        reason = "none of its servers exists" if specs.servers else "the specs contain no Server"
        if any(server.spec.witness for server in specs.servers.values()):
            reason = "each of its servers is missing or a witness"
        yield item.problem(("spec", key), f"no server may run this group: {reason}", "E0205")


def check_cycles(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield one problem for each cycle of `dependsOn`, listed from the cycle's first resource."""
    for group in sorted({resource.spec.group for resource in specs.resources.values()}):
        members = {item.metadata.name: item for item in specs.resources_of(group)}
        graph = {
            name: [other for other in item.spec.depends_on or () if other in members]
            for name, item in members.items()
        }
        for circle in circles(graph):
            first, then = circle[0], circle[1 % len(circle)]
            depends_on = members[first].spec.depends_on or ()
            item = specs.objects[ObjectRef("Resource", first)]
            message = f"the resource depends on itself: {' -> '.join((*circle, first))}"
            path: Path = ("spec", "dependsOn", depends_on.index(then))
            yield item.problem(path, message, "E0202")


def circles(graph: Mapping[str, list[str]]) -> Iterator[list[str]]:
    """Yield disjoint cycles of a graph until the remainder is acyclic."""
    while circle := _find_cycle(graph):
        yield circle
        gone = set(circle)
        graph = {
            name: [other for other in others if other not in gone]
            for name, others in graph.items()
            if name not in gone
        }


def _find_cycle(graph: Mapping[str, list[str]]) -> list[str]:
    """Return one dependency cycle, or an empty list if there is none.

    Each resource in the list depends on the next. The alphabetically first name comes first.
    """
    try:
        TopologicalSorter(graph).prepare()
    except CycleError as error:
        names: list[str] = error.args[1][:0:-1]
        start = names.index(min(names))
        return names[start:] + names[:start]
    return []


def _one(
    item: LoadedObject, path: Path, name: str, specs: SpecSet, kind: str
) -> Iterator[SpecProblem]:
    if ObjectRef(kind, name) not in specs.objects:
        yield item.problem(path, specs.why_missing(ObjectRef(kind, name)), "E0201")


def _each(
    item: LoadedObject, path: Path, names: tuple[str, ...], specs: SpecSet, kind: str
) -> Iterator[SpecProblem]:
    for number, name in enumerate(names):
        yield from _one(item, (*path, number), name, specs, kind)


def _dependencies(
    item: LoadedObject, group: str, names: tuple[str, ...], specs: SpecSet
) -> Iterator[SpecProblem]:
    for number, name in enumerate(names):
        path: Path = ("spec", "dependsOn", number)
        other = specs.resources.get(name)
        if other is None:
            yield from _one(item, path, name, specs, "Resource")
        elif other.spec.group != group:
            message = f"{name!r} is in group {other.spec.group!r}, not in {group!r}"
            yield item.problem(path, message, "E0203")
