"""Determines which resources of a group can run when others fail to start.

A new resource that has never started does not block resources that previously ran without it. A
resource that has run before blocks the resources that need it. Missing storage always blocks,
because a disk that appears to be new may only have been changed or renamed.
"""

from collections.abc import Mapping, Set
from dataclasses import dataclass

from reconciler.decide.local.ordering import Ordered, dependencies


@dataclass(frozen=True, slots=True)
class Rest:
    """The effect on a group when some of its resources cannot start.

    `waits` names all resources that cannot start now, including those that failed. `serves` names
    the resources that are useful on their own, and not only as a dependency of a missing resource.
    """

    waits: frozenset[str]
    serves: frozenset[str]


def rest_without(
    missing: Set[str],
    resources: Mapping[str, Ordered],
    proven: Set[str],
    storage: Set[str],
    running: Set[str],
) -> Rest:
    """Return which of a group's resources can run if those in `missing` cannot start.

    `proven` names the resources that have started successfully before. `running` names those that
    are already running. Raises `OrderError` if the dependencies cannot be ordered.
    """
    needs = dependencies(resources)
    waits, more = set(missing) & set(resources), True
    while more:
        found = {name for name in needs if _waits(name, needs, waits, resources, proven)}
        found |= {name for name in needs if name not in running and needs[name] & waits & storage}
        found -= waits
        waits, more = waits | found, bool(found)
    only_for, more = set(waits), True
    while more:
        found = {need for name in only_for for need in needs[name]} - only_for
        only_for, more = only_for | found, bool(found)
    return Rest(frozenset(waits), frozenset(resources) - frozenset(only_for))


def _waits(
    name: str,
    needs: Mapping[str, frozenset[str]],
    waits: Set[str],
    resources: Mapping[str, Ordered],
    proven: Set[str],
) -> bool:
    """Return whether the resource `name` must wait for a resource that cannot start.

    An explicit `dependsOn` always makes it wait. The default order by resource type does too,
    unless `name` has run before and the missing resource never has.
    """
    on = needs[name] & waits
    if resources[name].depends_on is None and name in proven:
        on &= proven
    return bool(on)
