"""Applies the colocation (`with`) and anti-affinity (`apart`) rules between groups.

These rules affect only placement, never the safety checks. A running group is stopped to satisfy a
rule only if a suitable server can take it.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from reconciler.decide.mirrors.eligibility import missing_copies
from reconciler.decide.records import Ownership, Phase, Wanted
from reconciler.decide.servers.membership import Standing, standing
from reconciler.decide.servers.proofs import proof_of_stop
from reconciler.decide.snapshot import Snapshot


@dataclass(slots=True)
class Places:
    """The location of each group, updated as a decision plans one group after another.

    A group that is proven stopped has no location until a server gets it. `leaving` are groups that
    are about to move.
    """

    on: dict[str, str] = field(default_factory=dict)
    leaving: set[str] = field(default_factory=set)

    def note(self, record: Ownership) -> None:
        """Record the group's planned server, so that later placements take it into account."""
        self.leaving.discard(record.group)
        if record.owner is None:
            self.on.pop(record.group, None)
            return
        self.on[record.group] = record.owner
        if record.releasing and record.wanted is Wanted.ONLINE:
            self.leaving.add(record.group)


def places_of(snapshot: Snapshot) -> Places:
    """Return the stored locations of all groups; empty if there are no placement constraints."""
    places = Places()
    if snapshot.specs.relations.is_empty:
        return places
    for _, stored in sorted(snapshot.ownerships.items()):
        if proof_of_stop(snapshot, stored.record) is None:
            places.note(stored.record)
    return places


def planning_order(snapshot: Snapshot, groups: Iterable[str]) -> list[str]:
    """Return the groups in the order in which they are placed.

    A group comes before the groups that follow it by colocation. Next, groups with an owner come
    before groups without one. Next, groups without placement relations of their own come first.
    Remaining ties are sorted by name.
    """
    relations, names = snapshot.specs.relations, sorted(groups)
    if relations.is_empty:
        return names

    def rank(name: str) -> tuple[bool, bool, bool]:
        stored, spec = snapshot.ownerships.get(name), snapshot.specs.groups[name].spec
        gives_way = bool(spec.apart or spec.with_groups)
        is_new = stored is None or stored.record.owner is None
        return name in relations.leader, is_new, gives_way

    return sorted(names, key=rank)


def ruled_out(snapshot: Snapshot, group: str, server: str, places: Places) -> str | None:
    """Explain which other group prevents placing `group` on the server; None if none does."""
    relations = snapshot.specs.relations
    leader = relations.leader.get(group)
    there = places.on.get(leader) if leader else None
    if there is not None and leader in places.leaving:
        return f"the group must run with group {leader}, which is leaving {there}"
    if there not in (None, server):
        return f"the group must run with group {leader}, which is on {there}"
    for other, required in relations.apart.get(group, {}).items():
        if required and places.on.get(other) == server:
            return f"the group must not share a server with group {other}, which is there"
    return None


def left_behind(
    snapshot: Snapshot, group: str, server: str, places: Places, among: Sequence[str] = ()
) -> str | None:
    """Explain which colocated group could not move to the server with `group`; None if all can.

    If `among` is given, only those colocated groups are checked.
    """
    relations = snapshot.specs.relations
    for other in among or relations.followers.get(group, ()):
        if not _is_wanted(snapshot, other):
            continue
        if server not in snapshot.specs.servers_of(other):
            return f"the colocated group {other} may not run there"
        for rival in incompatible(snapshot, other):
            if places.on.get(rival) == server:
                return f"the colocated group {other} must not share a server with group {rival}"
        lacking = missing_copies(snapshot, other, (server,)).get(server)
        if lacking is not None:
            return f"the colocated group {other} cannot run there: {lacking}"
    return None


def incompatible(snapshot: Snapshot, group: str) -> list[str]:
    """Return the groups that must not share a server with this one, by `apart` or `exclusion`."""
    specs = snapshot.specs
    found = [other for other, required in specs.relations.apart.get(group, {}).items() if required]
    if specs.groups[group].spec.exclusion == "require":
        exclusive = (name for name, one in specs.groups.items() if one.spec.exclusion == "require")
        found += sorted(name for name in exclusive if name != group)
    return found


def drawbacks(snapshot: Snapshot, group: str, server: str, places: Places) -> tuple[str, ...]:
    """Return messages about the disadvantages of placing the group on the server.

    They name colocated groups that could not follow, and placement preferences that would not be
    met. They do not exclude the server.
    """
    relations = snapshot.specs.relations
    near = relations.near.get(group, ())
    if group not in places.on:  # its followers would have to move; a running group ignores that
        near = (*near, *relations.followers.get(group, ()))
    away = (other for other in near if places.on.get(other, server) != server)
    beside = (
        other
        for other, required in relations.apart.get(group, {}).items()
        if not required and places.on.get(other) == server
    )
    left = left_behind(snapshot, group, server, places)
    return (
        *([left] if left else []),
        *(f"not on the same server as group {other}" for other in away),
        *(f"beside group {other}" for other in beside),
    )


def misplaced_beside(snapshot: Snapshot, group: str, places: Places) -> str | None:
    """Explain how a running group violates colocation or anti-affinity; None if it does not.

    A colocated group counts as misplaced only once the group that it follows is online elsewhere. A
    failed move of that group therefore does not interrupt it.
    """
    relations, owner = snapshot.specs.relations, places.on.get(group)
    if owner is None:
        return None
    leader = relations.leader.get(group, "")
    there = places.on.get(leader, owner)
    if there != owner and leader not in places.leaving and online_on(snapshot, leader) == there:
        return f"the group must run with group {leader}, which is on {there}"
    for other, required in relations.apart.get(group, {}).items():
        if required and places.on.get(other) == owner and other not in places.leaving:
            return f"the group must not share a server with group {other}, which is also on {owner}"
    return None


def online_on(snapshot: Snapshot, group: str) -> str | None:
    """Return the server on which the group is reported online.

    Return None if there is no such server, or if that server's state is uncertain.
    """
    stored = snapshot.ownerships.get(group)
    owner = stored.record.owner if stored else None
    if stored is None or owner is None or proof_of_stop(snapshot, stored.record) is not None:
        return None
    status = snapshot.group_status.get((owner, group))
    is_up = status is not None and status.epoch == stored.record.epoch
    is_up = is_up and status is not None and status.phase is Phase.ONLINE
    return owner if is_up and standing(snapshot, owner) is Standing.ONLINE else None


def _is_wanted(snapshot: Snapshot, group: str) -> bool:
    """Return whether the group is running, or will start without an operator's action."""
    stored = snapshot.ownerships.get(group)
    if stored is None:
        return snapshot.specs.groups[group].spec.startup == "auto"
    return stored.record.wanted is Wanted.ONLINE
