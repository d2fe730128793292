"""What is resumed with copied memory has run nowhere since the copy: its disks would be newer."""

from tests.support.simulator.facts import Copied, Down, Fact, Resumed, Up
from tests.support.simulator.invariants.base import Handler, Invariant


class NoStaleMemory(Invariant):
    name = "no_stale_memory"

    def __init__(self) -> None:
        self._copied: dict[tuple[str, str], float] = {}
        self._ran: dict[str, float] = {}  # until when, or for ever

    def handlers(self) -> dict[type[Fact], Handler]:
        return {Copied: self._copy, Up: self._up, Down: self._down, Resumed: self._resumed}

    def _copy(self, fact: Copied) -> None:
        self._copied[fact.server, fact.resource] = fact.at

    def _up(self, fact: Up) -> None:
        self._ran[fact.resource] = float("inf")

    def _down(self, fact: Down) -> None:
        self._ran[fact.resource] = fact.at

    def _resumed(self, fact: Resumed) -> str | None:
        copied = self._copied.pop((fact.server, fact.resource), float("-inf"))
        if self._ran.get(fact.resource, float("-inf")) <= copied:
            return None
        return (
            f"{fact.resource} is resumed on {fact.server} with memory of {copied:.2f}, but ran on"
        )
