"""Judges whether a resource agent can still find the replica with all of a lost primary's commits.

With quorum commit, each commit is on one replica, but on no particular one. PAF asks the running
replicas what they have received, and one that has restarted since understates that.
"""

from collections.abc import Mapping

from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.roles.by_hand import marked
from reconciler.decide.roles.instances import (
    has_diverged,
    holder,
    primaries,
    role_of,
    score,
    status_of,
    why_unpromotable,
)
from reconciler.decide.servers.membership import Standing, standing
from reconciler.decide.snapshot import Snapshot

OUTVOTED = 1.0
"""The score that PAF gives the loser of its election, whose replica is then restarted."""


def elects(snapshot: Snapshot, group: str) -> bool:
    cloned = snapshot.specs.cloned.get(group)
    return cloned is not None and cloned.elects_among_replicas


def lost_primary(snapshot: Snapshot, group: str) -> str | None:
    """Return the primary that has stopped without a demotion, and has no successor yet."""
    change = snapshot.changes.get(group)
    if change is None or not elects(snapshot, group) or holder(snapshot, group):
        return None
    return change.record.primary or None


def why_election_is_unsafe(snapshot: Snapshot, group: str) -> str | None:
    """Explain why promoting a replica could lose acknowledged commits; None if it could not."""
    if (lost := lost_primary(snapshot, group)) is None or marked(snapshot, group):
        return None
    if len([s for s in primaries(snapshot, group) if not has_diverged(snapshot, group, s)]) == 1:
        return None  # an operator has chosen it by hand
    roles = {s: role_of(snapshot, group, s) for s in snapshot.specs.servers_of(group)}
    return _doubt(snapshot, group, lost, roles)


def why_last_primary_is_refused(snapshot: Snapshot, group: str) -> str | None:
    """Explain why the agent would refuse the lost primary again, when no replica may replace it.

    It has restarted as a replica, so it loses every election against one that has kept running.
    """
    lost = lost_primary(snapshot, group)
    if lost is None or not _is_outvoted_replica(snapshot, group, lost):
        return None
    if why_election_is_unsafe(snapshot, group) is None:
        return None
    for server in snapshot.specs.servers_of(group):
        status = status_of(snapshot, group, server)
        if server == lost or status is None or has_diverged(snapshot, group, server):
            continue
        if any(one.has_followed for one in status.resources):
            return (
                f"{lost} was the last primary, but its agent prefers the replica on {server}, "
                "which has not restarted"
            )
    return None


def why_not_elected(snapshot: Snapshot, group: str, server: str) -> str | None:
    """Explain why the agent's election must not be held for this server."""
    if server == lost_primary(snapshot, group):
        return why_last_primary_is_refused(snapshot, group)
    return why_election_is_unsafe(snapshot, group)


def _is_outvoted_replica(snapshot: Snapshot, group: str, server: str) -> bool:
    is_replica = role_of(snapshot, group, server) == InstanceRole.REPLICA
    return is_replica and score(snapshot, group, server) == OUTVOTED


def why_promotion_is_unsafe(
    snapshot: Snapshot, group: str, roles: Mapping[str, InstanceRole], *, has_restarted: bool
) -> str | None:
    """Judge the election again, by the answers right before the promotion.

    They are newer than the status reports. `has_restarted` is this server's own answer.
    """
    change = snapshot.changes.get(group)
    lost = change.record.primary if change and elects(snapshot, group) else ""
    is_chosen = is_overruled(snapshot, group) or snapshot.me in marked(snapshot, group)
    if change is None or lost in ("", snapshot.me) or is_chosen:
        return None
    own = (snapshot.me,) if has_restarted else ()
    return _doubt(snapshot, group, lost, roles, change.record.restarted + own)


def _doubt(
    snapshot: Snapshot,
    group: str,
    lost: str,
    roles: Mapping[str, str | None],
    restarted: tuple[str, ...] = (),
) -> str | None:
    # A server that was removed from the group counts for as long as it has a score.
    servers = sorted(snapshot.specs.servers)
    others = [s for s in servers if s != lost and not has_diverged(snapshot, group, s)]
    scored = [
        server
        for server in others
        if why_unpromotable(snapshot, group, server) is None
        if score(snapshot, group, server) != OUTVOTED
    ]
    running = [server for server in others if roles.get(server) == InstanceRole.REPLICA]
    for server in scored if len({*scored, *running}) > 1 else ():
        status = status_of(snapshot, group, server)
        if server not in running or status is None:
            return f"the last commits of {lost} may be only on {server}, whose replica is down"
        if server in restarted or not any(one.has_followed for one in status.resources):
            return (
                f"the replica on {server} has restarted, so its agent cannot tell which replica "
                f"has the last commits of {lost}"
            )
    return None


def is_overruled(snapshot: Snapshot, group: str) -> bool:
    """Return whether an admin has chosen this server, and its promotion is still to come."""
    stored, change = snapshot.ownerships.get(group), snapshot.changes.get(group)
    if stored is None or change is None or not stored.record.is_forced:
        return False
    me = snapshot.me
    if stored.record.owner != me:
        return False
    if change.record.primary == me:  # it has been promoted, or was the last primary before
        return elects(snapshot, group) and _is_outvoted_replica(snapshot, group, me)
    return change.record.primary != ""


def stale_scores(snapshot: Snapshot, group: str) -> list[str]:
    """Return the dead servers that still have a score, which the primary is to remove.

    PAF scores only servers that are online, so one that died long ago would block a failover. A
    server that sends heartbeats keeps its score, because its replica may still confirm commits.
    """
    stored = snapshot.ownerships.get(group)
    if stored is None or stored.record.owner != snapshot.me or not holder(snapshot, group):
        return []
    return [
        server
        for server in sorted(snapshot.specs.servers)
        if standing(snapshot, server) in (Standing.FENCED, Standing.OFFLINE)
        if why_unpromotable(snapshot, group, server) is None
    ]


def forced_start(group: str, server: str = "SERVER") -> str:
    """Return the command with which an admin chooses the next primary."""
    return f"clusterctl start group/{group} --to {server} --accept-data-loss"
