"""Checks that every network path to the other side of a mirrored disk works."""

import asyncio
from typing import ClassVar, Literal

from reconciler.monitors._mirror import MirrorMonitor
from reconciler.plugin import Site, type_field
from reconciler.ports.probes import ProbeUnavailable, Sample


class MirrorConnect(MirrorMonitor):
    """Sends ICMP echoes to each address of the other side of a `mirror-disk` or `hybrid-disk`.

    This includes addresses that are not in use. Otherwise the loss of a second path would be
    noticed only when the first one is lost.

    The result is a warning while at least one path is left. If no path is left, the field `broken`
    selects a warning or a fault. The other side of a hybrid disk has the addresses of all servers
    of the other server group. With `timing: always` servers that do not currently use the hybrid
    disk report a healthy result that says so.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: data-connect}
    spec:
      type: mirror-connect
      target: resource/data
      resource: data
      interval: 10s
      timeout: 2s
      recovery: {restarts: 0, failovers: 0}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("mdnw", "hdnw")

    type: Literal["mirror-connect"] = type_field("mirror-connect", aliases, impact="monitor")

    def resource_types(self) -> tuple[str, ...]:
        return ("mirror-disk", "hybrid-disk")

    async def sample(self, site: Site) -> Sample:
        view = await self.engine(site)
        if view is None and self.timing == "always" and self._is_shared(site):
            return Sample(True, "the shared disk is not assigned to this server")
        addresses = [str(one) for one in view.details.get("peers", ())] if view else []
        if not addresses:
            raise ProbeUnavailable(
                f"no mirror engine on this server reports the network paths of {self.resource}"
            )
        found = await asyncio.gather(*(self._echo(site, address) for address in addresses))
        if any(sample.healthy is None for sample in found):
            return next(sample for sample in found if sample.healthy is None)
        silent = [a for a, sample in zip(addresses, found, strict=True) if not sample.healthy]
        if not silent:
            return Sample(True, f"{len(addresses)} of {len(addresses)} paths answer")
        text = f"no answer from {', '.join(silent)}"
        if len(silent) < len(addresses):
            return Sample(True, text, warning=True)
        return self.bad(text)

    def _is_shared(self, site: Site) -> bool:
        found = site.resources.get(self.resource)
        return found is not None and bool(found.spec.mirrored_groups())

    async def _echo(self, site: Site, address: str) -> Sample:
        settings = {"addresses": [address], "need": "all"}
        return await site.probes.run("ping", settings, self.timeout)
