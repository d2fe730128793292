"""Defines references to objects by kind and name.

This module imports no models, so that the command line can use it and still start quickly.
"""

from dataclasses import dataclass
from typing import Self


@dataclass(frozen=True, slots=True, order=True)
class ObjectRef:
    """A reference to an object by kind and name. Its string form is `Kind/name`."""

    kind: str
    name: str

    def __str__(self) -> str:
        return f"{self.kind}/{self.name}"

    @property
    def short(self) -> str:
        """Return the form that commands accept, such as `group/web`."""
        return f"{self.kind.lower()}/{self.name}"

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse `Kind/name`. Raises ValueError if there is no slash."""
        kind, slash, name = text.partition("/")
        if not slash:
            raise ValueError(f"{text!r} is not Kind/name")
        return cls(kind, name)
