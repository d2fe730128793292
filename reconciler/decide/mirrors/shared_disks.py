"""Tracks which server holds the shared disk on each side of a hybrid disk.

It also tells how long metadata that was read from an unused disk stays valid.
"""

from reconciler.decide.keys import Keys
from reconciler.decide.mirrors.hybrid import is_over
from reconciler.decide.servers.membership import unreadable
from reconciler.decide.snapshot import Snapshot


def holder(snapshot: Snapshot, group: str, server: str) -> str | None:
    """Return the server that may be using the shared disk in the server group of `server`.

    Return None if no server is using it.
    """
    pairing = snapshot.specs.pairings.get(group)
    site = pairing.site_of(server) if pairing is not None else None
    if pairing is None or site is None:
        return None
    for name in (group, pairing.partner):
        stored = snapshot.ownerships.get(name)
        record = stored.record if stored else None
        if record is None or pairing.site_of(record.owner) != site:
            continue
        if not is_over(snapshot, record):
            return record.owner
    return None


def roles(snapshot: Snapshot, group: str) -> tuple[int, int] | None:
    """Return the current epochs of a hybrid disk's group and of its standby group.

    A disk passes to another server only when one of these epochs changes. Return None if they are
    unknown, or if the group has no hybrid disk.
    """
    pairing = snapshot.specs.pairings.get(group)
    if pairing is None:
        return None
    keys, names = Keys(snapshot.specs.cluster.metadata.name), (group, pairing.partner)
    if unreadable(snapshot, *(key(name) for name in names for key in (keys.group, keys.release))):
        return None
    main, other = (snapshot.ownerships.get(name) for name in names)
    return (main.record.epoch if main else 0, other.record.epoch if other else 0)


def at_rest(snapshot: Snapshot, group: str, server: str) -> tuple[int, int] | None:
    """Return the epochs of a hybrid disk's two groups if the disk on this side is unused.

    Return None if a server holds the disk. Data read from an unused disk stays valid as long as
    both epochs are unchanged.
    """
    pairing = snapshot.specs.pairings.get(group)
    if pairing is None or pairing.site_of(server) is None:
        return None
    return roles(snapshot, group) if holder(snapshot, group, server) is None else None
