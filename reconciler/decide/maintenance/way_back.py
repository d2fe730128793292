"""Ends drains on time, and moves groups back to the server that ran them before maintenance.

A group moves back once, and only to a server that can run it: a mirrored disk must have caught up
first. Any other move of the group in the meantime cancels the move-back.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from reconciler.decide.actions import Reason, Write
from reconciler.decide.keys import Keys
from reconciler.decide.maintenance.requests import AT_ONCE, request, requested_groups
from reconciler.decide.maintenance.return_order import (
    detour,
    obstacle_to,
    possible_servers,
    why_not_home,
)
from reconciler.decide.mirrors.hybrid import followed, next_epoch
from reconciler.decide.ownership.departures import (
    drain_expired,
    in_transit,
)
from reconciler.decide.ownership.placement import choose
from reconciler.decide.ownership.waits import runs, started_without
from reconciler.decide.records import OperationKind
from reconciler.decide.records.maintenance import CLUSTER, ProcedureKind, ProcedureState, WayBack
from reconciler.decide.servers.cluster_stop import is_cluster_stopped
from reconciler.decide.servers.membership import same_sessions, session_of
from reconciler.decide.servers.pause import pause_of_group
from reconciler.decide.snapshot import Snapshot, Stored

GIVE_UP_S = 3600.0
"""A move-back expires after this time, because a later move would be unexpected."""

HOME_FIRST_S = 30.0
"""After a cold start, how long groups wait for their original server to become ready."""


def ways_back(snapshot: Snapshot, keys: Keys, homes: Mapping[str, str], who: str) -> list[Write]:
    """Return the next writes that schedule groups to move back to their original servers.

    `homes` maps each group to its original server. The result is empty once all records are stored.
    A colocated group needs no record, because it moves with the group that it follows.
    """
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
    """Return whether the group is running, or is moving because of a drain or a colocation rule."""
    if in_transit(snapshot, group):
        return not snapshot.ownerships[group].record.operation
    return runs(snapshot, group)


def end_of_drains(snapshot: Snapshot, keys: Keys) -> Iterator[list[Write]]:
    """End each drain that has expired, unless its server is being shut down or updated."""
    for server, stored in sorted(snapshot.cordons.items()):
        cordon, session = stored.record, session_of(snapshot, server)
        ends = session is not None and session.record.boot_id == cordon.last_boot
        may_end = cordon.last_boot and keys.session(server) in snapshot.unreadable
        if ends or may_end or not drain_expired(snapshot, server):
            continue
        homes = dict.fromkeys(cordon.groups if cordon.move_back else (), server)
        event = Reason.of("drain_ended", server=server, groups=sorted(homes))
        end = Write(keys.cordon(server), None, stored.mod_revision, event)
        writes = ways_back(snapshot, keys, homes, cordon.who) or [end]
        yield [replace(write, depends=same_sessions(snapshot, keys, server)) for write in writes]


def plan_returns(snapshot: Snapshot, keys: Keys, barrier: str | None) -> Iterator[list[Write]]:
    """Request the move of each group back to its original server, as soon as it can succeed."""
    if not snapshot.returns or _is_busy(snapshot):
        return
    requested = requested_groups(snapshot)
    for group, stored in sorted(snapshot.returns.items()):
        owned = snapshot.ownerships.get(group)
        is_moving = group in requested or in_transit(snapshot, group)
        if owned and owned.record.epoch < stored.record.epoch and is_moving:
            continue
        is_current = owned is not None and owned.record.epoch == stored.record.epoch
        if owned and owned.record.epoch < stored.record.epoch:
            yield [_give_up(keys, stored, "an earlier planned move did not happen")]
        elif not is_current or group not in snapshot.specs.groups:
            yield [_end(keys, stored)]
        elif group in requested or pause_of_group(snapshot, group) is not None:
            continue
        elif not stored.record.stopped_by:
            yield _move(snapshot, keys, stored)
        elif barrier is None and not is_cluster_stopped(snapshot):
            yield _start(snapshot, keys, stored)
    if not requested and (aside := detour(snapshot, _due_moves(snapshot))) is not None:
        yield _step_aside(snapshot, keys, *aside)


def _due_moves(snapshot: Snapshot) -> dict[str, WayBack]:
    """Return the scheduled moves back to the original servers that are still valid and active."""
    ways = (stored.record for _, stored in sorted(snapshot.returns.items()))
    return {
        way.group: way
        for way in ways
        if way.group in snapshot.specs.groups and runs(snapshot, way.group) and not way.stopped_by
        if snapshot.ownerships[way.group].record.epoch == way.epoch
        if snapshot.wall < way.since_wall + GIVE_UP_S and not pause_of_group(snapshot, way.group)
    }


def _step_aside(snapshot: Snapshot, keys: Keys, group: str, server: str) -> list[Write]:
    """Move the group to a third server for now, and keep its return move scheduled."""
    stored = snapshot.returns[group]
    way = stored.record.model_copy(
        update={"epoch": next_epoch(snapshot, group, stored.record.epoch)}
    )
    asked = {
        "to": server,
        "who": way.who,
        "why": "moved temporarily so that another group can move back",
        "move_back": True,
    }
    move = request(snapshot, keys, OperationKind.MOVE, group, **asked)
    return [move, Write(keys.way_back(group), way, stored.mod_revision)]


def _is_busy(snapshot: Snapshot) -> bool:
    """Return whether an update, reboot or shutdown is in progress.

    An update that has halted between two servers does not count.
    """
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
    obstacle = obstacle_to(snapshot, way)
    if snapshot.wall >= way.since_wall + GIVE_UP_S:
        return [_give_up(keys, stored, obstacle or "the move-back timed out")]
    if obstacle:
        return []
    asked = {
        "to": way.server,
        "who": way.who,
        "why": "moving back after maintenance",
        "move_back": True,
    }
    return [request(snapshot, keys, OperationKind.MOVE, way.group, **asked), _end(keys, stored)]


def _start(snapshot: Snapshot, keys: Keys, stored: Stored[WayBack]) -> list[Write]:
    way = stored.record
    if snapshot.ownerships[way.group].record.operation != way.stopped_by:
        return [_end(keys, stored)]  # the stop was cancelled, or an operator has asked for another
    to: str | None = way.server
    # A request that has to wait for other groups names no server: that one may be gone by then.
    if why_not_home(snapshot, way.group, way.server) or started_without(snapshot, way.group):
        session, to = session_of(snapshot, way.server), None
        is_early = session is not None and snapshot.now < session.seen_at + HOME_FIRST_S
        if is_early or choose(possible_servers(snapshot, way.group)) is None:
            return []
    asked = {"to": to, "who": way.who, "why": "restarting after a cluster shutdown"}
    return [request(snapshot, keys, OperationKind.START, way.group, **asked), _end(keys, stored)]


def _give_up(keys: Keys, stored: Stored[WayBack], reason: str) -> Write:
    way = stored.record
    event = Reason.of("way_back_given_up", group=way.group, server=way.server, reason=reason)
    return _end(keys, stored, event)


def _end(keys: Keys, stored: Stored[WayBack], event: Reason | None = None) -> Write:
    return Write(keys.way_back(stored.record.group), None, stored.mod_revision, event)
