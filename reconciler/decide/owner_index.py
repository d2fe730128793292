"""Maintains an index of groups by owner, so that a decision need not scan all groups."""

from collections.abc import Iterable

from reconciler.decide.changes import Changes
from reconciler.decide.memo import give_answer
from reconciler.decide.ownership.preparation import given_up, is_given_up
from reconciler.decide.records import Ownership, Release
from reconciler.decide.servers.membership import own_groups, owned_by
from reconciler.decide.snapshot import Snapshot, Stored


class OwnerIndex:
    """An index of groups by owner, kept from one decision to the next."""

    def __init__(self) -> None:
        self._owned: dict[str | None, dict[str, Stored[Ownership]]] = {}
        self._given_up: set[str] = set()
        self._ownerships: Changes[str, Stored[Ownership]] = Changes()
        self._releases: Changes[str, Stored[Release]] = Changes()

    def follow(self, snapshot: Snapshot) -> set[str]:
        """Update the index from the snapshot, and cache the results that are derived from it.

        Return the groups whose ownership records have changed.
        """
        ownerships = self._ownerships.take(snapshot.ownerships)
        for name, before in ownerships.items():
            if before is not None:
                del self._owned[before.record.owner][name]
                if not self._owned[before.record.owner]:
                    del self._owned[before.record.owner]
            if (stored := snapshot.ownerships.get(name)) is not None:
                self._owned.setdefault(stored.record.owner, {})[name] = stored
        changed = {*ownerships, *self._releases.take(snapshot.releases)}
        self._given_up -= changed
        self._given_up.update(name for name in changed if is_given_up(snapshot, name))
        give_answer(snapshot, owned_by, self._owned)
        give_answer(snapshot, own_groups, set(self._owned.get(snapshot.me, ())))
        give_answer(snapshot, given_up, self._given_up)
        return changed

    def groups_of(self, server: str) -> Iterable[str]:
        return self._owned.get(server, {})
