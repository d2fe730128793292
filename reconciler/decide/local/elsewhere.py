"""Checks whether a resource already runs elsewhere before the cluster first starts it.

An administrator or a previous cluster manager may have started it. A resource that the cluster has
run before does not wait for this check: an unresponsive server must not delay a failover.
"""

from dataclasses import dataclass

from reconciler.decide.servers.first_start import has_run
from reconciler.decide.servers.membership import is_heard_in_boot, session_of
from reconciler.decide.snapshot import Snapshot, resource_digest
from specs.resource import Resource


@dataclass(frozen=True, slots=True)
class Elsewhere:
    """The result of checking whether a resource already runs on other servers.

    `runs` lists the servers on which it runs, and `unknown` those that have not checked yet.
    `silent` lists servers that have reported nothing since they booted; older agents never report.

    `is_new` is false if the cluster has started the resource before. In that case only `strays` is
    filled, with the servers on which the resource runs outside the cluster's control. `is_proven`
    means that the resource has started successfully with its current spec.
    """

    runs: tuple[str, ...] = ()
    unknown: tuple[str, ...] = ()
    silent: tuple[str, ...] = ()
    is_new: bool = True
    strays: tuple[str, ...] = ()
    is_proven: bool = False

    @property
    def is_changed(self) -> bool:
        """Whether the resource has started before, but never with its current spec."""
        return not (self.is_new or self.is_proven)


def elsewhere(snapshot: Snapshot | None, resource: str, spec: object = None) -> Elsewhere:
    """Return whether the resource already runs on the group's other servers.

    A server without a session counts only if it has reported the resource. `spec` is the version of
    the resource's spec that the caller uses, which may be older than the current version.
    """
    found = snapshot.specs.resources.get(resource) if snapshot is not None else None
    if snapshot is None or found is None:
        return Elsewhere()
    runs, unknown, silent = list[str](), list[str](), list[str]()
    servers = snapshot.specs.servers_of(found.spec.group)
    for server in servers:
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
    # Only its agent can tell whether the resource was stopped since that report.
    unknown += [s for s in servers if _runs_without_session(snapshot, s, resource)]
    return Elsewhere(tuple(runs), tuple(unknown), tuple(silent))


def _runs_without_session(snapshot: Snapshot, server: str, resource: str) -> bool:
    """Return whether a live boot has reported the resource, but no session of it is known here."""
    session, said = session_of(snapshot, server), snapshot.readiness.get(server)
    if said is None or (session is not None and session.record.boot_id == said.boot_id):
        return False
    return resource in said.running and is_heard_in_boot(snapshot, server, said.boot_id)


def _was_stopped(snapshot: Snapshot, server: str, resource: Resource) -> bool:
    """Return whether the server's stray check shows that the resource does not run there.

    That check runs more often than the readiness check, so its result is newer.
    """
    report, name, group = snapshot.strays.get(server), resource.metadata.name, resource.spec.group
    if report is None or report.boot_id != snapshot.readiness[server].boot_id:
        return False
    is_clean = name not in (*report.found, *report.failed) and group not in report.pending
    return is_clean and has_run(snapshot, group, name)


def is_proven(snapshot: Snapshot, resource: str, spec: object = None) -> bool:
    """Return whether the resource has ever started successfully with `spec`.

    `spec` defaults to the current spec. An earlier spec does not count, because a changed spec may
    name the wrong address or program by mistake.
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
