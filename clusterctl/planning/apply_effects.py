"""Predicts how an apply affects the groups, and which groups stay down afterwards."""

from collections.abc import Iterable
from dataclasses import replace

from clusterctl.forecast.preview import Impact, ImpactKind, preview
from clusterctl.planning.changes import Proposal
from clusterctl.planning.new_databases import awaited_choices, qualified
from clusterctl.views.group import group_view
from clusterctl.views.maintenance import pause_for
from clusterctl.views.stored import StoredRecords
from reconciler.decide.effective_specs import specs_of
from reconciler.decide.ownership.withheld import stopped_by_operator, why_not_started
from reconciler.decide.records import Phase, Wanted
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
    return tuple(
        _delayed(one) if pause_for(records, f"group/{one.group}") else one
        for one in qualified(predicted, records, old, new)
    )


def _delayed(effect: Impact) -> Impact:
    kind = effect.kind if effect.kind is ImpactKind.MAY_MOVE else ImpactKind.LATER
    return replace(effect, kind=kind, text=f"after the pause, {effect.text}")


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
        view, owned = group_view(name, records), records.groups.get(name)
        if owned is not None and owned.left_on:
            if not records.pending_operations(f"group/{name}"):  # one may end the release
                found.append(
                    f"group/{name} stays released on {owned.left_on}, and is not restarted; "
                    f"next: clusterctl adopt {name} --dry-run"
                )
            continue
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
        withheld = owned.withheld if owned is not None else ()
        found += [
            why_not_started(one) for one in withheld if f"Resource/{one.resource}" in proposal.texts
        ]
    return tuple(found)


def _stopped_by_people(group: str, records: StoredRecords) -> tuple[str, ...]:
    owned = records.groups.get(group)
    return stopped_by_operator(owned) if owned is not None else ()


def _group_of(ref: ObjectRef, proposal: Proposal) -> str:
    if ref.kind == "Resource" and ref.name in proposal.new.resources:
        return proposal.new.resources[ref.name].spec.group
    return ref.name if ref.kind == "Group" and ref.name in proposal.new.groups else ""


def _begins_anew(group: str, old: Specs | None, new: Specs | None) -> bool:
    return old is None or new is None or old.digest_of(group) != new.digest_of(group)
