"""Checks whether a resource already runs elsewhere before the cluster first starts it.

An administrator or a previous cluster manager may have started it. A resource that the cluster has
run before does not wait for this check: an unresponsive server must not delay a failover.
"""

from dataclasses import dataclass

from reconciler.decide.servers.membership import session_of
from reconciler.decide.snapshot import Snapshot, resource_digest
from specs.resource import Resource


@dataclass(frozen=True, slots=True)
class Elsewhere:
    """The other servers on which the resource `runs`, and those that have not checked yet.

    `silent` servers have reported nothing since they booted; they may never do, in an older
    version. `is_new` is false for a resource that came up once; then only `strays` names the
    servers on which it runs without the cluster. `is_proven` means that it came up with its
    current spec.
    """

    runs: tuple[str, ...] = ()
    unknown: tuple[str, ...] = ()
    silent: tuple[str, ...] = ()
    is_new: bool = True
    strays: tuple[str, ...] = ()
    is_proven: bool = False

    @property
    def is_changed(self) -> bool:
        """Whether the resource has started before, but not yet with its current spec."""
        return not (self.is_new or self.is_proven)


def elsewhere(snapshot: Snapshot | None, resource: str, spec: object = None) -> Elsewhere:
    """Return what the group's other servers that have a session found about the resource.

    `spec` is the one that the caller acts on, which may be older than the current one.
    """
    found = snapshot.specs.resources.get(resource) if snapshot is not None else None
    if snapshot is None or found is None:
        return Elsewhere()
    runs, unknown, silent = list[str](), list[str](), list[str]()
    for server in snapshot.specs.servers_of(found.spec.group):
        session, said = session_of(snapshot, server), snapshot.readiness.get(server)
        if server == snapshot.me or session is None:
            continue
        if said is None or said.boot_id != session.record.boot_id:
            silent.append(server)
        elif said.revision < snapshot.specs.revision:
            unknown.append(server)
        elif resource in said.running and not _was_stopped(snapshot, server, found):
            runs.append(server)
    if has_run(snapshot, found.spec.group, resource):
        proven = is_proven(snapshot, resource, spec)
        return Elsewhere(is_new=False, strays=tuple(runs), is_proven=proven)
    return Elsewhere(tuple(runs), tuple(unknown), tuple(silent))


def _was_stopped(snapshot: Snapshot, server: str, resource: Resource) -> bool:
    """Return whether the server's more frequent check for stray instances finds nothing."""
    report, name, group = snapshot.strays.get(server), resource.metadata.name, resource.spec.group
    if report is None or report.boot_id != snapshot.readiness[server].boot_id:
        return False
    is_clean = name not in (*report.found, *report.failed) and group not in report.pending
    return is_clean and has_run(snapshot, group, name)


def is_proven(snapshot: Snapshot, resource: str, spec: object = None) -> bool:
    """Return whether the resource has started successfully with `spec` (default: the current one).

    A changed spec may name, by mistake, an address or a program that has nothing to do with the
    cluster.
    """
    found = snapshot.specs.resources.get(resource)
    owned = snapshot.ownerships.get(found.spec.group) if found else None
    if found is None or owned is None:
        return False
    told = snapshot.group_status.get((owned.record.owner or "", found.spec.group))
    digests = ((owned.record.proven or {}).get(resource), told and told.proven.get(resource))
    if spec is not None:
        found = found.model_copy(update={"spec": spec})
    return resource_digest(found) in digests


def has_run(snapshot: Snapshot, group: str, resource: str) -> bool:
    """Return whether the resource has ever started. Older coordinators do not record that."""
    owned = snapshot.ownerships.get(group)
    if owned is None:
        return False
    told = snapshot.group_status.get((owned.record.owner or "", group))
    if owned.record.proven is None or resource in owned.record.proven:
        return True
    return told is not None and resource in told.proven
