"""Keeps the etcd leader off servers that own groups, where there is a choice.

If a failed owner was also the etcd leader, an election adds about half a second to the outage. A
planned transfer takes milliseconds.
"""

from collections.abc import Collection

from reconciler.decide.servers.drain import in_procedure
from reconciler.decide.servers.membership import Standing, owned_by, slot_open, standing
from reconciler.decide.servers.pause import (
    pause_of,
)
from reconciler.decide.snapshot import Snapshot

POLL_INTERVAL_S = 5.0
STEADY_FOR_S = 3.0


def members_known(snapshot: Snapshot, within_s: float = POLL_INTERVAL_S) -> bool:
    """Return whether the voting etcd members were polled within the last `within_s` seconds."""
    return any(
        member.answered_at is not None and snapshot.now - member.answered_at < within_s
        for member in snapshot.store_members
    )


def better_leader(snapshot: Snapshot) -> str | None:
    """Return the server whose etcd member should become leader; None if no change is due.

    The leader is not moved while a server is suspected or being fenced, or a group has just moved.
    """
    if any(stored.record.holds for stored in snapshot.pair.values()):
        return None  # the spare member talks only to the holder's member, which must lead
    leader = next((m.server for m in snapshot.store_members if m.is_leader), None)
    owners = {owner for owner in owned_by(snapshot) if owner is not None}
    if leader not in owners or not members_known(snapshot) or slot_open(snapshot):
        return None
    voters = [m.server for m in snapshot.store_members if m.answered_at is not None]
    if len(voters) < len(snapshot.store_members) or pause_of(snapshot):
        return None
    if any(standing(snapshot, name) is not Standing.ONLINE for name in voters):
        return None
    better = without_groups([name for name in voters if not in_procedure(snapshot, name)], owners)
    ages = (snapshot.now - stored.seen_at for stored in snapshot.ownerships.values())
    return better if better and min(ages) >= STEADY_FOR_S else None


def without_groups(voters: Collection[str], owners: Collection[str]) -> str | None:
    """Return the first voting etcd member, by name, whose server owns no group; else None."""
    return next((name for name in sorted(voters) if name not in owners), None)
