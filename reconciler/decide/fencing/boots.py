"""Boots of a server that something in the store still depends on: what a fence of it must cover,
and which proofs are still needed.
"""

from reconciler.decide.servers.membership import owned_by
from reconciler.decide.servers.store_life import any_boot, generation, in_doubt
from reconciler.decide.snapshot import Snapshot


def boots_of(snapshot: Snapshot, server: str) -> tuple[str, ...]:
    """Return the ids of these boots, sorted: owners of groups, the session, and what ran before a
    restore."""
    boots = {
        stored.record.boot_id
        for stored in owned_by(snapshot).get(server, {}).values()
        if stored.record.boot_id
    }
    session = snapshot.sessions.get(server)
    if session is not None:
        boots.add(session.record.boot_id)
    if in_doubt(snapshot, server):
        boots.add(any_boot(generation(snapshot)))
    return tuple(sorted(boots))
