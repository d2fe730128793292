"""Explains why a group cannot start when only a drained server has its current data."""

from typing import NamedTuple

from reconciler.decide.mirrors.eligibility import missing_copies
from reconciler.decide.ownership.placement import availability
from reconciler.decide.servers.drain import cordon_of, in_procedure
from reconciler.decide.servers.membership import Standing, standing
from reconciler.decide.snapshot import Snapshot


class DrainedCopy(NamedTuple):
    reason: str
    command: str


def drained_copy(snapshot: Snapshot, group: str) -> DrainedCopy | None:
    """Return a message if the group's current data is only on a server that is up but drained."""
    listed = snapshot.specs.servers_of(group)
    lacking = missing_copies(snapshot, group, listed)
    holders = [server for server in listed if server not in lacking]
    if not lacking or any(availability(snapshot, server) is None for server in holders):
        return None
    disk = next(iter(lacking.values())).resource
    for server in holders:
        if cordon_of(snapshot, server) and standing(snapshot, server) is Standing.ONLINE:
            reason = f"the current data of {disk} is on {server}, which is drained"
            if in_procedure(snapshot, server):  # `undrain` is refused; `why` names the way out
                return DrainedCopy(reason, f"clusterctl why server/{server}")
            return DrainedCopy(reason, f"clusterctl undrain {server}")
    return None
