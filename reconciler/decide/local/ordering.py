"""Computes the order in which a group's resources start and stop."""

from collections.abc import Mapping, Set
from dataclasses import dataclass, replace

LAST_NETWORK_LEVEL = 20
"""The highest start level used by IP addresses and by the names that point to them."""


@dataclass(frozen=True, slots=True)
class Ordered:
    """The inputs for ordering a resource: its `dependsOn`, and the start level of its type.

    Without `dependsOn` (None), a resource starts after all resources with a lower start level.
    """

    level: int
    depends_on: tuple[str, ...] | None = None
    precedes_addresses: bool = False
    binds_address: bool = False

    def within(self, names: Set[str]) -> "Ordered":
        """Return a copy without the dependencies on resources that are not in `names`."""
        if self.depends_on is None:
            return self
        return replace(self, depends_on=tuple(n for n in self.depends_on if n in names))


class OrderError(ValueError):
    """The dependencies cannot be ordered: they have a cycle, or name an unknown resource."""


def dependencies(resources: Mapping[str, Ordered]) -> dict[str, frozenset[str]]:
    """Map each resource to the resources that must start before it.

    These are the resources in its `dependsOn`. Without `dependsOn`, they are all resources of a
    lower start level, except those that themselves depend on it.
    """
    found: dict[str, frozenset[str]] = {}
    users, ranks = _users(resources), _ranks(resources)
    for name, resource in resources.items():
        if resource.depends_on is None:
            lower = {other for other in resources if ranks[other] < ranks[name]}
            found[name] = frozenset(lower - _built_on(name, users))
            continue
        missing = sorted(set(resource.depends_on) - set(resources))
        if missing:
            raise OrderError(f"{name} depends on {missing[0]}, which is not in its group")
        found[name] = frozenset(resource.depends_on)
    return found


def _ranks(resources: Mapping[str, Ordered]) -> dict[str, tuple[int, int]]:
    """Map each resource to a sort key for the start order, based on its start level.

    Some exports must start before the IP addresses, so the addresses are moved to just after them.
    The addresses are not moved if a resource that would then precede them needs an address, or
    might need one through `dependsOn`.
    """
    top = max((each.level for each in resources.values() if each.precedes_addresses), default=0)
    early = {n: each for n, each in resources.items() if LAST_NETWORK_LEVEL < each.level <= top}
    moves = bool(early) and not any(
        each.binds_address or set(each.depends_on or ()) - early.keys() for each in early.values()
    )
    return {
        name: (top, each.level) if moves and each.level <= LAST_NETWORK_LEVEL else (each.level, 0)
        for name, each in resources.items()
    }


def _users(resources: Mapping[str, Ordered]) -> dict[str, list[str]]:
    """Map each resource to those that name it in `dependsOn`."""
    users: dict[str, list[str]] = {}
    for name, resource in resources.items():
        for needed in resource.depends_on or ():
            users.setdefault(needed, []).append(name)
    return users


def _built_on(name: str, users: Mapping[str, list[str]]) -> set[str]:
    """Return all resources that depend on this one through `dependsOn`, directly or not."""
    found: set[str] = set()
    waiting = list(users.get(name, ()))
    while waiting:
        user = waiting.pop()
        if user not in found:
            found.add(user)
            waiting.extend(users.get(user, ()))
    return found


def levels(resources: Mapping[str, Ordered]) -> tuple[tuple[str, ...], ...]:
    """Return the resource names in start order, as batches that can start in parallel.

    The stop order is the reverse. The same input always gives the same order.

    Raises `OrderError` for a dependency cycle or an unknown name.
    """
    waiting = dependencies(resources)
    ordered: list[tuple[str, ...]] = []
    done: set[str] = set()
    while waiting:
        ready = tuple(sorted(name for name, needs in waiting.items() if needs <= done))
        if not ready:
            raise OrderError(f"dependency cycle among {', '.join(sorted(waiting))}")
        ordered.append(ready)
        done.update(ready)
        for name in ready:
            del waiting[name]
    return tuple(ordered)
