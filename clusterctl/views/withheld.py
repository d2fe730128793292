"""Tells where a resource that could neither start nor stop may still be partly active."""

from clusterctl.views.stored import StoredRecords


def left_active_on(records: StoredRecords, group: str, resource: str) -> str | None:
    """Return the server that the group left without stopping this resource, or None."""
    owned, release = records.groups.get(group), records.releases.get(group)
    if owned is None:
        return None
    places = [(each.server, each.boot_id) for each in owned.withheld if each.resource == resource]
    # An older coordinator leaves it in the release until the next grant.
    if release is not None and release.epoch == owned.epoch and resource in release.left:
        places.append((release.server, release.boot_id))
    for server, boot_id in places:
        session, fence = records.sessions.get(server), records.fences.get(server)
        if fence is not None and fence.proof_for(boot_id) is not None:
            continue
        if session is None or session.boot_id == boot_id:
            return server
    return None
