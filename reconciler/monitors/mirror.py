"""Checks that a mirrored disk has both copies."""

from typing import ClassVar, Literal

from reconciler.monitors._mirror import PairMonitor
from reconciler.plugin import Site, type_field
from reconciler.ports.probes import Sample


class Mirror(PairMonitor):
    """Checks the state of a `mirror-disk`, as the engine on this server knows it.

    Healthy: both sides are in sync. Warning: the other side is resynchronising, or is not
    connected (with `broken: fault` the latter is a fault). Always a fault: this side failed, or
    writes wait for the store.

    The mirror recovers by itself: it keeps trying to connect, and copies the differences. After a
    split brain it does not; `clusterctl mirror` says what can be done. Differences that only a
    comparison finds are copied with `repair: checksum`. A recovery script can do more.

    With `timing: always` the secondary is checked too.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: data-mirror}
    spec:
      type: mirror
      target: resource/data
      resource: data
      interval: 10s
      recovery: {restarts: 0, failovers: 0}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("mdw",)

    type: Literal["mirror"] = type_field("mirror", aliases, impact="monitor")

    def resource_types(self) -> tuple[str, ...]:
        return ("mirror-disk",)

    async def sample(self, site: Site) -> Sample:
        view = await self.engine(site)
        if view is None:
            return Sample(False, "its engine does not run here")
        return await self.pair(site, view)
