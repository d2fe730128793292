"""Finds the units that make up one service: the named unit, its members, and their triggers.

A member is a unit that systemd stops together with the named one (`PartOf=`, `BindsTo=`,
`PropagatesStopTo=`). A trigger is a socket, timer or path unit that would start one of them again.
"""

import asyncio
import math
from collections.abc import Mapping, Set
from dataclasses import dataclass
from typing import Any, Literal

from reconciler.adapters.linux.systemd_bus import SystemdBus
from reconciler.adapters.linux.unit_facts import cgroup_below, path_of

Facts = Mapping[str, Any]
Action = Literal["Start", "Stop"]

RELATIONS = ("ConsistsOf", "BoundBy", "PropagatesStopTo", "TriggeredBy")
PULLS = ("Wants", "Requires", "BindsTo", "Upholds")
TRIGGERS = (".socket", ".timer", ".path")
UNLIMITED_S = 3600.0
"""The timeout for a unit that has none. Without one, a hung start would never fail over."""

_INTERFACES = {"service": "Service", "scope": "Scope"}
_INFINITY = 2**64 - 1


@dataclass(frozen=True, slots=True)
class UnitSet:
    """The properties of all units of a service at one moment.

    `foreign` are members that were left out because another resource manages them.
    """

    root: str
    facts: Mapping[str, Facts]
    foreign: frozenset[str] = frozenset()

    @property
    def members(self) -> list[str]:
        return [name for name in self.facts if name != self.root]

    @property
    def triggers(self) -> list[str]:
        return [name for name in self.facts if name.endswith(TRIGGERS)]

    @property
    def running(self) -> list[str]:
        """The service's units that are not stopped, or that have a pending systemd job."""
        return [
            name
            for name, facts in self.facts.items()
            if facts["ActiveState"] not in ("inactive", "failed") or has_job(facts)
        ]

    @property
    def is_umbrella(self) -> bool:
        """Whether the service's main unit is an umbrella, which stays active without a process.

        The state of such a unit says nothing about the service.
        """
        return bool(self.facts[self.root]["RemainAfterExit"])

    @property
    def workers(self) -> list[str]:
        """The long-running member units of a service whose main unit has no process itself."""
        return [
            name
            for name in (self.members if self.is_umbrella else ())
            if name.endswith(".service")
            and (self.facts[name]["Type"] != "oneshot" or self.facts[name]["RemainAfterExit"])
        ]

    @property
    def started_workers(self) -> list[str]:
        """The long-running member units that systemd starts together with the main unit."""
        pulled = [self.root]
        for name in pulled:
            pulled += sorted(related(self.facts[name], PULLS) & set(self.facts) - set(pulled))
        return [name for name in self.workers if name in pulled]

    def is_active(self, name: str) -> bool:
        return self.facts[name]["ActiveState"] in ("active", "reloading")

    def cgroup(self, name: str) -> str:
        """Return the cgroup that a unit has or will have, or "" if it runs no processes."""
        facts = self.facts[name]
        if "Slice" not in facts:
            return ""
        return str(facts["ControlGroup"]) or cgroup_below(facts["Slice"], name)

    def timeout(self, action: Action) -> float:
        """Return the longest systemd timeout among the service's units."""
        found = [_timeout(self.facts[name], action) for name in self.facts if self.cgroup(name)]
        return max(UNLIMITED_S if math.isinf(seconds) else seconds for seconds in found)

    def is_in_time(self, action: Action, limit_s: float) -> bool:
        """Return whether systemd is still waiting for a unit whose timeout is at most `limit_s`.

        Once `limit_s` has passed, True means that the service makes progress. Either a unit has
        sent `EXTEND_TIMEOUT_USEC`, which systemd does not publish, or the next command or member
        unit has begun.
        """
        state = "activating" if action == "Start" else "deactivating"
        return any(
            facts["ActiveState"] == state
            and facts.get("Result") != "timeout"
            and _timeout(facts, action) <= limit_s + 0.001
            for facts in self.facts.values()
        )

    def stop_order(self) -> list[list[str]]:
        """Return the running units except triggers, grouped in systemd's stop order."""
        left, steps = [name for name in self.running if name not in self.triggers], []
        while left:
            step = [n for n in left if set(self.facts[n]["Before"]).isdisjoint(left)] or left
            steps.append(step)
            left = [name for name in left if name not in step]
        return steps


async def read_set(bus: SystemdBus, root: str, foreign: Set[str] = frozenset()) -> UnitSet:
    """Ask systemd for all units that make up the service `root`, except those in `foreign`.

    Raises `HostError`.
    """
    found: dict[str, Facts] = {}
    names, skipped = [root], set[str]()
    while names:
        answers = await asyncio.gather(*(read_unit(bus, name) for name in names))
        found.update(zip(names, answers, strict=True))
        new = {name for facts in answers for name in related(facts, RELATIONS)} - set(found)
        skipped |= new & foreign
        names = sorted(new - skipped)
    return UnitSet(root, found, frozenset(skipped))


async def read_unit(bus: SystemdBus, unit: str) -> dict[str, Any]:
    """Return the properties of a unit. Raises `HostError`."""
    own = _INTERFACES.get(unit.rpartition(".")[2])
    interfaces = ("Unit", own) if own else ("Unit",)
    found = await asyncio.gather(*(bus.get(path_of(unit), name) for name in interfaces))
    return {name: value for facts in found for name, value in facts.items()}


def related(facts: Facts, kinds: tuple[str, ...]) -> set[str]:
    """Return the units that a unit's dependency properties `kinds` name.

    An older systemd does not provide every one of these properties.
    """
    return {name for kind in kinds for name in facts.get(kind, ())}


def has_job(facts: Facts) -> bool:
    return bool(facts["Job"][0])


def _timeout(facts: Facts, action: Action) -> float:
    microseconds = int(facts.get(f"Timeout{action}USec", 0))
    return math.inf if microseconds in (0, _INFINITY) else microseconds / 1e6
