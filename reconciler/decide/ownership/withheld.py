"""Blocks resources that may be partly active on another server.

A resource that never started and cannot be stopped either does not keep its group from moving. It
is left behind, and no other server starts it until the boot on which it may be active has ended, or
the group has returned to that server. A corrected spec is no proof: it stops nothing there.

Invariant: a withheld resource is also listed in `stopped_resources`, which agents of every version
obey.
"""

from collections.abc import Collection

from reconciler.decide.actions import Write
from reconciler.decide.keys import Keys
from reconciler.decide.records import Ownership, Release, Withheld
from reconciler.decide.servers.membership import proven_off, same_sessions
from reconciler.decide.snapshot import Snapshot, resource_digest


def withheld_for(snapshot: Snapshot, record: Ownership, owner: str) -> tuple[Withheld, ...]:
    """Return the resources that `owner` must not start, because they may be active elsewhere.

    They are derived from the group's last release, and from whether the other servers have rebooted
    since.
    """
    release = snapshot.releases.get(record.group)
    left = release.record if release is not None and release.record.epoch == record.epoch else None
    return tuple(
        each
        for each in (with_left(snapshot, record, left) if left else record.withheld)
        if each.server != owner
        and _may_be_specified(snapshot, record.group, each.resource, owner)
        and _is_same_boot(snapshot, each)
    )


def with_left(snapshot: Snapshot, record: Ownership, release: Release) -> tuple[Withheld, ...]:
    """Return the record's withheld resources, plus those that `release` leaves on its server."""
    found = {each.resource: each for each in record.withheld}
    resources = snapshot.specs.resources_of(record.group)
    for name in release.left:
        # The stop of a withheld resource can fail on a server that never started it.
        if name in resources and name not in found:
            found[name] = Withheld(
                resource=name,
                spec=resource_digest(resources[name]),
                server=release.server,
                boot_id=release.boot_id,
                also_stopped=(name in record.stopped_resources) or None,
            )
    return tuple(found[name] for name in sorted(found))


def keep_withheld(snapshot: Snapshot, keys: Keys, record: Ownership) -> list[Write]:
    """Return the write, if any, that records what the last owner of a stopped group has left.

    The release alone is not enough until the next grant, because a backup does not include it.
    Only the grant removes entries: until then, the release would bring one back for its own server.
    """
    release = snapshot.releases.get(record.group)
    if release is None or release.record.epoch != record.epoch:
        return []
    withheld = with_left(snapshot, record, release.record)
    if withheld == record.withheld:
        return []
    stopped = stopped_with(stopped_by_operator(record), withheld)
    new = record.model_copy(update={"withheld": withheld, "stopped_resources": stopped})
    expected = snapshot.ownerships[record.group].mod_revision
    return [Write(keys.group(record.group), new, expected)]


def withheld_depends(snapshot: Snapshot, keys: Keys, group: str) -> tuple[tuple[str, int], ...]:
    """Return the sessions from which `withheld_for` may infer a reboot, for a write to compare."""
    stored, release = snapshot.ownerships.get(group), snapshot.releases.get(group)
    servers = {each.server for each in stored.record.withheld} if stored else set()
    if release is not None and release.record.left:
        servers.add(release.record.server)
    return same_sessions(snapshot, keys, *sorted(servers))


def stopped_by_operator(record: Ownership) -> tuple[str, ...]:
    """Return the stopped resources, without those that are only withheld."""
    only_withheld = {each.resource for each in record.withheld if not each.also_stopped}
    return tuple(name for name in record.stopped_resources if name not in only_withheld)


def stopped_with(stopped: Collection[str], withheld: tuple[Withheld, ...]) -> tuple[str, ...]:
    """Return the resources to keep stopped: those that an operator `stopped`, plus `withheld`."""
    return tuple(sorted({*stopped, *(each.resource for each in withheld)}))


def with_stops(withheld: tuple[Withheld, ...], stopped: Collection[str]) -> tuple[Withheld, ...]:
    """Return `withheld`, with the resources that an operator `stopped` marked as such."""
    return tuple(
        each.model_copy(update={"also_stopped": (each.resource in stopped) or None})
        for each in withheld
    )


def why_not_started(each: Withheld) -> str:
    """Return why the resource must not start, and how to end that."""
    return (
        f"{each.resource} cannot start: it may be partly active on {each.server}, which could not "
        f"stop it; correct its spec and move its group back, or restart {each.server}"
    )


def why_withheld(record: Ownership) -> tuple[str, ...]:
    """Return a message for each resource that must not start because it may be active elsewhere."""
    return tuple(why_not_started(each) for each in record.withheld)


def _may_be_specified(snapshot: Snapshot, group: str, resource: str, owner: str) -> bool:
    """Return False once the resource is deleted and `owner` knows it, so it cannot start it."""
    if resource in snapshot.specs.resources_of(group):
        return True
    report = snapshot.group_status.get((owner, group))
    return report is None or report.revision != snapshot.specs.revision


def _is_same_boot(snapshot: Snapshot, each: Withheld) -> bool:
    if proven_off(snapshot, each.server, each.boot_id):
        return False
    session = snapshot.sessions.get(each.server)
    return session is None or session.record.boot_id == each.boot_id
