"""Refuses constraints between groups that cannot all be met. Each message names the groups
involved, and where the conflicting constraint is declared."""

from collections.abc import Iterator, Mapping

from specs.errors import SpecProblem
from specs.group import Group
from specs.loading.yaml_text import Path
from specs.relations import REQUIRE, Relations, named_leader, relations_of
from specs.rules.reference_rules import circles
from specs.spec_set import LoadedObject, ObjectRef, SpecSet

CIRCLES = {
    "with": "the group is colocated with itself",
    "after": "the group is ordered to start after itself",
    "stopAfter": "the group is ordered to stop after itself",
}


def check_relations(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield cycles and contradictions of `with`, `apart`, `after` and `stopAfter`."""
    found = [*_check_cycles(specs)] or [*_check_stop_cycles(specs)]
    yield from found
    if found:
        return  # the other checks are undefined for a cycle
    relations = relations_of(specs.groups)
    for name, group in specs.groups.items():
        yield from _two_leaders(specs, relations, name, group)
        yield from _apart(specs, relations, name, group)
    for leader, followers in relations.followers.items():
        yield from _servers_in_common(specs, leader, followers)
        yield from _exclusion(specs, (leader, *followers))


def _check_cycles(specs: SpecSet) -> Iterator[SpecProblem]:
    for key, verb in CIRCLES.items():
        for circle in circles(_graph(specs.groups, key)):
            links = zip(circle, (*circle[1:], circle[0]), strict=True)
            places = [_entry(specs, name, key, other) for name, other in links]
            told = (f"{n} ({_where(*at)})" for n, at in zip(circle[1:], places[1:], strict=True))
            message = f"{verb}: {' -> '.join((circle[0], *told, circle[0]))}"
            item, path = places[0]
            yield item.problem(path, message, "E0209")


def _check_stop_cycles(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield cycles that mix `with` and `after`, in which no group could start first."""
    groups = specs.groups
    graph = {
        name: [other for other in group.spec.stops_with if other in groups]
        for name, group in groups.items()
    }
    for circle in circles(graph):
        message = (
            f"each group waits for the next (whenStopped): {' -> '.join((*circle, circle[0]))}"
        )
        item = specs.objects[ObjectRef("Group", circle[0])]
        yield item.problem(("metadata", "name"), message, "E0209")


def _graph(groups: Mapping[str, Group], key: str) -> dict[str, list[str]]:
    graph: dict[str, list[str]] = {name: [] for name in groups}
    for name, group in groups.items():
        for found, _, other in group.spec.others():
            required = getattr(other, "rule", REQUIRE) == REQUIRE
            if found == key and required and other.group in groups:
                graph[name].append(other.group)
    return graph


def _two_leaders(
    specs: SpecSet, relations: Relations, name: str, group: Group
) -> Iterator[SpecProblem]:
    """Yield a problem if a group must run with two groups that may be on different servers."""
    leader = relations.leader.get(name)
    for number, entry in enumerate(group.spec.with_groups):
        other = entry.group
        if entry.rule != REQUIRE or other not in specs.groups:
            continue
        if relations.bundle_of(other) != leader:
            first = named_leader(group, specs.groups)
            message = (
                f"{first!r} and {other!r} may run on different servers; name one of them in the "
                "other's `with`"
            )
            path: Path = ("spec", "with", number, "group")
            yield _of(specs, name).problem(path, message, "E0208")


def _apart(specs: SpecSet, relations: Relations, name: str, group: Group) -> Iterator[SpecProblem]:
    """Yield problems for `apart` constraints that cannot be met.

    The two groups may also be required to run together, or have only one server between them.
    """
    for number, entry in enumerate(group.spec.apart):
        other, path = entry.group, ("spec", "apart", number, "group")
        if other not in specs.groups:
            continue
        item = _of(specs, name)
        if other == name:
            yield item.problem(path, "a group cannot list itself in `apart`", "E0208")
        elif relations.bundle_of(name) == relations.bundle_of(other):
            follow = [one for one in (name, other) if one in relations.leader]
            chains = " and ".join(_chain(specs, one) for one in follow)
            message = f"{name!r} and {other!r} must run apart, but are also colocated: {chains}"
            yield item.problem(path, message, "E0208")
        elif any(near.group == other for near in group.spec.with_groups):
            yield item.problem(path, f"{other!r} is listed in both `apart` and `with`", "E0208")
        elif entry.rule == REQUIRE:
            servers = {*specs.eligible_servers(name), *specs.eligible_servers(other)}
            if len(servers) == 1:
                where = _where(_of(specs, other), ("spec", "servers"))
                message = (
                    f"{name!r} and {other!r} ({where}) must be apart, but can both run only on "
                    f"{servers.pop()}"
                )
                yield item.problem(path, message, "E0208")


def _chain(specs: SpecSet, name: str) -> str:
    """Describe a chain of required colocations, such as `web -> app (app.yaml:7) -> db`."""
    said = [name]
    while (following := named_leader(specs.groups[name], specs.groups)) is not None:
        said[-1] += f" ({_where(*_entry(specs, name, 'with', following))})"
        said.append(following)
        name = following
    return " -> ".join(said)


def _servers_in_common(
    specs: SpecSet, leader: str, followers: tuple[str, ...]
) -> Iterator[SpecProblem]:
    """Check that the `followers` can run on the servers of the group `leader`.

    Yield an error if a follower has no server in common with the leader and the earlier followers.
    Yield a warning if it can run on only some of the leader's servers.
    """
    everywhere = specs.eligible_servers(leader)
    common, before = set(everywhere), [leader]
    for name in followers:
        own = set(specs.eligible_servers(name))
        item, path = _entry(specs, name, "with", None)
        if not own or not common:
            continue  # another rule says why
        if not common & own:
            where = _where(_of(specs, leader), ("spec", "servers"))
            message = (
                f"no server may run {name!r} ({', '.join(sorted(own))}) together with "
                f"{', '.join(map(repr, before))} ({', '.join(sorted(common))}; {where})"
            )
            yield item.problem(path, message, "E0208")
            continue
        common, before = common & own, [*before, name]
        if alone := [server for server in everywhere if server not in own]:
            message = (
                f"{leader!r} may also run on {', '.join(alone)}, where {name!r} may not: the two "
                "groups cannot run together there"
            )
            yield item.problem(path, message, "W0618")


def _exclusion(specs: SpecSet, bundle: tuple[str, ...]) -> Iterator[SpecProblem]:
    """Yield problems for groups that must share a server although `exclusion` forbids that."""
    alone = [name for name in bundle if specs.groups[name].spec.exclusion == REQUIRE]
    for name in alone[1:]:
        where = _where(_of(specs, alone[0]), ("spec", "exclusion"))
        message = (
            f"`exclusion` forbids this group to share a server with {alone[0]!r} ({where}), but "
            "the two are colocated"
        )
        yield _of(specs, name).problem(("spec", "exclusion"), message, "E0208")


def _of(specs: SpecSet, group: str) -> LoadedObject:
    return specs.objects[ObjectRef("Group", group)]


def _entry(specs: SpecSet, name: str, key: str, other: str | None) -> tuple[LoadedObject, Path]:
    """Return the object and field path at which group `name` refers to group `other`.

    If `other` is None, the group's first required colocation is used.
    """
    wanted = other or named_leader(specs.groups[name], specs.groups)
    for found, number, entry in specs.groups[name].spec.others():
        if found == key and entry.group == wanted:
            return _of(specs, name), ("spec", key, number, "group")
    return _of(specs, name), ("spec", key)


def _where(item: LoadedObject, path: Path) -> str:
    line, _ = item.positions.value(path)
    return f"{item.source}:{line}"
