"""Keeps the first promotion on the server whose primary ran before the cluster managed it.

The other servers may be empty, and their replicas get a score all the same. Until the cluster has
run the primary, each server therefore stores whether its monitor has found one. Unlike a status
report, that mark outlasts a restart of the instance or of its server.
"""

from reconciler.decide.records.agent_metadata import FOUND_PRIMARY
from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.roles import instances
from reconciler.decide.roles.by_hand import may_be_primary
from reconciler.decide.roles.election import forced_start
from reconciler.decide.roles.unchecked import doubted
from reconciler.decide.servers.drain import cordon_of
from reconciler.decide.servers.first_start import FROM_BACKUP, has_run
from reconciler.decide.servers.membership import Standing, standing
from reconciler.decide.servers.store_life import generation, has_old_records
from reconciler.decide.snapshot import Snapshot

FOUND, NOT_FOUND = "true", "false"
"""Once the store has been restored, a plain `FOUND` is doubtful; see `_trusted_mark`."""
_FOUND_FAILED = f"{FOUND}@failed"
"""A failed primary may be what an earlier failover has left behind."""
_RESTORED = "the restored store does not know which server was the last primary"


def found_mark(resource: str) -> str:
    return f"{FOUND_PRIMARY}{resource}"


def is_found(mark: str | None) -> bool:
    return mark is not None and mark.partition("@")[0] == FOUND


def _trusted_mark(snapshot: Snapshot) -> str:
    """Return the mark of a found primary that no restore of the store has put in doubt."""
    return f"{FOUND}@{number}" if (number := generation(snapshot)) else FOUND


def is_first(snapshot: Snapshot, group: str) -> bool:
    """Return whether the group has one primary, which has not run under this store."""
    if not instances.has_one_primary(snapshot, group):
        return False
    return not has_run(snapshot, group, snapshot.specs.cloned[group].promotable)


def _marks(snapshot: Snapshot, group: str) -> dict[str, str]:
    name = found_mark(snapshot.specs.cloned[group].promotable)
    found = {s: instances.attributes_of(snapshot, s).get(name) for s in snapshot.specs.servers}
    return {server: value for server, value in sorted(found.items()) if value}


def found_on(snapshot: Snapshot, group: str) -> list[str]:
    """Return the servers that have found a primary, whether it still runs or not."""
    marks = _marks(snapshot, group) if is_first(snapshot, group) else {}
    return [server for server, value in marks.items() if is_found(value)]


def why_admin_chooses(snapshot: Snapshot, group: str) -> str | None:
    """Explain why the marks do not tell which server has the data; None if they do.

    The last primary left running proves nothing: the one with the data may have crashed.
    """
    if _is_primary_forgotten(snapshot, group):
        return _RESTORED
    if len(found := found_on(snapshot, group)) > 1:
        return f"{' and '.join(found)} were primaries before the cluster managed them"
    if found and _marks(snapshot, group)[found[0]] == _FOUND_FAILED:
        return f"the primary on {found[0]} had already failed, so its data may be outdated"
    return None


def _is_primary_forgotten(snapshot: Snapshot, group: str) -> bool:
    if not is_first(snapshot, group):
        return False
    if _is_from_backup(snapshot, group) or _has_doubtful_mark(snapshot, group):
        return True
    return _may_predate_restore(snapshot, group) and not unprobed(snapshot, group)


def _is_from_backup(snapshot: Snapshot, group: str) -> bool:
    stored, resource = snapshot.ownerships.get(group), snapshot.specs.cloned[group].promotable
    return stored is not None and (stored.record.proven or {}).get(resource) == FROM_BACKUP


def _has_doubtful_mark(snapshot: Snapshot, group: str) -> bool:
    """Return whether the cluster may have had a later primary than one that a server has found.

    A recovered store keeps its marks, and they outlast a deletion of the resource.
    """
    marks, current = _marks(snapshot, group).values(), (_trusted_mark(snapshot), _FOUND_FAILED)
    return any(is_found(mark) and mark not in current for mark in marks)


def _may_predate_restore(snapshot: Snapshot, group: str) -> bool:
    """Return whether a resource that seems new may have had a primary that a restore has stopped.

    It may be missing from the backup, or have been deleted since.
    """
    return generation(snapshot) > 0 and not found_on(snapshot, group)


def awaits_choice(snapshot: Snapshot, group: str) -> bool:
    """Return whether an admin has yet to choose the first primary."""
    is_chosen = instances.holder(snapshot, group) and snapshot.ownerships[group].record.is_forced
    return not is_chosen and why_admin_chooses(snapshot, group) is not None


def is_finding(snapshot: Snapshot, group: str, role: InstanceRole) -> bool:
    """Return whether this result of the local monitor shows a primary that is not the cluster's."""
    if not role.is_primary or not is_first(snapshot, group):
        return False
    is_owner = instances.holder(snapshot, group) == snapshot.me
    return not is_owner or snapshot.me not in _marks(snapshot, group)


