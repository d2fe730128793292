"""Judges whether a resource agent can still find the replica with all of a lost primary's commits.

With quorum commit, each commit is on one replica, but on no particular one. PAF asks the running
replicas what they have received, and one that has restarted since understates that.
"""

from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.roles.instances import (
    has_diverged,
    role_of,
    status_of,
    why_unpromotable,
    why_unwanted,
)
from reconciler.decide.servers.membership import Standing, standing
from reconciler.decide.servers.proofs import proof_of_stop
from reconciler.decide.snapshot import Snapshot


def _elects(snapshot: Snapshot, group: str) -> bool:
    cloned = snapshot.specs.cloned.get(group)
    return cloned is not None and cloned.elects_among_replicas


def lost_primary(snapshot: Snapshot, group: str) -> str | None:
    """Return the last owner, if it has stopped as the primary without a demotion."""
    stored, change = snapshot.ownerships.get(group), snapshot.changes.get(group)
    if stored is None or change is None or not _elects(snapshot, group):
        return None
    record = stored.record
    if record.owner is not None and proof_of_stop(snapshot, record) is None:
        return None
    last = record.owner or record.previous_owner
    return last if last == change.record.primary else None


def why_election_is_unsafe(snapshot: Snapshot, group: str) -> str | None:
    """Explain why promoting a replica could lose acknowledged commits; None if it could not."""
    if (lost := lost_primary(snapshot, group)) is None:
        return None
    others = [
        server
        for server in snapshot.specs.servers_of(group)
        if server != lost and not has_diverged(snapshot, group, server)
    ]
    scored = [
        server
        for server in others
        if not why_unpromotable(snapshot, group, server)
        and not why_unwanted(snapshot, group, server)
    ]
    running = [s for s in others if role_of(snapshot, group, s) == InstanceRole.REPLICA]
    for server in scored if len({*scored, *running}) > 1 else ():
        status = status_of(snapshot, group, server)
        if server not in running or status is None:
            return f"the last commits of {lost} may be only on {server}, whose replica is down"
        if not any(one.has_followed for one in status.resources):
            return (
                f"the replica on {server} has restarted, so its agent cannot tell which replica "
                f"has the last commits of {lost}"
            )
    return None


def stale_scores(snapshot: Snapshot, group: str) -> list[str]:
    """Return the fenced servers that still have a score. PAF scores only servers that are online.

    The primary removes these scores, or a server that died long ago would block a failover.
    """
    servers = snapshot.specs.servers_of(group) if _elects(snapshot, group) else ()
    return [
        server
        for server in servers
        if server != snapshot.me and standing(snapshot, server) is Standing.FENCED
        if why_unpromotable(snapshot, group, server) is None
    ]


def forced_start(group: str) -> str:
    """Return the command with which an admin chooses the next primary."""
    return f"clusterctl start group/{group} --to SERVER --accept-data-loss"
