"""Silence alone switches nobody off before `stallTolerance` has passed.

Evidence needs no exception here: a device that reads off gets no command.
"""

from reconciler.decide.records import FenceReason
from specs.cluster import CLOCK_DRIFT
from tests.support.simulator.ears import HEARTBEAT_S
from tests.support.simulator.facts import PowerCommand
from tests.support.simulator.invariants.needless_fence import NeedlessFence


class StallTolerated(NeedlessFence):
    name = "stall_tolerated"

    def _command(self, fact: PowerCommand) -> str | None:
        slot = self._slot
        if slot is None or (slot.reason, slot.victim) != (FenceReason.SILENT, fact.victim):
            return None
        if fact.silent_s < fact.tolerance_s / (1 + CLOCK_DRIFT) - 2 * HEARTBEAT_S:
            return f"{fact.victim} is switched off after only {fact.silent_s:.2f} s of silence"
        return None
