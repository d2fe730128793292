"""Blocks resources that may be partly active on another server.

A resource that never started and cannot be stopped either does not keep its group from moving. It
is left behind, and no other server starts it until the boot on which it may be active has ended, or
its spec changes.

Invariant: a withheld resource is also listed in `stopped_resources`, which agents of every version
obey.
"""

from reconciler.decide.keys import Keys
from reconciler.decide.records import Ownership, Withheld
from reconciler.decide.servers.membership import proven_off, same_sessions
from reconciler.decide.snapshot import Snapshot, resource_digest


def withheld_for(snapshot: Snapshot, record: Ownership, owner: str) -> tuple[Withheld, ...]:
    """Return the resources that `owner` must not start, because they may be active elsewhere.

    They are derived from the group's last release, and from whether the other servers have rebooted
    since.
    """
    found = {each.resource: each for each in record.withheld}
    release = snapshot.releases.get(record.group)
    if release is not None and release.record.epoch == record.epoch:
        resources = snapshot.specs.resources_of(record.group)
        for name in release.record.left:
            if name in resources and name not in record.stopped_resources:
                found[name] = Withheld(
                    resource=name,
                    spec=resource_digest(resources[name]),
                    server=release.record.server,
                    boot_id=release.record.boot_id,
                )
    holds = (each for _, each in sorted(found.items()) if _holds(snapshot, record.group, each))
    return tuple(each for each in holds if each.server != owner)


def withheld_depends(snapshot: Snapshot, keys: Keys, group: str) -> tuple[tuple[str, int], ...]:
    """Return the sessions from which `withheld_for` may infer a reboot, for a write to compare."""
    stored, release = snapshot.ownerships.get(group), snapshot.releases.get(group)
    servers = {each.server for each in stored.record.withheld} if stored else set()
    if release is not None and release.record.left:
        servers.add(release.record.server)
    return same_sessions(snapshot, keys, *sorted(servers))


def stopped_with(record: Ownership, withheld: tuple[Withheld, ...]) -> tuple[str, ...]:
    """Return the resources to keep stopped: those that an operator stopped, plus `withheld`."""
    by_people = set(record.stopped_resources) - {each.resource for each in record.withheld}
    return tuple(sorted(by_people | {each.resource for each in withheld}))


def why_withheld(record: Ownership) -> tuple[str, ...]:
    """Return a message for each resource that must not start because it may be active elsewhere."""
    return tuple(
        f"{each.resource} cannot start: it may be partly active on {each.server}, "
        f"which cannot stop it; correct its spec or restart {each.server}"
        for each in record.withheld
    )


def _holds(snapshot: Snapshot, group: str, each: Withheld) -> bool:
    resource = snapshot.specs.resources_of(group).get(each.resource)
    if resource is None or resource_digest(resource) != each.spec:
        return False
    if proven_off(snapshot, each.server, each.boot_id):
        return False
    session = snapshot.sessions.get(each.server)
    return session is None or session.record.boot_id == each.boot_id
