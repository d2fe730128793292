"""Another store answers at a member's address: `store recover` may have replaced this one there.

A server that was given up gets no heartbeats once it was removed or the keys were rotated, so this
is all that it can learn. It is no proof, because the other server may just have been reinstalled:
what runs goes on, but nothing is granted and nobody is fenced unasked.
"""

from reconciler.decide.actions import AskMembers, Effect
from reconciler.decide.memo import memoized
from reconciler.decide.records import OperationKind, OperationPhase
from reconciler.decide.servers.membership import reachable_peers, session_of
from reconciler.decide.servers.store_leader import members_known
from reconciler.decide.snapshot import Snapshot

LOOK_FOR_S = 3.0
"""How long a cold start looks for another store at least. A first connection may be slow."""


@memoized
def maybe_replaced(snapshot: Snapshot) -> str | None:
    """Explain why this store may have been replaced; None if nothing points to that."""
    for member in snapshot.store_members:
        name, since = member.server, member.foreign_since
        if since is None or name == snapshot.me or name not in snapshot.specs.servers:
            continue
        takes_part = name in reachable_peers(snapshot) and session_of(snapshot, name) is not None
        if not takes_part and not is_bypassed(snapshot, after=since):
            return f"{name} runs another store, which may have replaced this one"
    return None


def follow_up(snapshot: Snapshot) -> tuple[Effect, ...]:
    """Keep asking after a finding. Only an answer ends it, and a server that does not coordinate
    would otherwise ask again only when the repaired member has crashed."""
    found = any(member.foreign_since is not None for member in snapshot.store_members)
    return (AskMembers(),) if found and not members_known(snapshot) else ()


def is_bypassed(snapshot: Snapshot, after: float = float("-inf")) -> bool:
    """Return whether an operator has lifted the barrier during this session. That must outlast one
    decision, because a missing owner is challenged and fenced before its groups can start."""
    own = snapshot.own_session
    return own is not None and any(
        stored.record.kind is OperationKind.BYPASS_BARRIER
        and stored.record.phase is OperationPhase.DONE
        and stored.mod_revision > own.mod_revision
        and stored.seen_at > after
        for stored in snapshot.operations.values()
    )
