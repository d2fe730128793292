"""Tells which groups and resources may run outside the cluster, because they were released."""

from collections.abc import Container

from reconciler.decide.memo import memoized
from reconciler.decide.records import CauseCode, Identity, Ownership
from reconciler.decide.records.readiness import ServerReadiness
from reconciler.decide.snapshot import Snapshot


def outside_on(record: Ownership) -> str | None:
    """Return the server on which the group may run where no dead-man reaches it, or None."""
    return record.owner if record.adopting else record.left_on


@memoized
def released(snapshot: Snapshot) -> tuple[Ownership, ...]:
    """Return the records of the groups that may run outside the cluster, deleted ones included."""
    found = (stored.record for stored in snapshot.ownerships.values())
    return tuple(sorted(filter(outside_on, found), key=lambda record: record.group))


def has_deleted_parts(record: Ownership, groups: Container[str], resources: Container[str]) -> bool:
    """Return whether something of a released group may run that the specs no longer name."""
    if not outside_on(record):
        return False
    names = record.proven or ()
    return any(name not in resources for name in names) if names else record.group not in groups


def released_resources(snapshot: Snapshot) -> dict[str, str]:
    """Map the resources of those groups, as `GROUP/RESOURCE`, to the server they were left on."""
    return {
        f"{record.group}/{name}": outside_on(record) or ""
        for record in released(snapshot)
        for name in (*(record.proven or ()), *snapshot.specs.resources_of(record.group))
    }


def released_on(snapshot: Snapshot, server: str) -> list[str]:
    """Return the groups of the specs that were left running on a server."""
    found = (record.group for record in released(snapshot) if record.left_on == server)
    return [group for group in found if group in snapshot.specs.groups]


def awaits_surveys(record: Ownership) -> bool:
    """Return whether the group may start only after its servers have found that it does not run."""
    is_outside = record.left_on is not None or record.cause_code is CauseCode.OTHER_MANAGER
    return record.owner is None and is_outside


def surveyors(snapshot: Snapshot, group: str) -> tuple[str, ...]:
    """Return the servers that may run the group: those of its spec, and the one it was left on."""
    stored = snapshot.ownerships.get(group)
    left_on = stored.record.left_on if stored else None
    former = (left_on,) if left_on and left_on in snapshot.specs.servers else ()
    return tuple(dict.fromkeys((*snapshot.specs.servers_of(group), *former)))


def last_boots(identity: Identity | None, readiness: ServerReadiness | None) -> tuple[str, ...]:
    """Return the boots that a server has last reported. Either report may be the newer one."""
    return (*(identity.boots[-1:] if identity else ()), *([readiness.boot_id] if readiness else ()))
