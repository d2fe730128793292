"""Indexes the colocation and anti-affinity constraints of a set of specs, for checks and
decisions."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from specs.group import Group

REQUIRE, PREFER = "require", "prefer"


@dataclass(frozen=True, slots=True)
class Relations:
    """The combined colocation (`with`) and anti-affinity (`apart`) constraints of all groups.

    Required colocations form chains. The group at the end of a chain is the leader, and only the
    leader chooses the server. `leader` maps each following group to its leader, and `followers`
    maps each leader to its followers.

    `apart` lists each anti-affinity in both directions, with True if it is required. `near` maps a
    group to the groups that it prefers to run with. `waited_for` lists the leaders that stop only
    after one of their followers. `has_stop_order` is true if any group must stop after another.
    """

    leader: Mapping[str, str] = field(default_factory=dict)
    followers: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    apart: Mapping[str, Mapping[str, bool]] = field(default_factory=dict)
    near: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    waited_for: frozenset[str] = frozenset()
    has_stop_order: bool = False

    @property
    def is_empty(self) -> bool:
        """Return whether there are no placement constraints between groups."""
        return not (self.leader or self.apart or self.near or self.has_stop_order)

    def bundle_of(self, group: str) -> str:
        """Return the group that chooses the server for `group`, which may be `group` itself."""
        return self.leader.get(group, group)

    def bound_to(self, group: str) -> tuple[str, ...]:
        """Return the groups whose location restricts where `group` may run."""
        leader = self.leader.get(group)
        apart = (other for other, required in self.apart.get(group, {}).items() if required)
        return (*([leader] if leader else []), *apart)


def relations_of(groups: Mapping[str, Group]) -> Relations:
    """Return the constraints between `groups`. References to unknown groups are ignored."""
    leader = _leaders({name: named_leader(group, groups) for name, group in groups.items()})
    followers: dict[str, list[str]] = {}
    for name in sorted(leader):
        followers.setdefault(leader[name], []).append(name)
    apart: dict[str, dict[str, bool]] = {}
    near: dict[str, tuple[str, ...]] = {}
    for name, group in sorted(groups.items()):
        for entry in group.spec.apart:
            if entry.group not in groups or entry.group == name:
                continue
            for one, other in ((name, entry.group), (entry.group, name)):
                known = apart.setdefault(one, {})
                known[other] = known.get(other, False) or entry.rule == REQUIRE
        preferred = (e.group for e in group.spec.with_groups if e.rule == PREFER)
        if found := tuple(other for other in preferred if other in groups and other != name):
            near[name] = found
    led = {name: tuple(found) for name, found in followers.items()}
    waited_for = frozenset(
        name
        for name, found in led.items()
        if any(entry.group in found for entry in groups[name].spec.stop_after)
    )
    has_stop_order = any(group.spec.stop_after for group in groups.values())
    return Relations(leader, led, apart, near, waited_for, has_stop_order)


def named_leader(group: Group, groups: Mapping[str, Group]) -> str | None:
    """Return the first group that `group` is required to run with, or None if there is none."""
    named = (e.group for e in group.spec.with_groups if e.rule == REQUIRE and e.group in groups)
    return next(named, None)


def _leaders(named: Mapping[str, str | None]) -> dict[str, str]:
    """Map each group to its leader, the group at the end of its chain of required colocations."""
    ends: dict[str, str] = {}
    for name in sorted(named):
        way: dict[str, None] = {}
        at = name
        while at not in ends and at not in way:
            way[at] = None
            at = named[at] or at
        end = ends.get(at, at)
        ends.update(dict.fromkeys(way, end))
    return {name: end for name, end in ends.items() if name != end}
