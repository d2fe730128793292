"""Tracks retries of resources that cannot start while the rest of their group runs.

For each, it keeps the reason and the time of the next attempt.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from reconciler.decide.ownership.retry import pause_after
from reconciler.decide.records import Retry
from reconciler.loops.state import AgentState
from specs.resource import Resource


@dataclass(frozen=True, slots=True)
class _Waiting:
    """A resource that failed to start and is waiting for its next attempt."""

    resource: Resource
    reason: str
    tries: int
    due_at: float
    due_wall: float


class StartRetries:
    """Tracks the resources of one group that failed to start and are waiting for a retry."""

    def __init__(self, state: AgentState) -> None:
        self._state = state
        self._waiting: dict[str, _Waiting] = {}

    def __contains__(self, name: str) -> bool:
        return name in self._waiting

    def add(self, resource: Resource, reason: str) -> float:
        """Count one more failed start. Return the backoff before the next attempt."""
        name, clock = resource.metadata.name, self._state.clock
        known = self._waiting.get(name)
        tries = known.tries + 1 if known is not None else 1
        pause = pause_after(tries)
        due = (clock.now() + pause, clock.wall() + pause)
        self._waiting[name] = _Waiting(resource, reason, tries, *due)
        return pause

    def keep(self, resources: Mapping[str, Resource]) -> None:
        """Drop the retries of resources that are no longer wanted or have a new spec."""
        for name, waiting in list(self._waiting.items()):
            if name not in resources or resources[name].spec != waiting.resource.spec:
                del self._waiting[name]

    def forget(self, names: Collection[str]) -> None:
        for name in names:
            self._waiting.pop(name, None)

    def clear(self) -> None:
        self._waiting.clear()

    def resting(self) -> frozenset[str]:
        """Return the resources whose next attempt is not due yet."""
        now = self._state.clock.now()
        return frozenset(name for name, w in self._waiting.items() if w.due_at > now)

    def next_in(self) -> float | None:
        """Return the seconds until the next start retry, or None if no retry is pending."""
        now = self._state.clock.now()
        return min((max(0.0, w.due_at - now) for w in self._waiting.values()), default=None)

    def status(self) -> tuple[Retry, ...]:
        return tuple(
            Retry(resource=name, reason=w.reason, tries=w.tries, next_wall=w.due_wall)
            for name, w in sorted(self._waiting.items())
        )
