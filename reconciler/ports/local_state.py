"""The local state that must survive a restart of the agent or a reboot of the server."""

from collections.abc import Mapping
from typing import Any, Protocol

from reconciler.decide.snapshot import KnownStore, PastAction


class LocalState(Protocol):
    """State kept in small local files. A write returns only once it is durable."""

    def dropped_epochs(self) -> Mapping[str, int]:
        """Return, for each group, the highest epoch that this server permanently abandoned."""
        ...

    def drop_epoch(self, group: str, epoch: int) -> None:
        """Record that the group must not start here again at this epoch, at least in this boot."""
        ...

    def known_store(self) -> KnownStore | None:
        """Return the identity of the store that this server last used, or None.

        Raises `ValueError` if the saved identity is unreadable.
        """
        ...

    def remember_store(self, known: KnownStore) -> None:
        """Save the identity of the store that this server uses.

        If the disk is full, the store's revision may not be saved.
        """
        ...

    def machine_actions(self) -> tuple[PastAction, ...]:
        """Return the latest final actions, such as reboots, that this server took on itself.

        This list survives reboots.
        """
        ...

    def remember_machine_actions(self, actions: tuple[PastAction, ...]) -> None:
        """Save the list of recent recovery actions, such as reboots, that this server took."""
        ...

    def started_groups(self) -> Mapping[str, Mapping[str, Any]]:
        """Return the saved records of the groups that may be running on this server.

        Each has {"epoch": int, "resources": {name: spec as JSON}, "on_store_loss": "keep" or
        "stop", "came_up": {name: digest of its spec}, "half_stopped": [names whose stop failed]}.
        If the saved file is damaged, it has no resources.
        """
        ...

    def save_started(self, group: str, started: Mapping[str, Any] | None) -> None:
        """Record a group's resources before they are started; None deletes the record."""
        ...

    def timeouts(self) -> tuple[float, float]:
        """Return the dead-man and watchdog timeouts last applied in this boot; 0 if unknown.

        A missing or damaged record counts as unknown. Other read errors raise `OSError`.
        """
        ...

    def save_timeouts(self, dead_man_s: float, watchdog_s: float) -> None:
        """Record the timeouts until the next boot. Raises `OSError`."""
        ...
