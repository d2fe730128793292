"""The files of this server that a `config-sync` resource publishes and restores."""

from collections.abc import Callable, Mapping
from typing import Protocol

from reconciler.config_sync.manifest import RestorePlan, Scan, Selection
from reconciler.ports.driver import Permit


class ConfigFiles(Protocol):
    """`scan` and `restore` end in bounded time, and raise `HostError`."""

    async def scan(self, selections: tuple[Selection, ...], last: Scan | None = None) -> Scan:
        """Return all that is selected, reading only what changed since `last`. Change nothing."""
        ...

    async def restore(
        self, resource: str, plan: RestorePlan, contents: Mapping[str, bytes], permit: Permit
    ) -> str:
        """Write all new files beside the old ones, check the permit, and rename them.

        Return the directory with copies of what the plan saves, or "".
        """
        ...

    def watch(self, scan: Scan, wake: Callable[[], None]) -> Callable[[], None]:
        """Call `wake` after each change since the scan. Return the function that ends this."""
        ...
