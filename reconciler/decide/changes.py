"""Finds what has changed in a table of records since the last decision."""

from collections.abc import Mapping
from itertools import compress, filterfalse
from operator import is_not
from typing import Generic, TypeVar

_Key = TypeVar("_Key")
_Value = TypeVar("_Value")


class Changes(Generic[_Key, _Value]):
    """Tracks changes in one table. Records are immutable, so they are compared by identity."""

    def __init__(self) -> None:
        self._known: dict[_Key, _Value] = {}

    def take(self, table: Mapping[_Key, _Value]) -> dict[_Key, _Value | None]:
        """Return the keys that were added, changed or removed, each with its earlier record."""
        known = self._known
        if not known:
            known.update(table)
            return dict.fromkeys(known)
        # While the keys are the same, iterate over both tables in parallel to save a look-up per
        # key.
        is_aligned = list(table) == list(known)
        earlier = known.values() if is_aligned else map(known.get, table)
        replaced = list(compress(table, map(is_not, table.values(), earlier)))
        before = {key: known.get(key) for key in replaced if known.get(key) != table[key]}
        if is_aligned:
            known.update((key, table[key]) for key in replaced)
        else:
            before |= {key: known[key] for key in filterfalse(table.__contains__, known)}
            self._known = dict(table.items())
        return before
