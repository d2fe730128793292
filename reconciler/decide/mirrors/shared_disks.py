"""Tracks who holds each disk of a hybrid disk, and how long a read of an unused one is valid.

Called by `after_restore`, by requests about mirrors, and by the loop that reads such a disk.
"""

from reconciler.decide.keys import Keys
from reconciler.decide.mirrors.hybrid import is_over
from reconciler.decide.servers.membership import unreadable
from reconciler.decide.snapshot import Snapshot


def holder(snapshot: Snapshot, group: str, server: str) -> str | None:
    """Return the server that holds, or may still hold, this server group's disk; None if none."""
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
    """Return the epochs of the group and its derived group; a disk changes hands only with them.

    Return None when they are unknown, and for groups without a hybrid disk.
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
    """Return the current `roles` if no server holds this server group's disk; otherwise None.

    Data read from the disk stays valid while the roles stay the same.
    """
    pairing = snapshot.specs.pairings.get(group)
    if pairing is None or pairing.site_of(server) is None:
        return None
    return roles(snapshot, group) if holder(snapshot, group, server) is None else None
