"""What replaces session, slot and challenge when a server of a pair fences without the store.

It has been vouched for in its present boot, so a server that has just booted fences nobody. The
victim was silent for `stallTolerance`, and its store member does not answer. And there is no loop:
a server that its peer has switched on again is left alone until both members have every write.
"""

from reconciler.decide.records.pair import Vote
from specs.cluster import CLOCK_DRIFT
from tests.support.simulator.ears import HEARTBEAT_S
from tests.support.simulator.facts import Acknowledged, Fact, PairShot, Powered, Stored
from tests.support.simulator.invariants.base import Handler, Invariant


class PairFence(Invariant):
    name = "pair_fence"

    def __init__(self) -> None:
        self._boots: dict[str, str] = {}
        self._boot_of_ticket: dict[str, str] = {}
        self._vouched: set[str] = set()
        self._switched_on: set[str] = set()

    def handlers(self) -> dict[type[Fact], Handler]:
        return {
            Powered: self._powered,
            Stored: self._stored,
            Acknowledged: self._acknowledged,
            PairShot: self._shot,
        }

    def _powered(self, fact: Powered) -> None:
        self._boots[fact.server] = fact.boot_id
        if fact.on and fact.by == "bmc":
            self._switched_on.add(fact.server)

    def _stored(self, fact: Stored) -> None:
        if isinstance(vote := fact.new, Vote):
            if vote.ticket:
                self._boot_of_ticket[vote.ticket] = vote.boot_id
            self._vouched.add(self._boot_of_ticket.get(vote.vouches_for, ""))

    def _acknowledged(self, fact: Acknowledged) -> None:
        if len(fact.members) > 1:
            self._switched_on.clear()

    def _shot(self, fact: PairShot) -> str | None:
        act = f"{fact.executor} switches {fact.victim} off"
        if self._boots.get(fact.executor) not in self._vouched:
            return f"{act}, but nobody has vouched for its present boot"
        if fact.victim in self._switched_on:
            return f"{act} again, before it was back"
        if fact.is_asked:
            return None
        if fact.member_answers:
            return f"{act}, whose store member answers"
        shortest_s = max(fact.tolerance_s / (1 + CLOCK_DRIFT) - 2 * HEARTBEAT_S, HEARTBEAT_S)
        if fact.silent_s < shortest_s:
            return f"{act} after only {fact.silent_s:.2f} s of silence"
        return None
