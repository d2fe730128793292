"""Never two primaries that can serve, and only the group's owner is promoted.

A primary that a person has made is excused here; stories check that it is demoted. After a BMC's
lie the old primary may serve for a moment, as in `serves_once`.
"""

from reconciler.decide.records import Ownership, Release
from specs.instances import plain_name
from tests.support.simulator.facts import (
    Deceived,
    Down,
    Fact,
    Frozen,
    Powered,
    Primary,
    Restored,
    Still,
    Stored,
    Tick,
)
from tests.support.simulator.invariants.base import Handler, Invariant
from tests.support.simulator.invariants.serves_once import LONGEST_S


class OnePrimary(Invariant):
    name = "one_primary"

    def __init__(self) -> None:
        self._primaries: dict[tuple[str, str], str] = {}  # (server, resource): the user's group
        self._still: set[tuple[str, str]] = set()
        self._frozen: set[str] = set()
        self._deceived: set[str] = set()
        self._owners: dict[str, str | None] = {}
        self._twice_since: float | None = None

    def handlers(self) -> dict[type[Fact], Handler]:
        return {
            Primary: self._primary,
            Down: self._down,
            Still: self._stands,
            Frozen: self._froze,
            Stored: self._stored,
            Restored: self._restored,
            Deceived: lambda fact: self._deceived.add(fact.server),
            Powered: lambda fact: self._deceived.discard(fact.server),
            Tick: lambda fact: self._judge(fact.at),
        }

    def _primary(self, fact: Primary) -> str | None:
        where, group = (fact.server, fact.resource), plain_name(fact.group)
        if not fact.is_primary or fact.by_hand:
            self._primaries.pop(where, None)
            return self._judge(fact.at)
        self._primaries[where] = group
        if self._owners.get(group) != fact.server and fact.server not in self._deceived:
            return f"{fact.resource} is promoted, but {self._owners.get(group)} owns {group}"
        return self._judge(fact.at)

    def _down(self, fact: Down) -> str | None:
        self._primaries.pop((fact.server, fact.resource), None)
        self._still.discard((fact.server, fact.resource))
        return self._judge(fact.at)

    def _stands(self, fact: Still) -> str | None:
        (self._still.add if fact.still else self._still.discard)((fact.server, fact.resource))
        return self._judge(fact.at)

    def _froze(self, fact: Frozen) -> str | None:
        (self._frozen.add if fact.frozen else self._frozen.discard)(fact.server)
        return self._judge(fact.at)

    def _restored(self, fact: Restored) -> None:
        found = (record for _, record in fact.records if isinstance(record, Ownership))
        self._owners = {record.group: record.owner for record in found}

    def _stored(self, fact: Stored) -> str | None:
        new = fact.new
        if isinstance(new, Ownership):
            old, self._owners[new.group] = self._owners.get(new.group), new.owner
            left = old if old != new.owner else None
        elif isinstance(new, Release):
            left = new.server if new.server == self._owners.get(new.group) else None
        else:
            return None
        for (server, resource), group in self._primaries.items():
            if (server, group) == (left, new.group) and server not in self._deceived:
                return f"{server} gives up {group} while {resource} is primary"
        return None

    def _judge(self, now: float) -> str | None:
        """Only one group of a simulated cluster has roles."""
        if len(self._primaries) < 2 and self._twice_since is None:
            return None
        serving = sorted(
            s for s, _ in self._primaries.keys() - self._still if s not in self._frozen
        )
        since = now if self._twice_since is None else self._twice_since
        self._twice_since = since if len(serving) > 1 else None
        is_excused = len(set(serving) - self._deceived) < 2 and now - since <= LONGEST_S
        return None if is_excused else f"{' and '.join(serving)} are primaries since {since:.2f}"
