"""Qualifies the effects of an apply that adds a `primary-replica` resource.

Its primary may already run on any server. The agents find that out only after the apply.
"""

from collections.abc import Sequence
from dataclasses import replace

from clusterctl.forecast.preview import Impact, ImpactKind
from clusterctl.views.stored import StoredRecords
from reconciler.decide.roles.election import forced_start
from reconciler.decide.snapshot import Specs


def qualified(
    effects: Sequence[Impact], records: StoredRecords, old: Specs, new: Specs
) -> list[Impact]:
    """Return the effects, sorted by group, with what a primary on another server would change."""
    awaited = {new.relations.bundle_of(group) for group in awaited_choices(records, old, new)}
    by_group: dict[str, list[Impact]] = {}
    for one in effects:
        is_awaited = new.relations.bundle_of(one.group) in awaited
        by_group.setdefault(one.group, []).append(_without_start(one) if is_awaited else one)
    for group, database in _new_databases(old, new).items():
        if len(new.servers_of(group)) == 1:
            continue
        is_automatic = new.groups[group].spec.failover.mode in ("auto", "dynamic")
        is_free = is_automatic or not _keeps_running(group, records, by_group.get(group, ()))
        follows = is_free and group not in new.relations.leader
        for name in (group, *new.relations.followers.get(group, ())):
            own = by_group.get(name, [])
            by_group[name] = [_with_condition(one, database, follows=follows) for one in own]
            if follows and _keeps_running(name, records, own):
                text = f"moves if the primary of {database} runs on another server"
                owner = records.groups[name].owner
                by_group[name].append(Impact(name, text, kind=ImpactKind.MAY_MOVE, stops_on=owner))
    return [one for name in sorted(by_group) for one in by_group[name]]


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


def _is_of_whole_group(effect: Impact) -> bool:
    return not (effect.servers or effect.resources)


def _keeps_running(group: str, records: StoredRecords, effects: Sequence[Impact]) -> bool:
    is_running = group in records.groups and records.groups[group].owner is not None
    return is_running and not any(one.stops_on and _is_of_whole_group(one) for one in effects)


def _with_condition(effect: Impact, database: str, *, follows: bool) -> Impact:
    """Add the condition to a start. `follows` tells whether the group would go to the primary."""
    is_fixed = not follows and database in effect.resources
    if not effect.starts_on or not (_is_of_whole_group(effect) or is_fixed):
        return effect
    condition = f"this assumes that no other server runs a primary of {database}"
    return replace(effect, text=f"{effect.text}; {condition}")


def _without_start(effect: Impact) -> Impact:
    """Withdraw the server of a whole group's start, because the one with the data is not known."""
    if effect.stops_on or not effect.starts_on or not _is_of_whole_group(effect):
        return effect
    return Impact(effect.group, "starts where the primary runs or is chosen")
