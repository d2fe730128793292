"""What stood still goes on only where its group still belongs: the store was asked a moment ago."""

from reconciler.decide.records import Ownership
from tests.support.simulator.facts import Fact, Restored, Still, Stored
from tests.support.simulator.invariants.base import Handler, Invariant

# A confirmation counts for 0.6 s; on a clock that runs a tenth too slowly.
CONFIRMED_S = 0.7


class ThawedByItsOwner(Invariant):
    name = "thawed_by_its_owner"

    def __init__(self) -> None:
        self._lost_at: dict[tuple[str, str], float] = {}

    def handlers(self) -> dict[type[Fact], Handler]:
        return {Stored: self._stored, Restored: self._restored, Still: self._stands}

    def _restored(self, fact: Restored) -> None:
        self._lost_at.clear()

    def _stored(self, fact: Stored) -> None:
        old, new = fact.old, fact.new
        if isinstance(old, Ownership) and old.owner is not None:
            self._lost_at.setdefault((old.group, old.owner), fact.at)
        if isinstance(new, Ownership) and new.owner is not None:
            self._lost_at.pop((new.group, new.owner), None)

    def _stands(self, fact: Still) -> str | None:
        lost_at = self._lost_at.get((fact.group, fact.server))
        if fact.still or lost_at is None or fact.at - lost_at <= CONFIRMED_S:
            return None
        return f"{fact.resource} goes on on {fact.server}, which lost {fact.group} at {lost_at:.2f}"
