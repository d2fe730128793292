"""Compares the numeric IDs of a resource's users between servers.

A file system stores user IDs, not names. If a user's ID differs between servers, the service cannot
open its own files after a failover.
"""

from collections.abc import Iterable, Mapping

from reconciler.decide.records.readiness import Lack, LackCode
from reconciler.decide.snapshot import Snapshot
from specs.resource import Resource

_FACT = f"{LackCode.USER} "


def user_ids(facts: Mapping[str, str]) -> dict[str, str]:
    """Extract the user IDs from a readiness check's facts, e.g. {"user app": "uid 998"}."""
    return {what: value for what, value in facts.items() if what.startswith(_FACT)}


def groups_with_files(resources: Iterable[Resource]) -> set[str]:
    """Return the groups that have storage which moves between servers with the group."""
    return {
        one.spec.group
        for one in resources
        if one.spec.one_writer or any(use.is_mount_point for use in one.spec.uses())
    }


def working_on(snapshot: Snapshot, group: str, resource: str) -> str:
    """Return the server on which the resource is active, or "" if there is none.

    That server's user IDs are known to match the owners of the resource's files.
    """
    owned = snapshot.ownerships.get(group)
    status = snapshot.group_status.get((owned.record.owner or "", group)) if owned else None
    if owned is None or status is None or status.epoch != owned.record.epoch:
        return ""
    is_active = any(one.name == resource and one.state == "active" for one in status.resources)
    return status.server if is_active else ""


def mismatches(
    server: str, facts: Mapping[str, str], reference: str, expected: Mapping[str, str]
) -> tuple[Lack, ...]:
    """Return the users whose ID on `server` differs from that on the server `reference`."""
    return tuple(
        Lack(
            code=LackCode.OTHER,
            name=f"{what} has {value} on {server}, but {expected[what]} on {reference}",
            detail="files on the group's disk need the same ID on all servers; see usermod --uid",
        )
        for what, value in sorted(user_ids(facts).items())
        if expected.get(what, value) != value
    )
