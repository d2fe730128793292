"""Records typed events: in the log, in a local append-only file, and in the store."""

from typing import Any, Protocol


class Events(Protocol):
    """Records the events of this agent."""

    def emit(self, name: str, /, **fields: Any) -> None:
        """Record one event of the catalogue (`reconciler.events`). Never blocks, never raises."""
        ...
