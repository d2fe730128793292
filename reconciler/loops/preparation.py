"""Prepares the resources of groups that will probably move to this server.

It runs their checks, and forks a supervisor for each program. Nothing is started, because this
module never gets a permit. When a group is granted to this server, its runner takes over the
prepared drivers. Checks that failed during preparation are repeated at the start.
"""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from reconciler.loops.start_order import wanted
from reconciler.loops.state import AgentState
from reconciler.ports.driver import Driver, ResourceError
from specs.resource import Resource

AGAIN_S = 0.5
"""Prepare again after this time, because the results are valid for one second; see `binding`."""

KEEP_S = 2.0
"""How long prepared drivers are kept, to bridge the time between the grant and the first start."""


@dataclass(slots=True)
class _Prepared:
    """The resource drivers that were prepared for a group that may soon move to this server."""

    stage: str
    begun_at: float
    wanted_at: float
    was_done: bool = False  # at this stage: a repetition does not take that back
    drivers: dict[str, tuple[Resource, Driver]] = field(default_factory=dict)
    tasks: set["asyncio.Task[None]"] = field(default_factory=set)


class Preparation:
    """Keeps prepared resource drivers until their group starts here or they become obsolete."""

    def __init__(self, state: AgentState, make_driver: Callable[[Resource], Driver]) -> None:
        self._state, self._make = state, make_driver
        self._groups: dict[str, _Prepared] = {}
        self._wanted: frozenset[str] = frozenset()

    def driver(self, resource: Resource) -> Driver:
        """Return the driver that was prepared for this resource and spec, or else a new driver."""
        prepared = self._groups.get(resource.spec.group)
        found = prepared.drivers.pop(resource.metadata.name, None) if prepared else None
        return found[1] if found and found[0] == resource else self._make(resource)

    def begin(self, groups: Mapping[str, str]) -> None:
        """Start preparing the resources of these groups. Called at each decision.

        `groups` gives each group together with its stage.
        """
        now = self._state.clock.now()
        for group, stage in groups.items():
            prepared = self._groups.get(group)
            if prepared is None:
                prepared = self._groups[group] = _Prepared("", float("-inf"), now)
            prepared.wanted_at = now
            is_old = now - prepared.begun_at >= AGAIN_S and not prepared.tasks
            if prepared.stage != stage or is_old:
                prepared.was_done = prepared.stage == stage
                prepared.stage, prepared.begun_at = stage, now
                self._start(group, prepared)
        for group in [g for g, p in self._groups.items() if now - p.wanted_at > KEEP_S]:
            self._cancel(self._groups.pop(group))
        self._wanted = frozenset(groups)
        self._report()

    def close(self) -> None:
        """Cancel all preparations that are in progress."""
        for prepared in self._groups.values():
            self._cancel(prepared)
        self._groups.clear()
        self._wanted = frozenset()

    def _start(self, group: str, prepared: _Prepared) -> None:
        specs = self._state.specs
        resources = wanted(specs.resources_of(group), ()) if specs else {}
        self._cancel(prepared)
        for name, resource in resources.items():
            held = prepared.drivers.get(name)
            if held is None or held[0] != resource:
                held = prepared.drivers[name] = (resource, self._make(resource))
            task = asyncio.create_task(_prepare(held[1]), name=f"prepare {name}")
            prepared.tasks.add(task)
            task.add_done_callback(prepared.tasks.discard)
            task.add_done_callback(lambda _: self._report())

    def _report(self) -> None:
        """Record which groups have finished preparing, because a move waits for that."""
        state = self._state
        expected = ((name, self._groups[name]) for name in self._wanted)
        done = frozenset(name for name, one in expected if one.was_done or not one.tasks)
        before, state.local_prepared = state.local_prepared, done
        # Nothing waits for this in a failover, and another decision would only use CPU time.
        if any(self._groups[name].stage == "releasing" for name in done - before):
            state.wake()

    def _cancel(self, prepared: _Prepared) -> None:
        for task in tuple(prepared.tasks):
            task.cancel()


async def _prepare(driver: Driver) -> None:
    try:
        await driver.prepare()
    except (ResourceError, OSError):
        return  # the old owner may still use it; the activation checks again, and reports errors
