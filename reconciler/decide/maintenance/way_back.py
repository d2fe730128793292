"""Ends drains on time, and takes groups back to the server that they ran on before maintenance.

A group goes back once, and only to a server that can run it: a mirrored disk must have caught up
first. Whatever else moves the group meanwhile has the last word.
"""

from collections.abc import Iterator, Mapping

from reconciler.decide.actions import Reason, Write
from reconciler.decide.keys import Keys
from reconciler.decide.maintenance.requests import AT_ONCE, request, requested_groups
from reconciler.decide.mirrors.hybrid import followed, next_epoch
from reconciler.decide.ownership.departures import (
    departs,
    drain_expired,
    followers_on,
    in_transit,
    stop_partners,
)
from reconciler.decide.ownership.placement import Placing, candidates, choose
from reconciler.decide.ownership.readiness import lacking
from reconciler.decide.ownership.relations import left_behind, online_on, places_of
from reconciler.decide.ownership.waits import runs, started_without
from reconciler.decide.records import Candidate, OperationKind
from reconciler.decide.records.maintenance import CLUSTER, ProcedureKind, ProcedureState, WayBack
from reconciler.decide.servers.membership import session_of
from reconciler.decide.servers.pause import pause_of_group
from reconciler.decide.snapshot import Snapshot, Stored

GIVE_UP_S = 3600.0
"""A move that comes later than this would surprise everybody."""

HOME_FIRST_S = 30.0
"""After a cold start, a server that is back has this long to become fit for its groups."""


def ways_back(snapshot: Snapshot, keys: Keys, homes: Mapping[str, str], who: str) -> list[Write]:
    """Return the next records that are missing to move these groups back; none once all are stored.
    A group that must be with another one follows that by itself."""
    writes = []
    for group, home in sorted(homes.items()):
        leader = snapshot.specs.relations.leader.get(group, "")
        follows = followed(snapshot, group) or _is_up(snapshot, leader)
        if follows or group in snapshot.returns or not _is_up(snapshot, group):
            continue
        record, is_moving = snapshot.ownerships[group].record, in_transit(snapshot, group)
        if (record.owner != home or is_moving) and group in snapshot.specs.groups:
            epoch = next_epoch(snapshot, group, record.epoch) if is_moving else record.epoch
            way = WayBack(group=group, server=home, epoch=epoch, who=who, since_wall=snapshot.wall)
            writes.append(Write(keys.way_back(group), way, 0))
    return writes[:AT_ONCE]


def _is_up(snapshot: Snapshot, group: str) -> bool:
    """Return whether the group runs, or is between two servers because of a drain or its leader."""
    if in_transit(snapshot, group):
        return not snapshot.ownerships[group].record.operation
    return runs(snapshot, group)


def end_of_drains(snapshot: Snapshot, keys: Keys) -> Iterator[list[Write]]:
    """End each drain whose time is over, unless its server is being shut down or updated."""
    for server, stored in sorted(snapshot.cordons.items()):
        cordon, session = stored.record, session_of(snapshot, server)
        ends = session is not None and session.record.boot_id == cordon.last_boot
        if ends or not drain_expired(snapshot, server):
            continue
        homes = dict.fromkeys(cordon.groups if cordon.move_back else (), server)
        event = Reason.of("drain_ended", server=server, groups=sorted(homes))
        end = Write(keys.cordon(server), None, stored.mod_revision, event)
        yield ways_back(snapshot, keys, homes, cordon.who) or [end]


def plan_returns(snapshot: Snapshot, keys: Keys, barrier: str | None) -> Iterator[list[Write]]:
    """Turn each way back into an operation as soon as that can succeed."""
    if not snapshot.returns or _is_busy(snapshot):
        return
    requested = requested_groups(snapshot)
    for group, stored in sorted(snapshot.returns.items()):
        owned = snapshot.ownerships.get(group)
        if owned and owned.record.epoch < stored.record.epoch and in_transit(snapshot, group):
            continue
        is_current = owned is not None and owned.record.epoch == stored.record.epoch
        if not is_current or group not in snapshot.specs.groups:
            yield [_end(keys, stored)]
        elif group in requested or pause_of_group(snapshot, group) is not None:
            continue
        elif not stored.record.stopped_by:
            yield _move(snapshot, keys, stored)
        elif barrier is None:
            yield _start(snapshot, keys, stored)


