"""No resource is active on two servers at once, but for a boot that a BMC lied about: there
`serves_once` judges."""

from tests.support.simulator.facts import Deceived, Down, Fact, Powered, Up
from tests.support.simulator.invariants.base import Handler, Invariant


class NoDoubleActive(Invariant):
    name = "no_double_active"

    def __init__(self) -> None:
        self._active: dict[tuple[str, str], int] = {}
        self._deceived: set[str] = set()

    def handlers(self) -> dict[type[Fact], Handler]:
        return {
            Up: self._up,
            Down: self._down,
            Deceived: lambda fact: self._deceived.add(fact.server),
            Powered: lambda fact: self._deceived.discard(fact.server),
        }

    def _up(self, fact: Up) -> str | None:
        self._active[fact.resource, fact.server] = fact.epoch
        for (resource, server), epoch in self._active.items():
            if resource == fact.resource and server not in (fact.server, *self._deceived):
                return (
                    f"{resource} starts on {fact.server} at epoch {fact.epoch} while {server} "
                    f"runs it at epoch {epoch}"
                )
        return None

    def _down(self, fact: Down) -> None:
        self._active.pop((fact.resource, fact.server), None)
