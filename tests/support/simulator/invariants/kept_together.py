"""Groups that must be together are apart for no longer than a move takes."""

from tests.support.simulator.facts import Fact, Tick, Together
from tests.support.simulator.invariants.base import Handler, Invariant

MOVE_S = 40.0
"""After the faults: a pause before the next try on that server, a stop and a start."""


class KeptTogether(Invariant):
    name = "kept_together"

    def __init__(self) -> None:
        self._pairs: list[tuple[str, str]] = []
        self._apart_since: dict[tuple[str, str], float] = {}

    def handlers(self) -> dict[type[Fact], Handler]:
        return {Together: self._together, Tick: self._tick}

    def _together(self, fact: Together) -> None:
        self._pairs.append((fact.follower, fact.leader))

    def _tick(self, fact: Tick) -> str | None:
        runs = dict(fact.runs)
        for pair in self._pairs:
            follower, leader = (set(runs.get(name, ())) for name in pair)
            if not fact.calm or not follower or not leader or follower & leader:
                self._apart_since.pop(pair, None)
                continue
            since = self._apart_since.setdefault(pair, fact.at)
            if fact.at - since > MOVE_S:
                where = f"{sorted(follower)[0]}, not on {sorted(leader)[0]}"
                return f"{pair[0]} runs on {where} with {pair[1]}, for {fact.at - since:.0f} s"
        return None
