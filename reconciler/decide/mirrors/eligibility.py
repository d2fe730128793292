"""Decides which servers have the data of a group's mirrored disks, and so may run the group.

The record `run/mirrors/<resource>` is authoritative; a server's own report can only disqualify it.
The mirror driver checks the record again in the transaction that promotes a side.
"""

from collections.abc import Iterable
from typing import NamedTuple

from reconciler.decide.keys import Keys
from reconciler.decide.mirrors.identity import (
    disks_of,
    is_undecided,
    lacks,
    mirror_status,
    shares_disk,
    why_undecided,
)
from reconciler.decide.records import MirrorRecord
from reconciler.decide.records.mirror_status import MirrorStatus
from reconciler.decide.servers.store_life import COUNTER_BITS, doubt, first_epoch, generation
from reconciler.decide.snapshot import Snapshot
from specs.resource import Resource


class Missing(NamedTuple):
    """A mirrored disk for which a server cannot become primary, and why."""

    resource: str
    reason: str

    def __str__(self) -> str:
        return f"{self.resource}: {self.reason}"


def missing_copies(snapshot: Snapshot, group: str, servers: Iterable[str]) -> dict[str, Missing]:
    """Map each server that must not run the group to the first mirror whose data it lacks.

    A new mirror whose two disks are both blank excludes no server.
    """
    if not (
        snapshot.awaits_disks or snapshot.mirrors or snapshot.unreadable or generation(snapshot)
    ):
        return {}
    owned = snapshot.ownerships.get(group)
    stopped = owned.record.stopped_resources if owned else ()
    found: dict[str, Missing] = {}
    for name, resource in snapshot.specs.resources_of(group).items():
        if name in stopped or resource.spec.side_of("", ()) is None:
            continue
        for server in servers:
            reason = why_no_copy(snapshot, resource, server)
            if reason is not None:
                found.setdefault(server, Missing(name, reason))
    return found


def side_of(snapshot: Snapshot, resource: Resource, server: str) -> str | None:
    """Return the name under which the mirror's record lists this server; None without a mirror."""
    group = snapshot.specs.groups.get(resource.spec.group)
    within = [
        name
        for name in (group.spec.server_groups if group else None) or ()
        if (found := snapshot.specs.server_groups.get(name)) and server in found.spec.servers
    ]
    return resource.spec.side_of(server, within)


def why_no_copy(snapshot: Snapshot, resource: Resource, server: str) -> str | None:
    """Explain why this server cannot become primary for the resource; None if it can."""
    side = side_of(snapshot, resource, server)
    if side is None:
        return None
    name = resource.metadata.name
    if Keys(snapshot.specs.cluster.metadata.name).mirror(name) in snapshot.unreadable:
        return "this version cannot read the record of the mirror's up-to-date servers"
    if is_unsettled(snapshot, name):
        return "the mirror's up-to-date servers are unknown since the store was restored"
    if is_undecided(snapshot, resource):
        return why_undecided(snapshot, resource)
    stored = snapshot.mirrors.get(name)
    if stored is None:
        return None
    if side not in stored.record.servers:
        return _stale(stored.record)
    return _objection(mirror_status(snapshot, server, name), stored.record)


def _objection(status: MirrorStatus | None, record: MirrorRecord) -> str | None:
    if lacks(status, record):
        return "its disk or metadata was replaced, so it does not have the current data"
    return (status.unfit or None) if status is not None else None


def is_of_before(snapshot: Snapshot, record: MirrorRecord) -> bool:
    """Return whether the mirror's record is older than the store's restore, and may be outdated."""
    return record.epoch < first_epoch(snapshot)


def has_primary(snapshot: Snapshot, name: str) -> bool:
    """Return whether another server serves the mirror as the primary that its record names."""
    stored = snapshot.mirrors.get(name)
    if stored is None or is_of_before(snapshot, stored.record) or doubt(snapshot) is not None:
        return False
    others = (mirror_status(snapshot, s, name) for s in stored.record.servers if s != snapshot.me)
    return any(one and one.serving and one.epoch == stored.record.epoch for one in others)


def is_unsettled(snapshot: Snapshot, name: str) -> bool:
    """Return whether a restore of the store left it unknown which side of the mirror is current.

    That is the case if the mirror's record predates the restore, or if the record is missing
    although a side has been primary.
    """
    stored = snapshot.mirrors.get(name)
    if stored is not None:
        return is_of_before(snapshot, stored.record)
    if generation(snapshot) == 0:
        return False
    servers = [server for server, mirror in snapshot.mirror_status if mirror == name]
    return any(was_served(mirror_status(snapshot, server, name)) for server in servers)


def was_served(status: MirrorStatus | None) -> bool:
    if status is None or not (status.engine or status.at_rest):
        return False
    return not status.fresh and status.generation != ""


def _stale(record: MirrorRecord) -> str:
    holders = " and ".join(record.servers)
    return f"only {holders} {'have' if len(record.servers) > 1 else 'has'} all acknowledged data"


def claims_on(snapshot: Snapshot, resource: Resource) -> list[MirrorRecord]:
    """Return all mirror records, under any name, that may refer to one of this mirror's disks."""
    disks = disks_of(resource, snapshot.specs.servers_of(resource.spec.group))
    return [
        stored.record
        for name, stored in snapshot.mirrors.items()
        if not is_of_before(snapshot, stored.record)
        and (
            shares_disk(stored.record, disks)
            or (name == resource.metadata.name and stored.record.disks is None)
        )
    ]


def highest_epoch(snapshot: Snapshot, group: str) -> int:
    """Return the highest epoch that the group's mirrored disks have been used at.

    This includes epochs from a time when a disk belonged to another group.
    """
    epochs = [0]
    for name in snapshot.specs.resources_of(group) if snapshot.mirrors else ():
        if (stored := snapshot.mirrors.get(name)) is not None:
            sides = (mirror_status(snapshot, s, name) for s in snapshot.specs.servers_of(group))
            epochs += [stored.record.epoch, *(side.floor for side in sides if side is not None)]
    return max(epoch for epoch in epochs if epoch >> COUNTER_BITS <= generation(snapshot))
