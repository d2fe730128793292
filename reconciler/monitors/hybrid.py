"""Checks that both copies of a hybrid disk are up to date."""

from typing import ClassVar, Literal

from reconciler.monitors._mirror import PairMonitor
from reconciler.plugin import Site, type_field
from reconciler.ports.probes import Sample


class Hybrid(PairMonitor):
    """Checks the state of a `hybrid-disk`, as `mirror` does for a `mirror-disk`.

    In each server group, only the server that currently uses the shared disk runs the mirror
    engine. With `timing: always`, the other servers report a healthy result, which says that they
    do not use the disk.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: data-mirror}
    spec:
      type: hybrid
      target: resource/data
      resource: data
      interval: 10s
      recovery: {restarts: 0, failovers: 0}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("hdw",)

    type: Literal["hybrid"] = type_field("hybrid", aliases, impact="monitor")

    def resource_types(self) -> tuple[str, ...]:
        return ("hybrid-disk",)

    async def sample(self, site: Site) -> Sample:
        view = await self.engine(site)
        if view is not None:
            return await self.pair(site, view)
        if self.timing == "always":
            return Sample(True, "the shared disk is not assigned to this server")
        return Sample(False, "the mirror engine is not running on this server")
