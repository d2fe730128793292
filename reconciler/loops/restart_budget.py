"""Counts a group's local restarts against its `restarts`, or against a resource's own limit."""

from reconciler.loops.state import AgentState
from specs.group import RestartsSpec


class RestartBudget:
    """The restarts that one group has used on this server. `None` stands for the whole group."""

    def __init__(self, state: AgentState, group: str) -> None:
        self._state, self._group = state, group
        self._used: dict[str | None, list[float]] = {}

    def clear(self) -> None:
        self._used.clear()

    def left_for(self, resource: str | None) -> int:
        key, limit = self._limit(resource)
        if limit is None:
            return 0
        now = self._state.clock.now()
        self._used[key] = [at for at in self._used.get(key, ()) if now - at < limit.window]
        return limit.max - len(self._used[key])

    def take(self, resource: str | None) -> bool:
        """Use one restart. Return False if none is left."""
        if self.left_for(resource) <= 0:
            return False
        self._used[self._limit(resource)[0]].append(self._state.clock.now())
        return True

    def _limit(self, resource: str | None) -> tuple[str | None, RestartsSpec | None]:
        """Return the resource and its own limit, or None and the group's limit."""
        if (specs := self._state.specs) is None:
            return None, None
        found = specs.resources_of(self._group).get(resource or "")
        if found is not None and found.spec.restarts is not None:
            return resource, found.spec.restarts
        group = specs.groups.get(self._group)
        return None, group.spec.restarts if group else None
