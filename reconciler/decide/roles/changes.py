"""Plans the steps of a change of roles, and tells resource agents about it.

The server that acts runs its own step: it takes the record `run/changes/<group>`, has every
instance run a notification, acts, and has them run another. One step runs at a time.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from reconciler.decide.keys import Keys
from reconciler.decide.records.roles import InstanceRole, Intent, RoleChange, Stage
from reconciler.decide.roles.election import is_overruled
from reconciler.decide.roles.instances import (
    has_diverged,
    has_one_primary,
    holder,
    is_granted,
    role_of,
)
from reconciler.decide.servers.membership import session_may_predate, session_of
from reconciler.decide.servers.proofs import proof_of_stop
from reconciler.decide.snapshot import Snapshot
from specs.instances import instance_name

OPERATIONS = ("demote", "stop", "start", "promote")
CONTINUES_FOR_S = 60.0
"""After this time without a step, the rest of a change is planned anew."""


@dataclass(frozen=True, slots=True)
class Notice:
    """What a resource agent is told about a change. `stage` is set only for a notification."""

    intent: Intent
    roles: Mapping[str, InstanceRole]
    operation: str
    stage: Stage | None = None


def notice_of(change: RoleChange, stage: Stage | None = None) -> Notice:
    return Notice(change.intent, change.roles, change.operation, stage)


def is_taken(snapshot: Snapshot, change: RoleChange) -> bool:
    """Return whether another server is, or may be, in the middle of a step."""
    if change.actor in ("", snapshot.me):
        return False
    stored = snapshot.changes.get(change.group)
    if stored is not None and session_may_predate(snapshot, change.actor, stored.mod_revision):
        return True
    if Keys(snapshot.specs.cluster.metadata.name).session(change.actor) in snapshot.unreadable:
        return True
    session = session_of(snapshot, change.actor)
    return session is not None and session.record.incarnation == change.incarnation


def reachable(snapshot: Snapshot, group: str, without: Collection[str] = ()) -> tuple[str, ...]:
    """Return the other servers that have an instance and an agent that can answer."""
    servers = (name for name in snapshot.specs.servers_of(group) if name != snapshot.me)
    return tuple(s for s in servers if s not in without and is_granted(snapshot, group, s))


def counted_on(change: RoleChange) -> set[str]:
    """Return the servers that the lists name as running, for which a resource agent may wait."""
    return {s for s, role in change.roles.items() if role.is_running} - set(change.intent.stop)


def lost_primary(
    snapshot: Snapshot, change: RoleChange, roles: Mapping[str, InstanceRole]
) -> str | None:
    """Return the primary that this server replaces, if it has ended without a demotion.

    Replicas still need the notification after a demotion: in it, agents stop following the old
    primary, and publish their positions for the election.
    """
    is_lost = not roles.get(change.primary, InstanceRole.STOPPED).is_running
    is_replaced = change.operation == "promote" and change.primary not in ("", snapshot.me)
    is_single = has_one_primary(snapshot, change.group)
    return change.primary if is_lost and is_replaced and is_single else None


def primary_after(change: RoleChange, own: InstanceRole) -> str:
    """Return the server that the instances take for the primary once this step is over."""
    if change.operation == "promote" or own is InstanceRole.PRIMARY:
        return change.actor
    if change.operation == "demote" and change.primary == change.actor:
        return ""
    adopted = (name for name, role in change.answers.items() if role is InstanceRole.PRIMARY)
    return change.primary or next(adopted, "")


def is_promotion_unfinished(snapshot: Snapshot, group: str) -> bool:
    """Return whether this server has begun a promotion, and has not announced its end."""
    stored = snapshot.changes.get(group)
    is_begun = stored is not None and stored.record.promoting == snapshot.me
    return is_begun and has_one_primary(snapshot, group)


def continues(snapshot: Snapshot, group: str, operation: str) -> bool:
    """Return whether this server's step is the next one of the last change.

    Agents need that to recognise a switchover, or the recovery of a primary in place.
    """
    stored = snapshot.changes.get(group)
    if stored is None or stored.record.actor or snapshot.now - stored.seen_at > CONTINUES_FOR_S:
        return False
    change = stored.record
    left = [op for op in OPERATIONS if getattr(change.intent, op) and op not in change.finished]
    are_there = counted_on(change) - {snapshot.me} <= set(reachable(snapshot, group))
    is_next = left[:1] == [operation] and snapshot.me in getattr(change.intent, operation)
    return is_next and are_there and bool(change.finished)


def as_listed(
    snapshot: Snapshot, group: str, roles: Mapping[str, InstanceRole]
) -> dict[str, InstanceRole]:
    """Count the replicas as failed that the agents must leave out of their election.

    These are the diverged ones, or all others if an admin has chosen this server.
    """
    is_chosen = is_overruled(snapshot, group)
    left_out = (
        server
        for server, role in roles.items()
        if role is InstanceRole.REPLICA
        if has_diverged(snapshot, group, server) or (is_chosen and server != snapshot.me)
    )
    return {**roles, **dict.fromkeys(left_out, InstanceRole.FAILED)}


def awaited(snapshot: Snapshot, change: RoleChange) -> tuple[str, ...]:
    """Return the servers whose answer is still to come."""
    there = reachable(snapshot, change.group)
    return tuple(name for name in change.asked if name in there and name not in change.answers)


def _running_epochs(snapshot: Snapshot, group: str) -> dict[str, int]:
    """Map each server whose instance may still run to that instance's epoch."""
    found = {}
    for server in snapshot.specs.servers_of(group):
        stored = snapshot.ownerships.get(instance_name(group, server))
        if stored and stored.record.owner and proof_of_stop(snapshot, stored.record) is None:
            found[server] = stored.record.epoch
    return found


def may_miss_a_step(snapshot: Snapshot, group: str, server: str, role: str | None) -> bool:
    """Return whether a late instance keeps running. The one primary has nobody to follow."""
    is_primary = role == InstanceRole.PRIMARY and has_one_primary(snapshot, group)
    return is_primary and holder(snapshot, group) in (None, server)


def still_late(snapshot: Snapshot, change: RoleChange) -> dict[str, int]:
    """Return the late instances that have yet to be restarted."""
    group, epochs = change.group, _running_epochs(snapshot, change.group)
    return {
        name: epoch
        for name, epoch in change.late.items()
        if epochs.get(name) == epoch
        if not may_miss_a_step(snapshot, group, name, role_of(snapshot, group, name))
    }


def late_after(snapshot: Snapshot, change: RoleChange) -> dict[str, int]:
    """Return the late instances, with those that have missed this promotion or demotion.

    An instance outlives the session of its agent, and would keep following the old primary.
    """
    if change.operation not in ("promote", "demote"):
        return change.late
    informed = {change.actor, *change.answers}
    epochs = _running_epochs(snapshot, change.group)
    return change.late | {name: epoch for name, epoch in epochs.items() if name not in informed}


def is_asked(snapshot: Snapshot, change: RoleChange) -> bool:
    """Return whether the acting server waits for this server's answer."""
    me = snapshot.me
    return is_taken(snapshot, change) and me in change.asked and me not in change.answers
