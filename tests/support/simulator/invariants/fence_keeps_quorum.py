"""No server is switched off when the other members of the store are no majority.

`FenceInForce` judges a device that switched another server off than the one that was to be fenced.
"""

from reconciler.decide.records import FenceIntent
from tests.support.simulator.facts import Fact, PowerCommand, Restored, Stored
from tests.support.simulator.invariants.base import Handler, Invariant


class FenceKeepsQuorum(Invariant):
    name = "fence_keeps_quorum"

    def __init__(self) -> None:
        self._victim: str | None = None

    def handlers(self) -> dict[type[Fact], Handler]:
        return {Stored: self._stored, Restored: self._restored, PowerCommand: self._command}

    def _restored(self, _: Restored) -> None:
        self._victim = None

    def _stored(self, fact: Stored) -> None:
        if isinstance(fact.new, FenceIntent):
            self._victim = fact.new.victim

    def _command(self, fact: PowerCommand) -> str | None:
        if fact.quorum or self._victim not in (None, fact.victim):
            return None
        return f"{fact.executor} switches {fact.victim} off, and the store with it"
