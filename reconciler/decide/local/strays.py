"""Decides when to stop a stray: a resource instance that the cluster did not start.

Invariant: a stray is stopped only if the cluster runs, or is about to start, its own instance.
Otherwise the stray may be the only instance in service, or part of an administrator's maintenance
work.
"""

from collections.abc import Iterator

from reconciler.decide.local.elsewhere import is_proven
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records import Session
from reconciler.decide.records.strays import StrayReport
from reconciler.decide.servers.first_start import has_run
from reconciler.decide.servers.membership import (
    is_heard_in_boot,
    proven_off,
    session_of,
    session_proven,
)
from reconciler.decide.servers.other_managers import armed_claim
from reconciler.decide.servers.pause import pause_of_group
from reconciler.decide.servers.store_life import doubt, first_epoch
from reconciler.decide.snapshot import Snapshot


def is_current(report: StrayReport, session: Session | None) -> bool:
    """Return whether the stray instance report was written by the server's current boot and agent.

    The version matters because a downgraded agent never updates the report.
    """
    made_by = (report.boot_id, report.version)
    return session is not None and (session.boot_id, session.version) == made_by


def is_superseded(snapshot: Snapshot, group: str, resource: str) -> bool:
    """Return whether the cluster's own instance of the resource takes precedence over a stray.

    That is the case if the cluster has run the resource before, and the group's owner is alive and
    is supposed to run it now.
    """
    if not runs(snapshot, group) or pause_of_group(snapshot, group) is not None:
        return False
    owned = snapshot.ownerships[group].record
    if owned.epoch < first_epoch(snapshot):
        return False  # the record is a backup's, and the group may have been released since
    session = session_of(snapshot, owned.owner or "")
    is_passing = owned.releasing or owned.adopting
    if session is None or session.record.boot_id != owned.boot_id or is_passing:
        return False
    return resource not in owned.stopped_resources and has_run(snapshot, group, resource)


def may_stop_stray(snapshot: Snapshot, group: str, resource: str) -> bool:
    """Return whether this server may now stop a local instance that the cluster did not start."""
    if armed_claim(snapshot, group):
        return False
    is_informed = session_proven(snapshot) and not snapshot.reread_due and doubt(snapshot) is None
    return (
        is_informed and is_proven(snapshot, resource) and is_superseded(snapshot, group, resource)
    )


def standby_reports(
    snapshot: Snapshot, group: str, *, after_pause: bool = False
) -> Iterator[StrayReport]:
    """Yield the reports on stray instances from the group's other servers, except those down."""
    for server in snapshot.specs.servers_of(group):
        report, session = snapshot.strays.get(server), session_of(snapshot, server)
        if server == snapshot.me or report is None or proven_off(snapshot, server, report.boot_id):
            continue
        if session is not None and session.record.boot_id == report.boot_id:
            if is_current(report, session.record):
                yield report
        elif is_heard_in_boot(snapshot, server, report.boot_id):
            # Its agent may be down and check nothing, but the strays that it found keep running.
            unverified = report.unverified if after_pause else ()
            yield report.model_copy(update={"pending": (), "unverified": unverified})


def blocking_stray(snapshot: Snapshot, group: str, reports: list[StrayReport]) -> str:
    """Describe a stray instance that must stop before the group starts; "" if there is none."""
    for report in reports:
        for name, stray in sorted(report.found.items()):
            known = snapshot.specs.resources_of(group).get(name)
            if known is None or not stray.certain or not is_superseded(snapshot, group, name):
                continue
            # With a changed spec only an operator stops it. Addresses detect a duplicate
            # themselves.
            is_harmless = report.server == snapshot.me or known.spec.used_addresses()
            if is_proven(snapshot, name) or not is_harmless:
                return f"{name} also runs on {report.server}, and must stop there first"
    return ""


def suspects(
    reports: list[StrayReport], missing: list[str], *, after_pause: bool
) -> Iterator[tuple[str, str]]:
    """Yield (resource, server) for each resource in `missing` that may already run elsewhere.

    Only uncertain findings are yielded. Weak evidence counts only after maintenance mode
    (`after_pause`), when an administrator may have started the resource and is available to decide.
    """
    for report in reports:
        for name in missing:
            stray = report.found.get(name)
            if stray is not None and not stray.certain and (stray.likely or after_pause):
                yield name, report.server
