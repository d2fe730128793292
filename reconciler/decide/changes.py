"""Finds what has changed in a table of records since the last decision."""

from collections.abc import Mapping
from itertools import compress
from operator import is_not
from typing import Generic, TypeVar

_Key = TypeVar("_Key")
_Value = TypeVar("_Value")


class Changes(Generic[_Key, _Value]):
    """Follows one table. Records are frozen, so the same object need not be looked into."""

    def __init__(self) -> None:
        self._known: dict[_Key, _Value] = {}

    def take(self, table: Mapping[_Key, _Value]) -> dict[_Key, _Value | None]:
        """Return the keys that were added, changed or removed, each with its earlier record."""
        known = self._known
        if not known:
            known.update(table)
            return dict.fromkeys(known)
        replaced = list(compress(table, map(is_not, table.values(), map(known.get, table))))
        before = {key: known.get(key) for key in replaced if known.get(key) != table[key]}
        known.update((key, table[key]) for key in replaced)
        if len(known) > len(table):
            before |= {key: known.pop(key) for key in list(known) if key not in table}
        return before
