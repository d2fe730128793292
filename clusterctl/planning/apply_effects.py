"""Predicts how an apply affects the groups, and which groups stay down afterwards."""

from collections.abc import Iterable
from dataclasses import replace

from clusterctl.forecast.preview import Impact, ImpactKind, preview
from clusterctl.planning.changes import Proposal
from clusterctl.views.group import group_view
from clusterctl.views.maintenance import pause_for
from clusterctl.views.stored import StoredRecords
from reconciler.decide.effective_specs import specs_of
from reconciler.decide.ownership.withheld import stopped_with
from reconciler.decide.records import Phase, Wanted
from reconciler.decide.roles.election import forced_start
from reconciler.decide.snapshot import Specs
from specs.spec_set import ObjectRef


def forecast(proposal: Proposal, records: StoredRecords, wall: float) -> tuple[Impact, ...]:
    """Return the expected impacts of the change on the groups.

    The result is empty before the first apply, and for specs without a Cluster.
    """
    old, new = specs_of(proposal.old, 0), specs_of(proposal.new, 0)
    if old is None or new is None or not proposal.changes:
        return ()
    # A pause only delays the effects, and it may end automatically.
    predicted = preview(replace(records, pauses={}), old, new, wall)
    leader = new.relations.bundle_of
    awaited = {leader(group) for group in awaited_choices(records, old, new)}
    added = _new_databases(old, new)
    effects = (_without_start(one) if leader(one.group) in awaited else one for one in predicted)
    effects = (_with_possible_move(one, added.get(one.group)) for one in effects)
    return tuple(
        replace(one, kind=ImpactKind.LATER, text=f"after the pause, {one.text}")
        if pause_for(records, f"group/{one.group}")
        else one
        for one in effects
    )


def what_stays_down(
    given: Iterable[ObjectRef], proposal: Proposal, records: StoredRecords
) -> tuple[str, ...]:
    """Return a line, with the reason, for each given group that stays down after this apply.

    A failed group is started again when its spec changes. A group that an operator stopped is not.
    """
    found: list[str] = []
    old, new = specs_of(proposal.old, 0), specs_of(proposal.new, 0)
    if new is not None:
        found += awaited_choices(records, old, new).values()
    for name in sorted({group for ref in given if (group := _group_of(ref, proposal))}):
        view = group_view(name, records)
        if view.wanted == Wanted.OFFLINE and view.phase is Phase.OFFLINE:
            why = "; ".join(view.reasons)
            found.append(
                f"group/{name} stays stopped: {why}; next: clusterctl cluster start"
                if records.cluster_stop is not None
                else f"group/{name} stays stopped: {why}; next: clusterctl start group/{name}"
            )
        elif view.phase in (Phase.FAILED, Phase.BLOCKED) and not _begins_anew(name, old, new):
            why = "; ".join(view.reasons)
            found.append(f"group/{name} is still {view.phase}: {why}; next: {view.next_command}")
        found += [
            f"resource/{one} stays stopped; next: clusterctl start resource/{one}"
            for one in _stopped_by_people(name, records)
            if f"Resource/{one}" in proposal.texts
            and proposal.new.resources[one].spec.group == name
        ]
    return tuple(found)


def awaited_choices(records: StoredRecords, old: Specs | None, new: Specs) -> dict[str, str]:
    """Map each group whose new database may wait for a forced start to a line that says so."""
    if records.store_life is None or not records.store_life.generation:
        return {}
    found = {}
    for group, database in _new_databases(old, new).items():
        remedy = f"run `{forced_start(group)}`"
        if group in records.groups and records.groups[group].owner:
            remedy = f"stop the group and run `{forced_start(group)}`"
        found[group] = (
            f"group/{group}: the store was once restored, so {database} starts by itself "
            f"only if exactly one primary already runs; otherwise {remedy}"
        )
    return found


def _new_databases(old: Specs | None, new: Specs) -> dict[str, str]:
    """Map each group to its `primary-replica` resource, if the old specs lack that."""
    found = {}
    for group, cloned in sorted(new.cloned.items()):
        before = old.cloned.get(group) if old else None
        is_known = before and before.one_primary and before.promotable == cloned.promotable
        if cloned.one_primary and not is_known:
            found[group] = cloned.promotable
    return found


def _with_possible_move(effect: Impact, database: str | None) -> Impact:
    """Mark the start of a new database as an interruption: its group follows a found primary."""
    if effect.kind is not ImpactKind.START or effect.servers or database not in effect.resources:
        return effect
    move = f"the whole group moves if the primary of {database} runs on another server"
    # Without `starts_on`, no outage is estimated or reported for a move that may not happen.
    return replace(effect, text=f"{effect.text}; {move}", stops_on=effect.starts_on, starts_on=None)


def _without_start(effect: Impact) -> Impact:
    """Withdraw the server of a whole group's start, because the one with the data is not known."""
    if effect.stops_on or effect.servers or effect.resources or not effect.starts_on:
        return effect
    return Impact(effect.group, "starts where the primary runs or is chosen")


def _stopped_by_people(group: str, records: StoredRecords) -> tuple[str, ...]:
    owned = records.groups.get(group)
    return stopped_with(owned, ()) if owned is not None else ()


def _group_of(ref: ObjectRef, proposal: Proposal) -> str:
    if ref.kind == "Resource" and ref.name in proposal.new.resources:
        return proposal.new.resources[ref.name].spec.group
    return ref.name if ref.kind == "Group" and ref.name in proposal.new.groups else ""


def _begins_anew(group: str, old: Specs | None, new: Specs | None) -> bool:
    return old is None or new is None or old.digest_of(group) != new.digest_of(group)
