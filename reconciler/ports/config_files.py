"""The files of this server that a `config-sync` resource publishes and restores."""

from collections.abc import Callable, Mapping
from typing import Protocol

from reconciler.config_sync.manifest import (
    Baseline,
    Conflicts,
    RestorePlan,
    RestoreResult,
    Scan,
    Selection,
)
from reconciler.ports.driver import Permit


class ConfigFiles(Protocol):
    """Access to the synchronised files. Every coroutine has a timeout, and raises `HostError`."""

    async def scan(
        self,
        selections: tuple[Selection, ...],
        last: Scan | None = None,
        tracked: frozenset[str] = frozenset(),
    ) -> Scan:
        """Scan all selected files, reading only those that changed since `last`. Change nothing.

        In a folder that exceeds the limits, only the `tracked` paths are read.
        """
        ...

    async def baseline(self, resource: str, selections: tuple[Selection, ...]) -> Baseline:
        """Return the recorded state of these files at their last synchronisation.

        The baseline is found even if it was saved under another resource name. If there is none, an
        empty baseline is returned.
        """
        ...

    async def save_baseline(self, resource: str, baseline: Baseline) -> None:
        """Durably save the state of the files at their last synchronisation (the baseline)."""
        ...

    async def baseline_names(self) -> tuple[str, ...]:
        """Return the resources, even deleted ones, whose last synchronised state is saved here."""
        ...

    async def conflicts(self, resource: str, selections: tuple[Selection, ...]) -> Conflicts:
        """Return the overwritten local changes whose saved copies still exist."""
        ...

    async def restore(
        self, resource: str, plan: RestorePlan, contents: Mapping[str, bytes], permit: Permit
    ) -> RestoreResult:
        """Restore the files of `plan`, and return the outcome.

        All new files are first written next to the old ones. Then the permit is checked, and the
        new files are renamed into place.
        """
        ...

    def watch(self, scan: Scan, wake: Callable[[], None]) -> Callable[[], None]:
        """Call `wake` whenever a scanned file changes. Return a function that ends the watch."""
        ...
