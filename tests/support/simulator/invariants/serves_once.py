"""Nothing serves on two servers for longer than a moment, whatever a fence device said.

A BMC that calls a running server off, while nobody hears or reaches it, makes a second owner; the
first one stands still by then, or soon. A machine that is frozen as a whole serves nobody either.
"""

from tests.support.simulator.facts import Down, Fact, Frozen, Still, Tick, Up
from tests.support.simulator.invariants.base import Handler, Invariant

LONGEST_S = 1.0


class ServesOnce(Invariant):
    name = "serves_once"

    def __init__(self) -> None:
        self._running: dict[str, set[str]] = {}  # resource: servers
        self._still: set[tuple[str, str]] = set()
        self._frozen: set[str] = set()
        self._twice: dict[str, float] = {}  # resource: since when

    def handlers(self) -> dict[type[Fact], Handler]:
        return {
            Up: self._up,
            Down: self._down,
            Still: self._stands,
            Frozen: self._froze,
            Tick: lambda fact: self._judge(fact.at),
        }

    def _up(self, fact: Up) -> str | None:
        self._running.setdefault(fact.resource, set()).add(fact.server)
        self._still.discard((fact.resource, fact.server))
        return self._judge(fact.at)

    def _down(self, fact: Down) -> str | None:
        self._running.get(fact.resource, set()).discard(fact.server)
        self._still.discard((fact.resource, fact.server))
        return self._judge(fact.at)

    def _stands(self, fact: Still) -> str | None:
        where = (fact.resource, fact.server)
        (self._still.add if fact.still else self._still.discard)(where)
        return self._judge(fact.at)

    def _froze(self, fact: Frozen) -> str | None:
        (self._frozen.add if fact.frozen else self._frozen.discard)(fact.server)
        return self._judge(fact.at)

    def _judge(self, now: float) -> str | None:
        """Also at its end: what lasted too long is told then at the latest."""
        for resource, servers in self._running.items():
            if len(servers) < 2 and resource not in self._twice:
                continue
            serving = [s for s in servers - self._frozen if (resource, s) not in self._still]
            since = self._twice.setdefault(resource, now)
            if len(serving) < 2:
                del self._twice[resource]
            if now - since > LONGEST_S:
                return f"{resource} serves on {' and '.join(sorted(servers))} since {since:.2f}"
        return None
