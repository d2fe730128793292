"""Matches a mirror's spec, its record and its servers' reports by the disks that they name.

The record is stored under the resource's name, but is valid only for disks that hold the recorded
data generation. If the spec names other disks, it is *undecided* which side has the valid data, and
the module `source` tries to determine that.
"""

from collections.abc import Mapping
from typing import Any

from reconciler.decide.records import MirrorRecord
from reconciler.decide.records.mirror_status import MirrorStatus
from reconciler.decide.servers.membership import session_of
from reconciler.decide.snapshot import Snapshot
from specs.resource import Resource

Reports = Mapping[str, MirrorStatus | None]
"""Maps each server to its report about the mirror's disk, or to None if there is no report."""


def disks_of(resource: Resource, servers: tuple[str, ...]) -> dict[str, str]:
    """Map each side of a mirror to the path of its disk."""
    spec, mirror = resource.spec, resource.spec.mirror()
    if mirror is not None and mirror.two_servers:
        return {server: mirror.file or mirror.device_on(server) for server in servers}
    return {side: spec.shared_disk(side) for side in spec.mirrored_groups()}


def described(resource: Resource, servers: tuple[str, ...]) -> dict[str, Any]:
    """Return the fields of a `MirrorRecord` that identify the mirror's disks."""
    mirror = resource.spec.mirror()
    if mirror is None:
        return {}
    return {
        "engine": mirror.engine,
        "disks": disks_of(resource, servers),
        "volumes": tuple((volume.name, volume.size) for volume in mirror.volumes),
        "async_group": resource.spec.group if mirror.asynchronous else None,
    }


def shares_disk(record: MirrorRecord, disks: Mapping[str, str]) -> bool:
    return any(disks.get(side) == path for side, path in (record.disks or {}).items())


def mirror_status(snapshot: Snapshot, server: str, resource: str) -> MirrorStatus | None:
    """Return the mirror status that the server has reported since it booted, or None."""
    status, session = snapshot.mirror_status.get((server, resource)), session_of(snapshot, server)
    if status is None or session is None or status.boot_id != session.record.boot_id:
        return None
    return status


def reports_of(snapshot: Snapshot, resource: Resource) -> Reports:
    """Return the status that each of a mirror's two servers reports; empty for other resources."""
    mirror = resource.spec.mirror()
    if mirror is None or not mirror.two_servers:
        return {}
    found: dict[str, MirrorStatus | None] = {}
    for server, disk in disks_of(resource, snapshot.specs.servers_of(resource.spec.group)).items():
        status = mirror_status(snapshot, server, resource.metadata.name)
        fits = status is not None and status.engine and status.disk in (None, disk)
        found[server] = status if fits else None
    return found


def lacks(status: MirrorStatus | None, record: MirrorRecord) -> bool:
    """Return whether a server reports that its disk lacks the data in the mirror's record."""
    return status is not None and status.lacks_generation == record.generation


def is_blank(status: MirrorStatus | None) -> bool:
    return status is not None and status.fresh and not status.content


def lacks_source(record: MirrorRecord | None, reports: Reports) -> bool:
    """Return whether a disk of the mirror may hold data, but no record says which side is valid."""
    if not reports:
        return False
    if record is None:
        return not all(map(is_blank, reports.values()))
    return all(lacks(reports[side], record) for side in record.servers if side in reports)


def is_undecided(snapshot: Snapshot, resource: Resource) -> bool:
    """Return whether it is still undecided which side of the mirror has the valid data.

    Until that is decided, neither side may become primary.
    """
    if not snapshot.awaits_disks:
        return False
    stored = snapshot.mirrors.get(resource.metadata.name)
    return lacks_source(stored.record if stored else None, reports_of(snapshot, resource))


def awaits_engines(snapshot: Snapshot, resource: Resource) -> bool:
    """Return whether a new mirror is undecided only because its engines are still starting."""
    name = resource.metadata.name
    if name in snapshot.mirrors or not is_undecided(snapshot, resource):
        return False
    reports = reports_of(snapshot, resource)
    awaited = [mirror_status(snapshot, s, name) for s, report in reports.items() if report is None]
    return bool(awaited) and all(status is None or status.starting for status in awaited)


def holding(server: str, status: MirrorStatus | None) -> str:
    """Describe the data on the server's disk, so that an operator can choose the side to keep."""
    if status is None or not status.engine:
        problem = f" ({status.problem})" if status is not None and status.problem else ""
        return f"{server} has not reported the contents of its disk{problem}"
    if is_blank(status):
        return f"the disk of {server} is blank"
    if status.fresh:
        return f"{server} holds {status.content}"
    kind = "mirrored data" if status.consistent else "an incomplete copy"
    return f"{server} holds {kind} of generation {status.generation}"


def why_undecided(snapshot: Snapshot, resource: Resource) -> str:
    sides = []
    for server, report in reports_of(snapshot, resource).items():
        status = mirror_status(snapshot, server, resource.metadata.name)
        sides.append(holding(server, status if status and not status.engine else report))
    return f"it is not decided which side has the valid data: {'; '.join(sides)}"
