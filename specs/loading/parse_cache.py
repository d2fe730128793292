"""Keeps parsed documents, because an agent loads the whole set after each apply.

Nearly all texts are the same as before. The cache's size follows that of the largest set, so that
a long-lived process does not collect the texts of objects that were changed or deleted long ago.
"""

import threading
from collections import OrderedDict

from specs.loading.yaml_text import Parsed, Text, parse

LONGEST_TEXT = 8192
MOST_TEXTS = 4096
SETS = 3
"""A plan compares the given set with the stored one, and a rollback with an older one."""


class ParseCache:
    """Forgets the least recently used texts. Several threads may use it."""

    def __init__(self) -> None:
        self._parsed = OrderedDict[tuple[Text, bool], Parsed]()
        self._largest_set = 0
        self._lock = threading.Lock()

    def parse(self, document: Text, *, stored: bool) -> Parsed:
        if len(document.text) > LONGEST_TEXT:
            return parse(document, stored=stored)
        key = (document, stored)
        with self._lock:
            known = self._parsed.pop(key, None)
        parsed = known or parse(document, stored=stored)
        with self._lock:
            self._parsed[key] = parsed
            self._keep(MOST_TEXTS)
        return parsed

    def trim(self, set_size: int) -> None:
        """Call this after loading a set of `set_size` objects."""
        with self._lock:
            self._largest_set = max(self._largest_set, set_size)
            self._keep(SETS * self._largest_set)

    def _keep(self, most: int) -> None:
        while len(self._parsed) > most:
            self._parsed.popitem(last=False)
