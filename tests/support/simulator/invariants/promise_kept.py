"""A server holds no longer deadlines than it has promised, and time alone takes a kept group only
from a boot that promised to fence itself, is not on hold, and has been unproven for all of them."""

from reconciler.decide.records import Hold, Ownership, Promise, Proof
from tests.support.simulator.facts import (
    Deadline,
    Fact,
    Powered,
    Renewed,
    Restored,
    Stored,
    Watched,
)
from tests.support.simulator.invariants.base import Handler, Invariant


class PromiseKept(Invariant):
    name = "promise_kept"

    def __init__(self) -> None:
        self._promises: dict[str, Promise] = {}
        self._held: set[str] = set()
        self._sent: dict[str, float] = {}
        self._ended: set[str] = set()

    def handlers(self) -> dict[type[Fact], Handler]:
        return {
            Stored: self._stored,
            Restored: self._restored,
            Renewed: self._renewed,
            Powered: lambda fact: None if fact.on else self._ended.add(fact.boot_id),
            Deadline: lambda fact: self._longer(fact.server, "dead_man_s", fact.seconds),
            Watched: lambda fact: self._longer(fact.server, "watchdog_s", fact.timeout_s),
        }

    def _restored(self, fact: Restored) -> None:
        self._promises.clear()
        self._held.clear()

    def _renewed(self, fact: Renewed) -> None:
        self._sent[fact.server] = max(fact.sent_at, self._sent.get(fact.server, 0.0))

    def _longer(self, server: str, term: str, seconds: float) -> str | None:
        promise = self._promises.get(server)
        if promise is None or promise.boot_id in self._ended or seconds <= getattr(promise, term):
            return None
        return f"{server} takes {term} {seconds:g}, and has promised {getattr(promise, term):g}"

    def _stored(self, fact: Stored) -> str | None:
        old, new = fact.old, fact.new
        if isinstance(new, Promise):
            self._promises[new.server] = new
        elif isinstance(old, Promise):
            self._promises.pop(old.server, None)
        elif isinstance(new, Hold):
            self._held.add(new.server)
        elif isinstance(old, Hold):
            self._held.discard(old.server)
        elif isinstance(old, Ownership) and isinstance(new, Ownership) and old.owner:
            is_taken = (new.owner, new.epoch) != (old.owner, old.epoch)
            if is_taken and new.proof is Proof.EXPIRED and old.on_store_loss == "keep":
                return self._too_early(old, old.owner, fact.at)
        return None

    def _too_early(self, old: Ownership, owner: str, at: float) -> str | None:
        promise = self._promises.get(owner)
        if promise is None or promise.boot_id != old.boot_id or owner in self._held:
            return f"{old.group} expires on {owner}, which is bound by no promise"
        unproven_s = at - self._sent.get(owner, 0.0)
        if old.boot_id not in self._ended and unproven_s < promise.dead_man_s + promise.watchdog_s:
            return f"{old.group} expires on {owner}, which was proven {unproven_s:.1f} s ago"
        return None
