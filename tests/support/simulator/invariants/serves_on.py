"""What serves goes on: while nothing is wrong but a wish that cannot be fulfilled, nothing else of
the cluster is stopped for it."""

from tests.support.simulator.facts import Down, Fact, OnlyNewcomers
from tests.support.simulator.invariants.base import Handler, Invariant


class ServesOn(Invariant):
    name = "serves_on"

    def __init__(self) -> None:
        self._newcomers: tuple[str, ...] | None = None

    def handlers(self) -> dict[type[Fact], Handler]:
        return {OnlyNewcomers: self._only_newcomers, Down: self._down}

    def _only_newcomers(self, fact: OnlyNewcomers) -> None:
        self._newcomers = fact.names

    def _down(self, fact: Down) -> str | None:
        if self._newcomers is None or fact.resource in self._newcomers:
            return None
        return f"{fact.resource} ends on {fact.server} although only {self._newcomers} cannot start"
