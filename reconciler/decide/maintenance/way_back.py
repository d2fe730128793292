"""Ends drains on time, and takes groups back to the server that they ran on before maintenance.

A group goes back once, and only to a server that can run it: a mirrored disk must have caught up
first. Whatever else moves the group meanwhile has the last word.
"""

from collections.abc import Iterator, Mapping

from reconciler.decide.actions import Reason, Write
from reconciler.decide.keys import Keys
from reconciler.decide.maintenance.requests import AT_ONCE, request, requested_groups
from reconciler.decide.mirrors.hybrid import followed
from reconciler.decide.ownership.placement import Placing, candidates, choose
from reconciler.decide.ownership.readiness import lacking
from reconciler.decide.ownership.relations import online_on
from reconciler.decide.ownership.waits import runs, started_without
from reconciler.decide.records import Candidate, OperationKind
from reconciler.decide.records.maintenance import CLUSTER, WayBack
from reconciler.decide.servers.drain import in_procedure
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
        leader = snapshot.specs.relations.leader.get(group)
        follows = followed(snapshot, group) or (leader is not None and runs(snapshot, leader))
        if follows or group in snapshot.returns or not runs(snapshot, group):
            continue
        record = snapshot.ownerships[group].record
        if record.owner != home and group in snapshot.specs.groups:
            way = WayBack(
                group=group, server=home, epoch=record.epoch, who=who, since_wall=snapshot.wall
            )
            writes.append(Write(keys.way_back(group), way, 0))
    return writes[:AT_ONCE]


def end_of_drains(snapshot: Snapshot, keys: Keys) -> Iterator[list[Write]]:
    """End each drain whose time is over, unless its server is being shut down or updated."""
    for server, stored in sorted(snapshot.cordons.items()):
        cordon, session = stored.record, session_of(snapshot, server)
        ends = session is not None and session.record.boot_id == cordon.last_boot
        if not 0 < cordon.until_wall <= snapshot.wall or ends or in_procedure(snapshot, server):
            continue
        homes = dict.fromkeys(cordon.groups if cordon.move_back else (), server)
        event = Reason.of("drain_ended", server=server, groups=sorted(homes))
        end = Write(keys.cordon(server), None, stored.mod_revision, event)
        yield ways_back(snapshot, keys, homes, cordon.who) or [end]


def plan_returns(snapshot: Snapshot, keys: Keys, barrier: str | None) -> Iterator[list[Write]]:
    """Turn each way back into an operation as soon as that can succeed."""
    procedure = snapshot.procedures.get(CLUSTER)
    if not snapshot.returns or (procedure is not None and procedure.record.is_open):
        return
    requested = requested_groups(snapshot)
    for group, stored in sorted(snapshot.returns.items()):
        owned = snapshot.ownerships.get(group)
        is_current = owned is not None and owned.record.epoch == stored.record.epoch
        if not is_current or group not in snapshot.specs.groups:
            yield [_end(keys, stored)]
        elif group in requested or pause_of_group(snapshot, group) is not None:
            continue
        elif not stored.record.stopped_by:
            yield _move(snapshot, keys, stored)
        elif barrier is None:
            yield _start(snapshot, keys, stored)


def _move(snapshot: Snapshot, keys: Keys, stored: Stored[WayBack]) -> list[Write]:
    way = stored.record
    if not runs(snapshot, way.group):
        return [_end(keys, stored)]
    obstacle = _why_not_home(snapshot, way)
    if snapshot.wall >= way.since_wall + GIVE_UP_S:
        reason = obstacle or "its time is over"
        event = Reason.of("way_back_given_up", group=way.group, server=way.server, reason=reason)
        return [_end(keys, stored, event)]
    if obstacle or online_on(snapshot, way.group) is None:
        return []
    asked = {"to": way.server, "who": way.who, "why": "back after maintenance", "move_back": True}
    return [request(snapshot, keys, OperationKind.MOVE, way.group, **asked), _end(keys, stored)]


def _start(snapshot: Snapshot, keys: Keys, stored: Stored[WayBack]) -> list[Write]:
    way = stored.record
    if snapshot.ownerships[way.group].record.operation != way.stopped_by:
        return [_end(keys, stored)]  # the stop was cancelled, or a person has asked for another
    to: str | None = way.server
    # A request that has to wait for other groups names no server: that one may be gone by then.
    if _why_not_home(snapshot, way) or started_without(snapshot, way.group):
        session, to = session_of(snapshot, way.server), None
        is_early = session is not None and snapshot.now < session.seen_at + HOME_FIRST_S
        if is_early or choose(_candidates(snapshot, way.group)) is None:
            return []
    asked = {"to": to, "who": way.who, "why": "start after the shutdown of the cluster"}
    return [request(snapshot, keys, OperationKind.START, way.group, **asked), _end(keys, stored)]


def _why_not_home(snapshot: Snapshot, way: WayBack) -> str:
    for found in _candidates(snapshot, way.group):
        if found.server == way.server:
            is_fit = found.eligible and way.server not in lacking(snapshot, way.group)
            return "" if is_fit else found.reason
    return f"the group does not list {way.server} any more"


def _candidates(snapshot: Snapshot, group: str) -> tuple[Candidate, ...]:
    owner = snapshot.ownerships[group].record.owner
    return candidates(snapshot, group, Placing(previous=owner, by_operator=True))


def _end(keys: Keys, stored: Stored[WayBack], event: Reason | None = None) -> Write:
    return Write(keys.way_back(stored.record.group), None, stored.mod_revision, event)
