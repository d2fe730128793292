"""During a pause the cluster takes no action of its own.

Nothing paused is given to a server or asked back, and nobody is fenced unasked. A server that has
confirmed the pause starts nothing of it, and stops only what it must: it was asked before, it is
being shut down or fenced, or it has been out of touch.
"""

from reconciler.decide.records import Cordon, FenceIntent, FenceReason, Ownership
from reconciler.decide.records.maintenance import CLUSTER, Pause
from tests.support.simulator.facts import Down, Fact, Frozen, Hears, Pulse, Restored, Stored, Up
from tests.support.simulator.invariants.base import Handler, Invariant


class PauseKept(Invariant):
    name = "pause_kept"

    def __init__(self) -> None:
        self._pauses: dict[str, Pause] = {}
        self._owned: dict[str, Ownership] = {}
        self._ending: set[str] = set()
        self._out_of_touch: set[str] = set()

    def handlers(self) -> dict[type[Fact], Handler]:
        troubles: dict[type[Fact], Handler] = dict.fromkeys((Hears, Frozen, Pulse), self._trouble)
        return {
            Stored: self._stored,
            Restored: self._restored,
            Up: self._up,
            Down: self._down,
            **troubles,
        }

    def _restored(self, fact: Restored) -> None:
        self._pauses.clear()

    def _trouble(self, fact: Hears | Frozen | Pulse) -> None:
        if self._owned:  # before that the servers are booting
            self._out_of_touch.add(fact.server)

    def _of(self, group: str) -> list[Pause]:
        return [p for p in self._pauses.values() if p.target in (CLUSTER, f"group/{group}")]

    def _stored(self, fact: Stored) -> str | None:
        old, new = fact.old, fact.new
        if isinstance(old, Pause):
            self._pauses.pop(old.target, None)
        if isinstance(new, Pause):
            self._pauses[new.target] = new
        if isinstance(new, Cordon) and new.ending_boot:
            self._ending.add(new.server)
        if isinstance(new, FenceIntent) and not new.closed:
            self._out_of_touch.add(new.victim)
            is_new = not isinstance(old, FenceIntent) or old.created_wall != new.created_wall
            if is_new and CLUSTER in self._pauses and new.reason != FenceReason.ASKED:
                return f"{new.victim} is to be fenced"
        if isinstance(new, Ownership):
            self._owned[new.group] = new
            was = old if isinstance(old, Ownership) else Ownership(group=new.group, epoch=0)
            return self._changed(was, new) if self._of(new.group) else None
        return None

    def _changed(self, old: Ownership, new: Ownership) -> str | None:
        if new.owner is not None and new.epoch != old.epoch and not new.migrated:
            return f"{new.group} is given to {new.owner}"
        if new.releasing and not old.releasing and new.owner not in self._ending:
            return f"{new.group} is asked back from {new.owner}"
        return None

    def _is_confirmed(self, fact: Up | Down) -> bool:
        return any(fact.server in pause.confirmed for pause in self._of(fact.group))

    def _up(self, fact: Up) -> str | None:
        return f"{fact.resource} is started on {fact.server}" if self._is_confirmed(fact) else None

    def _down(self, fact: Down) -> str | None:
        owned = self._owned.get(fact.group)
        if fact.by != "driver" or owned is None or not self._is_confirmed(fact):
            return None
        must = owned.releasing or owned.owner != fact.server or owned.on_store_loss == "stop"
        if must or fact.server in self._out_of_touch:
            return None
        return f"{fact.resource} is stopped on {fact.server}"
