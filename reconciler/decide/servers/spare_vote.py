"""Tells the rules about quorum whether a pair's spare vote replaces a server.

The protocol itself is in `decide.pair`. These functions only read its records.
"""

from reconciler.decide.records import OperationKind, OperationPhase
from reconciler.decide.records.pair import Vote
from reconciler.decide.servers.drain import cordon_of, is_leaving
from reconciler.decide.servers.membership import Standing, session_of, standing
from reconciler.decide.snapshot import Snapshot

_POWER_OFFS = (OperationKind.FENCE, OperationKind.FENCE_DRILL)


def partner(snapshot: Snapshot, server: str) -> str | None:
    """Return the other server of the pair; None if `server` is not in a pair."""
    return snapshot.spare.record.partner(server, snapshot.store_id) if snapshot.spare else None


def is_pair(snapshot: Snapshot) -> bool:
    return partner(snapshot, snapshot.me) is not None


def is_unchecked(snapshot: Snapshot) -> bool:
    """Return whether this server must first compare its history with that of its peer."""
    return snapshot.pair_standing.unchecked and is_pair(snapshot)


def keeps_mirrors_apart(snapshot: Snapshot) -> bool:
    """Return whether this server's mirrors must not connect, because a copy could hide a fork."""
    return not snapshot.pair_standing.allows_copies and is_pair(snapshot)


def _partners_vote(snapshot: Snapshot, server: str) -> Vote | None:
    """Return the record of the server's partner, if it is from the partner's present boot."""
    other = partner(snapshot, server) or ""
    stored, session = snapshot.pair.get(other), session_of(snapshot, other)
    if stored is None or session is None or snapshot.spare is None:
        return None
    vote = stored.record
    is_current = (vote.boot_id, vote.member) == (
        session.record.boot_id,
        snapshot.spare.record.member,
    )
    return vote if is_current and not vote.fork else None


def spare_replaces(snapshot: Snapshot, server: str) -> bool:
    """Return whether the store keeps its quorum without the server, because the spare votes."""
    vote = _partners_vote(snapshot, server)
    return vote is not None and vote.awake


def spare_can_replace(snapshot: Snapshot, server: str) -> bool:
    """Return whether the partner has the spare vote, or can take it from this server."""
    vote = _partners_vote(snapshot, server)
    return vote is not None and (vote.awake or (vote.armed and not vote.spare_problem))


def must_yield(snapshot: Snapshot, server: str) -> bool:
    """Return whether the server or its store member is about to go down.

    Its partner should then take the vote.
    """
    if snapshot.member_restart is not None and snapshot.member_restart.record.server == server:
        return True
    cordon = cordon_of(snapshot, server)
    has_rebooted = server == snapshot.me and cordon and cordon.ending_boot != snapshot.boot_id
    return (is_leaving(snapshot, server) and not has_rebooted) or any(
        stored.record.phase is OperationPhase.RUNNING
        and stored.record.kind in _POWER_OFFS
        and stored.record.target == f"server/{server}"
        for stored in snapshot.operations.values()
    )


def awaits_spare(snapshot: Snapshot, victim: str) -> bool:
    """Return whether a healthy server of a pair is still to yield, so that the store stays up."""
    is_yielding = is_pair(snapshot) and must_yield(snapshot, victim)
    is_online = standing(snapshot, victim) is Standing.ONLINE
    return is_yielding and is_online and not spare_replaces(snapshot, victim)


def depends_on_partner(snapshot: Snapshot, server: str) -> bool:
    """Return whether `server` is the partner, and this server could not take the spare vote."""
    return partner(snapshot, snapshot.me) == server and not snapshot.pair_standing.keeps