def due_marks(snapshot: Snapshot, group: str, found: InstanceRole | None) -> dict[str, str | None]:
    """Return the marks to store after a monitor action on this server. None removes one.

    `found` is the role of the primary that this server has found, if any.
    """
    if not instances.has_one_primary(snapshot, group):
        return {}
    marks = _marks(snapshot, group)
    if not is_first(snapshot, group):
        return dict.fromkeys(marks)
    if is_found(own := marks.get(snapshot.me)):
        return {}
    if found is None:
        return {} if own == NOT_FOUND else {snapshot.me: NOT_FOUND}
    if found is not InstanceRole.PRIMARY:
        return {snapshot.me: _FOUND_FAILED}
    is_doubtful = _is_from_backup(snapshot, group) or has_old_records(snapshot)
    return {snapshot.me: FOUND if is_doubtful else _trusted_mark(snapshot)}


def needs_probe(snapshot: Snapshot, group: str) -> bool:
    """Return whether this server must run the monitor although it gets no instance."""
    is_drained = cordon_of(snapshot, snapshot.me) is not None
    is_wanted = is_drained and instances.why_group_is_stopped(snapshot, group) is None
    return is_wanted and is_first(snapshot, group)


def unprobed(snapshot: Snapshot, group: str, *, is_forced: bool = False) -> list[str]:
    """Return the servers that may have a primary of which nobody knows.

    A fence ends that primary, but only an admin can give up its data.
    """
    if not is_first(snapshot, group):
        return []
    marks = _marks(snapshot, group)
    return [
        server
        for server in snapshot.specs.servers_of(group)
        if not (is_forced and standing(snapshot, server) is Standing.FENCED)
        if server not in marks or _is_about_to_probe(snapshot, group, server)
    ]


def _is_about_to_probe(snapshot: Snapshot, group: str, server: str) -> bool:
    """Return whether the mark may be from an earlier start, since when a primary may run."""
    is_reported = instances.role_of(snapshot, group, server) not in (None, InstanceRole.UNKNOWN)
    return not is_reported and instances.is_starting(snapshot, group, server)


def why_not_first(snapshot: Snapshot, group: str, server: str, *, is_forced: bool) -> str | None:
    """Explain why the first primary must not be on this server; None if it may.

    An admin can give up the data of a primary that was found, but only once it has stopped.
    """
    if not is_first(snapshot, group):
        return None
    if not is_forced and (why := why_admin_chooses(snapshot, group)):
        return why
    for other in (name for name in found_on(snapshot, group) if name != server):
        if not is_forced or may_be_primary(snapshot, group, other):
            return f"{other} was the primary before the cluster managed it"
    awaited = (name for name in unprobed(snapshot, group, is_forced=is_forced) if name != server)
    if silent := next(awaited, None):
        return f"{silent} has not checked whether it runs a primary"
    return _RESTORED if not is_forced and _may_predate_restore(snapshot, group) else None


def awaits_checks(snapshot: Snapshot, group: str, server: str, *, is_forced: bool) -> bool:
    """Return whether a promotion on this server depends on another server, or on an admin."""
    unseen = doubted(snapshot, group, server, is_forced=is_forced)
    return bool(unseen or why_not_first(snapshot, group, server, is_forced=is_forced))


def advice_for_first(snapshot: Snapshot, group: str) -> tuple[str, str] | None:
    """Return (advice, next command) if the first promotion waits for a certain server."""
    force, found = forced_start(group), found_on(snapshot, group)
    if awaited := unprobed(snapshot, group, is_forced=True):
        advice = f"repair {awaited[0]}, or fence it and give up its data with `{force}`"
        return advice, f"clusterctl describe server/{awaited[0]}"
    if _is_primary_forgotten(snapshot, group):
        advice = "force the start on the last primary's server, or where the data is newest"
        is_old = _is_from_backup(snapshot, group) or found
        return advice if is_old else f"{advice}; if no server has data yet, on any server", force
    if len(found) == 1 and why_admin_chooses(snapshot, group):
        advice = (
            f"if {found[0]} was the last primary, first start the database there by hand, "
            f"and run `clusterctl clear group/{group}`"
        )
        return f"force the start where the data is newest; {advice}", force
    if why_admin_chooses(snapshot, group):
        return "run a primary only on the server whose data to keep, then force the start", force
    online = (server for server in found if standing(snapshot, server) is Standing.ONLINE)
    if drained := [server for server in online if cordon_of(snapshot, server)]:
        return f"{drained[0]} is drained", f"clusterctl undrain {drained[0]}"
    if fenced := unprobed(snapshot, group):
        advice = f"start the agent on {fenced[0]}, or give up the writes that may be there"
        return advice, forced_start(group, found[0]) if len(found) == 1 else force
    if found and not instances.primaries(snapshot, group):
        advice = f"start the primary on {' or '.join(found)}, or give up its data with `{force}`"
        return advice, f"clusterctl logs group/{group}"
    return None
