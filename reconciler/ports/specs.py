"""The agent's source of specs."""

from collections.abc import AsyncIterator
from typing import Protocol

from reconciler.decide.snapshot import Specs


class SpecSource(Protocol):
    """Provides the cluster's current specs, and each later revision of them."""

    def changes(self) -> AsyncIterator[Specs]:
        """Yield the current specs once they contain a Cluster, then each later revision.

        The iterator never ends.
        """
        ...
