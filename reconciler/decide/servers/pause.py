"""Tells what is paused. Every rule that would act on its own asks here first.

Invariant: a pause only withholds actions. It gives no permit, is no proof, and changes no deadline:
dead-man, watchdog and freeze work as ever. So a server that does not know of a pause, or of its
end, cannot become a second owner by that.
"""

from reconciler.decide.keys import Keys
from reconciler.decide.records.maintenance import CLUSTER, Pause, pause_name
from reconciler.decide.servers.drain import groups_on
from reconciler.decide.snapshot import Snapshot


def pause_of(snapshot: Snapshot, target: str = CLUSTER) -> Pause | None:
    """Return the pause of the cluster, or else that of this target. One that cannot be read
    counts."""
    if not snapshot.pauses and not snapshot.unreadable:
        return None
    keys = Keys(snapshot.specs.cluster.metadata.name)
    for paused in (CLUSTER, target):
        if (stored := snapshot.pauses.get(pause_name(paused))) is not None:
            return stored.record
        if keys.pause(pause_name(paused)) in snapshot.unreadable:
            return Pause(target=paused)
    return None


def pause_of_group(snapshot: Snapshot, group: str) -> Pause | None:
    return pause_of(snapshot, _target_of(snapshot, group))


def _target_of(snapshot: Snapshot, group: str) -> str:
    """Return the target that pauses a group. The following side of a hybrid disk is paused with the
    group that it follows."""
    pairing = snapshot.specs.pairings.get(group)
    return f"group/{pairing.partner if pairing is not None and pairing.follows else group}"


def pause_on(snapshot: Snapshot, server: str) -> Pause | None:
    """Return a pause that the end of this server would break: that of the cluster, or of a group
    there."""
    found = (pause_of_group(snapshot, group) for group in groups_on(snapshot, server))
    return pause_of(snapshot) or next(filter(None, found), None)


def is_spared(snapshot: Snapshot, server: str) -> bool:
    """Return whether only an operator may have this server fenced. A pause of some of its groups
    must not keep the others from a failover."""
    if pause_of(snapshot) is not None:
        return True
    groups = groups_on(snapshot, server) if snapshot.pauses else []
    return bool(groups) and all(pause_of_group(snapshot, group) for group in groups)


def still_unpaused(snapshot: Snapshot, keys: Keys, *groups: str) -> tuple[tuple[str, int], ...]:
    """Return what a write depends on that must not be stored once the cluster, or one of these
    groups, is paused."""
    targets = (CLUSTER, *(_target_of(snapshot, group) for group in groups))
    return tuple((keys.pause(pause_name(target)), 0) for target in targets)
