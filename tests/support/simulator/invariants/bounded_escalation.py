"""Escalation ends: a group that cannot be stopped costs one server an hour, unless the server can
not prove its right to the group any more.

In a store that came out of a backup no session of before proves anything, and nothing is known of
resets since then: the count begins anew.
"""

import re

from tests.support.simulator.facts import Fact, Powered, Renewed, Restored, Told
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
        self._announced: dict[str, str] = {}

    def handlers(self) -> dict[type[Fact], Handler]:
        return {
            Renewed: self._renewed,
            Told: self._told,
            Powered: self._powered,
            Restored: self._restored,
        }

    def _restored(self, _: Restored) -> None:
        self._sent.clear()
        self._last.clear()
        self._announced.clear()

    def _renewed(self, fact: Renewed) -> None:
        self._sent[fact.server] = max(fact.sent_at, self._sent.get(fact.server, 0.0))

    def _told(self, fact: Told) -> None:
        if fact.event not in ("machine_reset", "machine_reset_cancelled"):
            return
        self._announced.pop(fact.server, None)
        found = _STUCK.match(str(dict(fact.fields).get("reason", "")))
        is_proven = fact.at - self._sent.get(fact.server, float("-inf")) <= PROVEN_S
        if found and is_proven and fact.event == "machine_reset":
            self._announced[fact.server] = found[1]

    def _powered(self, fact: Powered) -> str | None:
        """Count an announced reset when it happens. A power cut can come first."""
        group = self._announced.pop(fact.server, None)
        if group is None or fact.by != "itself":
            return None
        last, self._last[group] = self._last.get(group, float("-inf")), fact.at
        if fact.at - last > HOUR_S:
            return None
        return f"{fact.server} is reset for group {group}, {fact.at - last:.0f} s after the last"
