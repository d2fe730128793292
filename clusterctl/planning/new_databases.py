"""Qualifies the effects of an apply that adds a `primary-replica` resource.

Its primary may already run on any server. The agents find that out only after the apply.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from clusterctl.forecast.preview import Impact, ImpactKind
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import Wanted
from reconciler.decide.roles.election import forced_start
from reconciler.decide.snapshot import Specs

_Effects = Mapping[str, Sequence[Impact]]


def qualified(
    effects: Sequence[Impact], records: StoredRecords, old: Specs, new: Specs
) -> list[Impact]:
    """Return the effects, sorted by group, with what a primary on another server would change."""
    awaited = {new.relations.bundle_of(group) for group in awaited_choices(records, old, new)}
    by_group: dict[str, list[Impact]] = {}
    for one in effects:
        by_group.setdefault(one.group, []).append(one)
    for group, database in _new_databases(old, new).items():
        if len(new.servers_of(group)) > 1 and _will_run(group, records, by_group):
            by_group |= _with_database(group, database, by_group, records, new)
    return [
        _without_start(one) if new.relations.bundle_of(name) in awaited else one
        for name in sorted(by_group)
        for one in by_group[name]
    ]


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


def _with_database(
    group: str, database: str, effects: _Effects, records: StoredRecords, new: Specs
) -> dict[str, list[Impact]]:
    """Return the new effects of each group that a primary on another server would affect."""
    leader = new.relations.leader.get(group)
    is_automatic = new.groups[group].spec.failover.mode in ("auto", "dynamic")
    is_free = is_automatic or not _keeps_running(group, records, effects)
    follows = is_free and not (leader and _will_run(leader, records, effects))
    bundle = (group, *new.relations.followers.get(group, ()))
    found = {
        name: [_with_condition(one, database, follows=follows) for one in effects.get(name, ())]
        for name in bundle
    }
    if not follows:
        return found
    servers = set(new.servers_of(group))
    movable = [name for name in bundle if len(servers.intersection(new.servers_of(name))) > 1]
    for name in _with_dependents(movable, new):
        if _keeps_running(name, records, effects):
            text = f"is interrupted if the primary of {database} runs on another server"
            if name in movable:
                text = f"moves if the primary of {database} runs on another server"
            owner = records.groups[name].owner
            possible = Impact(name, text, kind=ImpactKind.MAY_MOVE, stops_on=owner)
            found[name] = [*found.get(name, effects.get(name, ())), possible]
    return found


def _with_dependents(groups: Sequence[str], specs: Specs) -> list[str]:
    """Return these groups, and those that stop with any of them, directly or not."""
    dependents: dict[str, list[str]] = {}
    for name, group in specs.groups.items():
        for needed in group.spec.stops_with:
            dependents.setdefault(needed, []).append(name)
    found, pending = set(groups), list(groups)
    while pending:
        new = set(dependents.get(pending.pop(), ())) - found
        found |= new
        pending += new
    return sorted(found)


def _is_of_whole_group(effect: Impact) -> bool:
    return not (effect.servers or effect.resources)


def _keeps_running(group: str, records: StoredRecords, effects: _Effects) -> bool:
    owned = records.groups.get(group)
    is_running = owned is not None and owned.owner is not None and owned.wanted is Wanted.ONLINE
    certain = (one for one in effects.get(group, ()) if one.kind is not ImpactKind.MAY_MOVE)
    stops = (one.stops_on for one in certain if _is_of_whole_group(one))
    return is_running and not any(stops)


def _will_run(group: str, records: StoredRecords, effects: _Effects) -> bool:
    starts = (one.starts_on for one in effects.get(group, ()) if _is_of_whole_group(one))
    return any(starts) or _keeps_running(group, records, effects)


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
