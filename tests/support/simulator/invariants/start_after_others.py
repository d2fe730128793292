"""A group that starts after another one never starts while that has long been down."""

from tests.support.simulator.facts import Down, Fact, InOrder, Up
from tests.support.simulator.invariants.base import Handler, Invariant

KNOWN_S = 60.0
"""What the coordinator knew may be that old: its copy of the store lags, and starts take time."""


class StartAfterOthers(Invariant):
    name = "start_after_others"

    def __init__(self) -> None:
        self._first: dict[str, str] = {}
        self._active: dict[str, set[tuple[str, str]]] = {}
        self._ended_at: dict[str, float] = {}
        self._epochs: dict[str, int] = {}

    def handlers(self) -> dict[type[Fact], Handler]:
        return {InOrder: self._in_order, Up: self._up, Down: self._down}

    def _in_order(self, fact: InOrder) -> None:
        self._first[fact.later] = fact.first

    def _down(self, fact: Down) -> None:
        self._active.get(fact.group, set()).discard((fact.resource, fact.server))
        self._ended_at[fact.group] = fact.at

    def _up(self, fact: Up) -> str | None:
        self._active.setdefault(fact.group, set()).add((fact.resource, fact.server))
        first, epoch = self._first.get(fact.group), self._epochs.get(fact.group, -1)
        self._epochs[fact.group] = max(epoch, fact.epoch)
        if first is None or fact.epoch <= epoch or self._active.get(first):
            return None  # restarts in place need not wait
        ended_at = self._ended_at.get(first)
        if ended_at is not None and fact.at - ended_at <= KNOWN_S:
            return None
        since = "never ran" if ended_at is None else f"ended {fact.at - ended_at:.0f} s ago"
        return f"{fact.resource} starts on {fact.server} although group {first} {since}"
