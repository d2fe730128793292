"""Determines which resources of a group can run when others fail to start.

A resource that has never started does not block those that ran without it. One that ran before
blocks those that need it. Nothing starts without its storage: a disk that looks new may only have
been changed or renamed.
"""

from collections.abc import Mapping, Set
from dataclasses import dataclass

from reconciler.decide.local.ordering import Ordered, dependencies


@dataclass(frozen=True, slots=True)
class Rest:
    """The remainder of a group when some of its resources cannot start.

    `waits` cannot start now, including the missing ones. `serves` is useful by itself, not only as
    a dependency of something that is missing.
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
    """Return what is left without the missing resources.

    `proven` names the resources that came up once, `running` those that need no start. Raises
    `OrderError`.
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
    """Return whether a resource must wait for a missing one.

    A `dependsOn` always counts; the order of types does not where the resource ran before and the
    missing one never did.
    """
    on = needs[name] & waits
    if resources[name].depends_on is None and name in proven:
        on &= proven
    return bool(on)
