"""Decides when a group can move back after maintenance, given its placement constraints."""

from collections.abc import Mapping

from reconciler.decide.ownership.departures import (
    departs,
    followers_on,
    in_transit,
    stop_partners,
)
from reconciler.decide.ownership.placement import Placing, availability, candidates
from reconciler.decide.ownership.readiness import lacking
from reconciler.decide.ownership.relations import incompatible, left_behind, online_on, places_of
from reconciler.decide.records import Candidate
from reconciler.decide.records.maintenance import WayBack
from reconciler.decide.snapshot import Snapshot


def obstacle_to(snapshot: Snapshot, way: WayBack) -> str:
    """Explain why a group cannot move back to its original server yet; "" if it can."""
    return next(
        filter(None, (_why_not_now(snapshot, one) for one in _moving_together(snapshot, way))), ""
    )


def detour(snapshot: Snapshot, ways: Mapping[str, WayBack]) -> tuple[str, str] | None:
    """Return (group, temporary server) to resolve a deadlock between move-backs, or None.

    The deadlock occurs when groups with anti-affinity run on each other's original servers. One of
    them must first move to a third server.
    """
    for group, way in ways.items():
        rivals = sorted(_rivals(snapshot, group) & ways.keys())
        if not rivals or not _waits_for_itself(snapshot, ways, group):
            continue
        taken = {online_on(snapshot, group), *(ways[rival].server for rival in rivals)}
        for server in snapshot.specs.servers_of(group):
            aside = way.model_copy(update={"server": server})
            if server not in taken and not _why_not_now(snapshot, aside):
                return group, server
    return None


def _waits_for_itself(snapshot: Snapshot, ways: Mapping[str, WayBack], group: str) -> bool:
    def occupants(name: str) -> set[str]:
        home = ways[name].server
        if availability(snapshot, home) is not None:
            return set()
        rivals = (
            r
            for one in _moving_together(snapshot, ways[name])
            for r in _rivals(snapshot, one.group)
        )
        return {rival for rival in rivals if rival in ways and online_on(snapshot, rival) == home}

    awaited = sorted(occupants(group))
    for name in awaited:
        awaited += sorted(occupants(name) - set(awaited))
    return group in awaited


def _rivals(snapshot: Snapshot, group: str) -> set[str]:
    """Return the groups that have anti-affinity with this group or with its colocated groups.

    A group that is colocated with another is represented by the group that it follows.
    """
    relations = snapshot.specs.relations
    bundle = (group, *relations.followers.get(group, ()))
    return {relations.bundle_of(rival) for name in bundle for rival in incompatible(snapshot, name)}


def _moving_together(snapshot: Snapshot, way: WayBack) -> list[WayBack]:
    """Return the move-backs that must begin together, because their groups have a stop order."""
    relations, party = snapshot.specs.relations, [way]
    for one in party:
        bundle = (one.group, *relations.followers.get(one.group, ()))
        for partner in (
            other for name in bundle for other in stop_partners(snapshot).get(name, ())
        ):
            stored = snapshot.returns.get(relations.bundle_of(partner))
            if stored is None or stored.record in party or stored.record.server != way.server:
                continue
            if online_on(snapshot, partner) in (None, online_on(snapshot, way.group)):
                party.append(stored.record)
    return party


def _why_not_now(snapshot: Snapshot, way: WayBack) -> str:
    """Explain why moving the group back would fail or split colocated groups; "" if not."""
    owner = online_on(snapshot, way.group)
    if owner is None or in_transit(snapshot, way.group):
        return f"group {way.group} is not online"
    for other in followers_on(snapshot, way.group, owner):
        if lack := lacking(snapshot, other).get(way.server):
            return f"{way.server} is not ready for group {other}: {lack}"
    for entry in snapshot.specs.groups[way.group].spec.after:
        owned = snapshot.ownerships.get(entry.group)
        if owned and owned.record.owner and departs(snapshot, entry.group, owned.record.owner):
            return f"group {entry.group} is moving"
    left = left_behind(snapshot, way.group, way.server, places_of(snapshot))
    return why_not_home(snapshot, way.group, way.server) or left or ""


def why_not_home(snapshot: Snapshot, group: str, home: str) -> str:
    """Explain why the group's original server could not start it now; "" if it could."""
    for found in possible_servers(snapshot, group):
        if found.server == home:
            is_fit = found.eligible and home not in lacking(snapshot, group)
            return "" if is_fit else found.reason
    return f"the group's server list does not include {home} any more"


def possible_servers(snapshot: Snapshot, group: str) -> tuple[Candidate, ...]:
    owner = snapshot.ownerships[group].record.owner
    # The instances of a stopped group start only with it.
    have_started = owner is not None or group not in snapshot.specs.cloned
    placing = Placing(previous=owner, by_operator=True, instances=have_started)
    return candidates(snapshot, group, placing)
