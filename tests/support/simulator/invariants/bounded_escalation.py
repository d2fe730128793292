"""Escalation ends: a group that cannot be stopped costs one server an hour, unless the server can
not prove its right to the group any more.

In a store that came out of a backup no session of before proves anything, and nothing is known of
resets since then: the count begins anew.
"""

import re

from tests.support.simulator.facts import Fact, Renewed, Restored, Told
from tests.support.simulator.invariants.base import Handler, Invariant

HOUR_S = 3600.0
PROVEN_S = 2.0
"""Shorter than every dead-man time: a server whose last proof is so young surely has its right."""

_STUCK = re.compile(r"group (\S+) cannot be stopped")


class BoundedEscalation(Invariant):
    name = "bounded_escalation"

    def __init__(self) -> None:
        self._sent: dict[str, float] = {}
        self._last: dict[str, float] = {}

    def handlers(self) -> dict[type[Fact], Handler]:
        return {Renewed: self._renewed, Told: self._told, Restored: self._restored}

    def _restored(self, _: Restored) -> None:
        self._sent.clear()
        self._last.clear()

    def _renewed(self, fact: Renewed) -> None:
        self._sent[fact.server] = max(fact.sent_at, self._sent.get(fact.server, 0.0))

    def _told(self, fact: Told) -> str | None:
        if fact.event != "machine_reset":
            return None
        found = _STUCK.match(str(dict(fact.fields).get("reason", "")))
        if found is None or fact.at - self._sent.get(fact.server, float("-inf")) > PROVEN_S:
            return None
        group = found[1]
        last, self._last[group] = self._last.get(group, float("-inf")), fact.at
        if fact.at - last > HOUR_S:
            return None
        return f"{fact.server} is reset for group {group}, {fact.at - last:.0f} s after the last"
