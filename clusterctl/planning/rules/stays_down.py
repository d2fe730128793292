"""Requires confirmation for a change after which a running group could start on no server.

The change is not refused, because a report may be wrong, or somebody may be about to install what
is missing.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from clusterctl.forecast.preview import Impact, ImpactKind, coordinators_view
from clusterctl.planning.new_databases import awaited_choices
from clusterctl.planning.rules.readiness_rules import reports_after
from clusterctl.planning.rules.rule import Change, Entrance, Hold
from clusterctl.views.readiness import unready
from clusterctl.views.stored import StoredRecords
from reconciler.decide.effective_specs import specs_of
from reconciler.decide.ownership.placement import Placing, candidates
from reconciler.decide.records import Wanted
from reconciler.decide.records.readiness import ServerReadiness
from reconciler.decide.snapshot import Snapshot, Specs
from specs.instances import instance_name, is_instance

STAYS_DOWN = "stays-down"


def check_stays_down(change: Change) -> Iterator[Hold]:
    """Yield a confirmation request for each running group that no server could start afterwards."""
    proposal, records = change.proposal, change.records
    old, new = specs_of(proposal.old, 0), specs_of(proposal.new, 0)
    if old is None or new is None or not proposal.changes:
        return
    before, after = (coordinators_view(records, specs, change.wall) for specs in (old, new))
    if before is None or after is None:
        return
    present = _with_reports(records, records.server_readiness)
    future = _with_reports(records, reports_after(proposal, records, change.survey))
    stopping = main_stops(change.effects)
    for group in sorted(old.groups.keys() & new.groups.keys() & records.groups.keys()):
        owned, stop = records.groups[group], stopping.get(group)
        if owned.owner is None or owned.wanted is Wanted.OFFLINE or is_instance(group):
            continue
        if stop and not (stop.starts_on or stop.resources or stop.kind is ImpactKind.UNKNOWN):
            yield Hold(STAYS_DOWN, f"group/{group}", f"group/{group} stays down: {stop.text}")
            continue
        restarts = bool(stop and stop.starts_on)
        is_changed = any(
            old.resources_of(name) != new.resources_of(name)
            for name in (group, instance_name(group, owned.owner))
        )
        if not (restarts or is_changed or old.servers_of(group) != new.servers_of(group)):
            continue
        if not restarts and all(_obstacles(before, present, group).values()):
            continue  # This change neither causes the problem nor exposes it.
        obstacles = _obstacles(after, future, group)
        if _distrusts_silence(change, restarts=restarts, suspect=bool(unready(group, future))):
            for server in obstacles.keys() & change.survey.silent:
                obstacles[server] = obstacles[server] or "it did not answer in time"
        if all(obstacles.values()):
            yield Hold(STAYS_DOWN, f"group/{group}", _text(group, obstacles, restarts=restarts))
    successors = _successors(records, old, new)
    for group in successors:
        if all((obstacles := _obstacles(after, future, group)).values()):
            yield Hold(STAYS_DOWN, f"group/{group}", _text(group, obstacles, restarts=True))
    for group, text in awaited_choices(records, old, new).items():
        if group in successors or (group in records.groups and records.groups[group].owner):
            yield Hold(STAYS_DOWN, f"group/{group}", text)


def main_stops(effects: Iterable[Impact]) -> dict[str, Impact]:
    """Map each group to an effect that stops it. A restart counts first: it needs a server."""
    certain = (one for one in effects if one.kind is not ImpactKind.MAY_MOVE)
    ordered = sorted(certain, key=lambda one: bool(one.starts_on))
    return {one.group: one for one in ordered if one.stops_on and not one.servers}


def _successors(records: StoredRecords, old: Specs, new: Specs) -> list[str]:
    """Return the new groups that reuse a resource, address or disk of a running group.

    That happens when a group is renamed.
    """

    def belongings(specs: Specs, group: str) -> Iterator[str]:
        for name, resource in specs.resources_of(group).items():
            yield from (name, *resource.spec.addresses(), *(u.name for u in resource.spec.uses()))

    added = sorted(name for name in new.groups.keys() - old.groups.keys() if not is_instance(name))
    running = (group for group, owned in records.groups.items() if owned.owner and added)
    in_use = {one for group in running for one in belongings(old, group)}
    return [group for group in added if not in_use.isdisjoint(belongings(new, group))]


def _distrusts_silence(change: Change, *, restarts: bool, suspect: bool) -> bool:
    """Return whether a server that did not respond is assumed unable to start the group.

    The rule is stricter for `clusterctl sync`, which checks again at every interval. One late
    response must not let it apply a change that was waiting for confirmation.
    """
    return (restarts or suspect) if change.entrance is Entrance.SYNC else (restarts and suspect)


def _with_reports(records: StoredRecords, reports: Mapping[str, ServerReadiness]) -> StoredRecords:
    """Return the records with these readiness reports added, omitting stopped resources."""
    stopped = {name for owned in records.groups.values() for name in owned.stopped_resources}
    relevant = {
        server: report.model_copy(
            update={"lacks": {n: found for n, found in report.lacks.items() if n not in stopped}}
        )
        for server, report in reports.items()
    }
    return replace(records, server_readiness=relevant)


def _obstacles(snapshot: Snapshot, records: StoredRecords, group: str) -> dict[str, str]:
    """Map each server of the group to the reason why it could not start the group.

    Return "" if it could.
    """
    owner = records.groups[group].owner if group in records.groups else None
    missing = {one.server: ", ".join(one.texts) for one in unready(group, records)}
    # The owner restarts resources in place, so it does not have to be eligible for new groups.
    return {
        one.server: missing.get(one.server)
        or ("" if one.eligible or one.server == owner else one.reason)
        for one in candidates(snapshot, group, Placing(by_operator=True, instances=False))
    }


def _text(group: str, obstacles: Mapping[str, str], *, restarts: bool) -> str:
    why = "; ".join(f"{server}: {reason}" for server, reason in sorted(obstacles.items()))
    if restarts:
        return f"group/{group} would stay down: no server could start it ({why})"
    return f"group/{group} would stay down after its next stop: no server could start it ({why})"
