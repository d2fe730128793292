"""Which boot and incarnation each server's agent has, as its session tells: an intent ends with its
executor's."""

from reconciler.decide.records import FenceIntent, Session
from tests.support.simulator.facts import Stored


class Boots:
    def __init__(self) -> None:
        self._boots: dict[str, str] = {}
        self._incarnations: dict[str, str] = {}

    def note(self, fact: Stored) -> None:
        if isinstance(fact.new, Session):
            self._boots[fact.new.server] = fact.new.boot_id
            self._incarnations[fact.new.server] = fact.new.incarnation
        elif fact.path[:2] == ("run", "sessions") and fact.new is None:
            self._incarnations[fact.path[2]] = ""

    def is_over(self, intent: FenceIntent) -> bool:
        """The executor runs in another boot: the one that could have sent a command is over. Or its
        session is gone, without which it sends none."""
        boot = self._boots.get(intent.executor, intent.executor_boot)
        if intent.executor_boot and boot != intent.executor_boot:
            return True
        is_bound = intent.ends_with_session or intent.counts_from is None
        named = intent.executor_incarnation
        return is_bound and self._incarnations.get(intent.executor, named) != named
