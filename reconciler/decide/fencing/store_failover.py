"""Decides when to stop using a silent server's etcd member, before any timeout expires.

Invariants: a server that has stalled or hears no majority keeps using all members, because the
fault may be its own. Watches switch to another member only when all servers agree that the current
member's server is silent.
"""

from reconciler.decide.servers.membership import agreed_silent, can_judge, hears_majority
from reconciler.decide.snapshot import Snapshot


def suspected(snapshot: Snapshot) -> list[str]:
    """Return the servers whose etcd members should be tried last."""
    if not can_judge(snapshot) or not hears_majority(snapshot):
        return []
    peers = sorted(snapshot.peers.peers.items())
    missed = (name for name, p in peers if (p.suspect or p.silent) and p.heard_at is not None)
    return [name for name in missed if name in snapshot.specs.servers]


def is_gone(snapshot: Snapshot, server: str) -> bool:
    """Return whether etcd watches should switch from this server's member to another member."""
    return server in suspected(snapshot) and agreed_silent(snapshot, server)
