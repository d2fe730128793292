"""A power command leaves only for the intent that stands in the store, while it is valid for all.

Others take the slot for free when its executor's session is gone, or after the intent's time x 1.25
on a clock that may run a tenth too fast.

A store that came out of a backup may not know any more whose each fence device is. Until a
self-test has found it out again, one that was connected to another server can switch that one off.
"""

from reconciler.decide.records import FenceIntent
from tests.support.simulator.facts import Fact, PowerCommand, Restored, Stored, Told
from tests.support.simulator.invariants.base import Handler, Invariant
from tests.support.simulator.invariants.boots import Boots

VALID_FOR_ALL = 1.25 / 1.1
UNCLAIMED_S = 10.0


class FenceInForce(Invariant):
    name = "fence_in_force"

    def __init__(self) -> None:
        self._slot: FenceIntent | None = None
        self._since = 0.0
        self._boots = Boots()
        self._is_restored = False
        self._known: set[str] = set()

    def handlers(self) -> dict[type[Fact], Handler]:
        return {
            Stored: self._stored,
            Restored: self._restored,
            PowerCommand: self._command,
            Told: self._told,
        }

    def _restored(self, fact: Restored) -> None:
        self._slot, self._is_restored = None, True
        self._known.clear()

    def _told(self, fact: Told) -> None:
        if fact.event == "fence_device_known":
            self._known.add(str(dict(fact.fields)["server"]))

    def _stored(self, fact: Stored) -> str | None:
        self._boots.note(fact)
        if fact.path[1:] != ("fence-slot",):
            return None
        old, self._slot = self._slot, fact.new if isinstance(fact.new, FenceIntent) else None
        since, self._since = self._since, fact.at
        if old is None or self._slot is None or old.closed or self._slot.closed:
            return None
        if _is_claim(old, self._slot) or self._boots.is_over(old):
            return None
        valid_s = old.valid_for_s if old.counts_from is not None else UNCLAIMED_S
        if fact.at < since + min(old.valid_for_s, valid_s):
            return f"the slot of {old.victim} is taken for {self._slot.victim} while it is open"
        return None

    def _command(self, fact: PowerCommand) -> str | None:
        slot = self._slot
        if slot is None or slot.closed:
            return f"{fact.executor} switches {fact.victim} off, but no fence is in progress"
        unknown = self._is_restored and slot.victim not in self._known
        if slot.executor != fact.executor or (slot.victim != fact.victim and not unknown):
            return f"{fact.executor} switches {fact.victim} off; the slot says {slot.victim}"
        if self._boots.is_over(slot):
            return f"{fact.executor} switches {fact.victim} off without the session that it had"
        if fact.at - self._since > slot.valid_for_s * VALID_FOR_ALL:
            age = fact.at - self._since
            return f"{fact.executor} switches {fact.victim} off {age:.1f} s after the intent"
        return None


def _is_claim(old: FenceIntent, new: FenceIntent) -> bool:
    """The executor wrote the same intent again, once, before it acts."""
    claim = {name: getattr(new, name) for name in ("counts_from", "nonce", "ends_with_session")}
    same = old.model_copy(update=claim)
    return old.counts_from is None and same == new
