"""Applies the start order rules of `decide.local.ordering` to the specs of a group's resources.

Every function raises `ResourceError` if the dependencies allow no order.
"""

from collections.abc import Collection, Iterable, Mapping

from reconciler.decide.local.ordering import Ordered, OrderError, dependencies
from reconciler.decide.local.ordering import levels as start_levels
from reconciler.decide.roles.derived import RoleSpec
from reconciler.plugin import StartLevel
from reconciler.ports.driver import ResourceError
from specs.resource import Resource

DEFAULT_LEVEL = 60


def ordered(resource: Resource) -> Ordered:
    """Return the resource's start level and dependencies, which determine the start order."""
    level = int(getattr(resource.spec, "level", DEFAULT_LEVEL))
    return Ordered(
        level=level,
        depends_on=resource.spec.depends_on,
        precedes_addresses=getattr(resource.spec, "precedes_addresses", False),
        binds_address=getattr(resource.spec, "binds_address", False),
    )


def is_storage(resource: Resource) -> bool:
    """Return whether the resource is storage.

    Without its storage, a dependent resource would write to the wrong place.
    """
    # Volume managers and pools have levels just below DISK.
    is_disk = StartLevel.NAME < ordered(resource).level <= StartLevel.DISK
    return is_disk or any(use.is_mount_point for use in resource.spec.uses())


def wanted(resources: Mapping[str, Resource], stopped: Iterable[str]) -> dict[str, Resource]:
    """Return the resources of a group that should run.

    Three kinds are left out: the resources in `stopped`, resources that name one of them in
    `dependsOn`, and resources that start after stopped storage. The last rule applies even to a
    disk that never started, because it may hold their data.
    """
    rest = set(stopped)
    needs = _needs(resources)
    explicit = {n for n, r in resources.items() if r.spec.depends_on is not None}
    storage = {n for n, r in resources.items() if rest and is_storage(r)}
    binding = {n: on if n in explicit else on & storage for n, on in needs.items()}
    while more := {n for n, on in binding.items() if on & rest} - rest:
        rest |= more
    return {name: r for name, r in resources.items() if name not in rest}


def why_unwanted(resources: Mapping[str, Resource], stopped: Collection[str]) -> list[str]:
    """Return a message for each resource that stays stopped because a dependency is stopped."""
    causes: dict[str, str] = {}
    for cause in sorted(stopped):
        for name in resources.keys() - wanted(resources, [cause]).keys() - set(stopped):
            causes.setdefault(name, cause)
    return [f"{name} waits for {cause}, which is stopped" for name, cause in sorted(causes.items())]


def levels(resources: Mapping[str, Resource]) -> tuple[tuple[str, ...], ...]:
    """Return the resource names in start order, as tuples of resources that start in parallel."""
    within = {name: ordered(r).within(set(resources)) for name, r in resources.items()}
    try:
        return start_levels(within)
    except OrderError as error:
        raise ResourceError(str(error), retry=False) from error


def stop_levels(resources: Mapping[str, Resource]) -> list[tuple[str, ...]]:
    """Return the resource names in stop order, which is the reverse of the start order.

    Only addresses stop after a demotion, because replicas may receive the last writes through them.
    """
    order = list(reversed(levels(resources)))
    if not any(isinstance(resource.spec, RoleSpec) for resource in resources.values()):
        return order
    last = {name for name, one in resources.items() if ordered(one).level == StartLevel.ADDRESS}
    rest = [tuple(name for name in level if name not in last) for level in order]
    return [*rest, *(tuple(name for name in level if name in last) for level in order)]


def with_dependents(names: Iterable[str], resources: Mapping[str, Resource]) -> list[str]:
    """Return these resources and everything that depends on one of them."""
    within = {name: ordered(r).within(set(resources)) for name, r in resources.items()}
    needs = dependencies(within)
    chosen = set(names)
    while more := {n for n, on in needs.items() if on & chosen} - chosen:
        chosen |= more
    return sorted(chosen)


def prerequisites(names: Iterable[str], resources: Mapping[str, Resource]) -> set[str]:
    """Return everything that these resources depend on, directly or indirectly."""
    known, found, more = set(resources), set[str](), set(names)
    needs = dependencies({name: ordered(r).within(known) for name, r in resources.items()})
    while more := {needed for name in more for needed in needs[name]} - found:
        found |= more
    return found


def _needs(resources: Mapping[str, Resource]) -> dict[str, frozenset[str]]:
    try:
        return dependencies({name: ordered(r) for name, r in resources.items()})
    except OrderError as error:
        raise ResourceError(str(error), retry=False) from error
