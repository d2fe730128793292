"""Tells where a resource that could neither start nor stop may still be partly active."""

from clusterctl.views.stored import StoredRecords


def left_active_on(records: StoredRecords, group: str, resource: str) -> str | None:
    """Return the server that the group left without stopping this resource, or None."""
    owned, release = records.groups.get(group), records.releases.get(group)
    if owned is None:
        return None
    places = [(each.server, each.boot_id) for each in owned.withheld if each.resource == resource]
    # An older coordinator leaves it in the release until the next grant. An entry takes
    # precedence, because the stop can also fail on a server that never started the resource.
    if not places and release and release.epoch == owned.epoch and resource in release.left:
        places.append((release.server, release.boot_id))
    for server, boot_id in places:
        session, fence = records.sessions.get(server), records.fences.get(server)
        if fence is not None and fence.proof_for(boot_id) is not None:
            continue
        if session is None or session.boot_id == boot_id:
            return server
    return None


def retried_on(records: StoredRecords, group: str, resource: str) -> str | None:
    """Return the group's owner if it is retrying a failed start of this resource, or None."""
    owned = records.groups.get(group)
    report = records.group_status.get((owned.owner, group)) if owned and owned.owner else None
    is_retried = report is not None and any(one.resource == resource for one in report.retries)
    return report.server if report and is_retried else None
