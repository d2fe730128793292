"""Detects that a different etcd cluster answers at a member's address, as after `store recover`.

A server that was left out of the recovery receives no heartbeats once it is removed or the keys are
rotated, so it has no other way to notice. The finding is not conclusive, because the other server
may just have been reinstalled. Running groups therefore continue, but no group is granted and no
server is fenced automatically.
"""

from reconciler.decide.actions import AskMembers, Effect
from reconciler.decide.memo import memoized
from reconciler.decide.records import OperationKind, OperationPhase
from reconciler.decide.servers.membership import reachable_peers, session_of
from reconciler.decide.servers.store_leader import members_known
from reconciler.decide.snapshot import Snapshot

MIN_SEARCH_S = 3.0
"""The minimum time that a cold start checks for another store. A first connection may be slow."""


@memoized
def maybe_replaced(snapshot: Snapshot) -> str | None:
    """Explain why this store may have been replaced; None if nothing points to that."""
    for member in snapshot.store_members:
        name, since = member.server, member.foreign_since
        if since is None or name == snapshot.me or name not in snapshot.specs.servers:
            continue
        takes_part = name in reachable_peers(snapshot) and session_of(snapshot, name) is not None
        if not takes_part and not is_bypassed(snapshot, after=since):
            return f"{name} runs a different etcd cluster, which may have replaced this store"
    return None


def follow_up(snapshot: Snapshot) -> tuple[Effect, ...]:
    """Return the order to poll the etcd members again after a different store was detected.

    Only a response from the repaired member clears that finding. Without this order, a server that
    is not the coordinator would not poll again until that member had crashed.
    """
    found = any(member.foreign_since is not None for member in snapshot.store_members)
    return (AskMembers(),) if found and not members_known(snapshot) else ()


def is_bypassed(snapshot: Snapshot, after: float = float("-inf")) -> bool:
    """Return whether an operator has bypassed the startup barrier during this agent's session.

    The bypass must last for more than one decision, because a missing owner has to be challenged
    and fenced before its groups can start.
    """
    own = snapshot.own_session
    return own is not None and any(
        stored.record.kind is OperationKind.BYPASS_BARRIER
        and stored.record.phase is OperationPhase.DONE
        and stored.mod_revision > own.mod_revision
        and stored.seen_at > after
        for stored in snapshot.operations.values()
    )
