"""Tells which servers are missing a prerequisite of a group.

Each server reports this itself (`ServerReadiness`). A missing prerequisite lowers a server's rank,
but never excludes it: the report may be wrong, and a failed start is better than no attempt.
"""

from reconciler.decide.records.readiness import Lack, LackCode
from reconciler.decide.servers.membership import session_of
from reconciler.decide.snapshot import Snapshot
from specs.instances import instance_name


def lacking(snapshot: Snapshot, group: str) -> dict[str, Lack]:
    """Map each of the group's servers that lacks a prerequisite to its first missing one.

    A server that has not reported in its current boot counts as ready.
    """
    owned = snapshot.ownerships.get(group)
    stopped = owned.record.stopped_resources if owned is not None else ()
    found: dict[str, Lack] = {}
    for server in snapshot.specs.servers_of(group):
        said, session = snapshot.readiness.get(server), session_of(snapshot, server)
        if said is None or session is None or session.record.boot_id != said.boot_id:
            continue
        for resource, lack in (*said.lacks_of(group), *said.lacks_of(instance_name(group, server))):
            if resource not in stopped:
                found.setdefault(server, lack)
        for problem in said.disk_problems:
            found.setdefault(server, Lack(code=LackCode.OTHER, name=problem, detail=problem))
    return found
