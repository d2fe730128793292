"""Keeps the etcd leader off witnesses, and off servers that own groups where there is a choice.

If a failed owner was also the etcd leader, an election adds about half a second to the outage. A
planned transfer takes milliseconds. A witness may be far away, and would slow down every write.
Instances do not count: every server has one, and none fails over.
"""

from collections.abc import Collection

from reconciler.decide.servers.drain import in_procedure
from reconciler.decide.servers.membership import Standing, owned_by, slot_open, standing
from reconciler.decide.servers.pause import (
    pause_of,
)
from reconciler.decide.snapshot import Snapshot
from specs.instances import is_instance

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
    owners = {
        owner
        for owner, groups in owned_by(snapshot).items()
        if owner is not None and not all(map(is_instance, groups))
    }
    witnesses = snapshot.specs.witnesses
    if leader not in owners | witnesses or not members_known(snapshot) or slot_open(snapshot):
        return None
    voters = [m.server for m in snapshot.store_members if m.answered_at is not None]
    near = [name for name in voters if name not in witnesses and not in_procedure(snapshot, name)]
    own = (stored for name, stored in snapshot.ownerships.items() if not is_instance(name))
    ages = (snapshot.now - stored.seen_at for stored in own)
    if min(ages, default=STEADY_FOR_S) < STEADY_FOR_S:
        return None
    if leader in witnesses:
        # Also while a server is down, which is when a witness is most likely to be elected.
        where = {name: standing(snapshot, name) for name in snapshot.specs.workers}
        if {Standing.SUSPECT, Standing.SILENT} & {*where.values()}:
            return None
        return instead_of_witness([s for s in near if where.get(s) is Standing.ONLINE], owners)
    if len(voters) < len(snapshot.store_members) or pause_of(snapshot):
        return None
    if any(standing(snapshot, name) is not Standing.ONLINE for name in voters):
        return None
    return without_groups(near, owners)


def instead_of_witness(voters: Collection[str], owners: Collection[str]) -> str | None:
    """Return the member that should lead instead of a witness. Even an owner is better."""
    return without_groups(voters, owners) or min(voters, default=None)


def without_groups(voters: Collection[str], owners: Collection[str]) -> str | None:
    """Return the first voting etcd member, by name, whose server owns no group; else None."""
    return next((name for name in sorted(voters) if name not in owners), None)
