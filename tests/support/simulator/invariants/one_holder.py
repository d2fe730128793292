"""At most one server of a pair has the holder file, it has every acknowledged write, and no spare
runs without that file. A server that is off still has its file."""

from tests.support.simulator.facts import Acknowledged, Fact, HolderFile, SpareRuns
from tests.support.simulator.invariants.base import Handler, Invariant


class OneHolder(Invariant):
    name = "one_holder"

    def __init__(self) -> None:
        self._holders: set[str] = set()
        self._spares: set[str] = set()
        self._full: tuple[str, ...] | None = None

    def handlers(self) -> dict[type[Fact], Handler]:
        return {HolderFile: self._file, SpareRuns: self._spare, Acknowledged: self._acknowledged}

    def _file(self, fact: HolderFile) -> str | None:
        (self._holders.add if fact.exists else self._holders.discard)(fact.server)
        return self._judge()

    def _spare(self, fact: SpareRuns) -> str | None:
        (self._spares.add if fact.runs else self._spares.discard)(fact.server)
        return self._judge()

    def _acknowledged(self, fact: Acknowledged) -> str | None:
        self._full = fact.members
        return self._judge()

    def _judge(self) -> str | None:
        if len(self._holders) > 1:
            return "both servers have a holder file"
        if without := self._spares - self._holders:
            return f"the spare runs on {min(without)} without a holder file"
        if self._full is not None and (behind := self._holders - set(self._full)):
            return f"{min(behind)} is the holder, but lacks acknowledged writes"
        return None
