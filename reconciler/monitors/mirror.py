"""Checks that both copies of a mirrored disk are up to date."""

from typing import ClassVar, Literal

from reconciler.monitors._mirror import PairMonitor
from reconciler.plugin import Site, type_field
from reconciler.ports.probes import Sample


class Mirror(PairMonitor):
    """Checks the state of a `mirror-disk`, as reported by the mirror engine on this server.

    The result is healthy if both sides are in sync. It is a warning if the other side is
    resynchronising or disconnected; with `broken: fault`, a disconnected side is a fault. It is
    always a fault if this side has failed, or if writes are waiting for the store.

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
            return Sample(False, "the mirror engine is not running on this server")
        return await self.pair(site, view)