def _is_busy(snapshot: Snapshot) -> bool:
    """Return whether a procedure is open, except for an update that has halted between servers."""
    stored = snapshot.procedures.get(CLUSTER)
    if stored is None or not stored.record.is_open:
        return False
    procedure = stored.record
    is_halted = procedure.kind is ProcedureKind.UPDATE and procedure.state is ProcedureState.HALTED
    return not is_halted or bool(procedure.server)


def _move(snapshot: Snapshot, keys: Keys, stored: Stored[WayBack]) -> list[Write]:
    way = stored.record
    if not runs(snapshot, way.group) or snapshot.ownerships[way.group].record.owner == way.server:
        return [_end(keys, stored)]
    party = _party(snapshot, way)
    obstacle = next(filter(None, (_why_not_now(snapshot, one) for one in party)), "")
    if snapshot.wall >= way.since_wall + GIVE_UP_S:
        reason = obstacle or "its time is over"
        event = Reason.of("way_back_given_up", group=way.group, server=way.server, reason=reason)
        return [_end(keys, stored, event)]
    if obstacle:
        return []
    asked = {"to": way.server, "who": way.who, "why": "back after maintenance", "move_back": True}
    return [request(snapshot, keys, OperationKind.MOVE, way.group, **asked), _end(keys, stored)]


def _party(snapshot: Snapshot, way: WayBack) -> list[WayBack]:
    """Return the move-backs that begin together, because their groups stop in an order."""
    relations, party = snapshot.specs.relations, [way]
    for one in party:
        bundle = (one.group, *relations.followers.get(one.group, ()))
        for partner in (
            other for name in bundle for other in stop_partners(snapshot).get(name, ())
        ):
            stored = snapshot.returns.get(relations.bundle_of(partner))
            if stored and stored.record.server == way.server and stored.record not in party:
                party.append(stored.record)
    return party


def _why_not_now(snapshot: Snapshot, way: WayBack) -> str:
    """Explain why the move would be refused or leave a follower behind, or return ""."""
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


def _start(snapshot: Snapshot, keys: Keys, stored: Stored[WayBack]) -> list[Write]:
    way = stored.record
    if snapshot.ownerships[way.group].record.operation != way.stopped_by:
        return [_end(keys, stored)]  # the stop was cancelled, or a person has asked for another
    to: str | None = way.server
    # A request that has to wait for other groups names no server: that one may be gone by then.
    if why_not_home(snapshot, way.group, way.server) or started_without(snapshot, way.group):
        session, to = session_of(snapshot, way.server), None
        is_early = session is not None and snapshot.now < session.seen_at + HOME_FIRST_S
        if is_early or choose(_candidates(snapshot, way.group)) is None:
            return []
    asked = {"to": to, "who": way.who, "why": "start after the shutdown of the cluster"}
    return [request(snapshot, keys, OperationKind.START, way.group, **asked), _end(keys, stored)]


def why_not_home(snapshot: Snapshot, group: str, home: str) -> str:
    """Explain why the server could not start the group now, or return ""."""
    for found in _candidates(snapshot, group):
        if found.server == home:
            is_fit = found.eligible and home not in lacking(snapshot, group)
            return "" if is_fit else found.reason
    return f"the group does not list {home} any more"


def _candidates(snapshot: Snapshot, group: str) -> tuple[Candidate, ...]:
    owner = snapshot.ownerships[group].record.owner
    return candidates(snapshot, group, Placing(previous=owner, by_operator=True))


def _end(keys: Keys, stored: Stored[WayBack], event: Reason | None = None) -> Write:
    return Write(keys.way_back(stored.record.group), None, stored.mod_revision, event)
