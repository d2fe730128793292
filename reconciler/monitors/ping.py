"""Checks that machines answer ICMP echoes."""

from typing import Annotated, ClassVar, Literal

from pydantic import Field

from reconciler.plugin import MonitorType, Site, type_field
from reconciler.ports.probes import Sample
from specs.declaration import monitor_field
from specs.scalars import Address


class Ping(MonitorType):
    """Sends two ICMP echoes to each address of a list, to all at the same time.

    This shows whether this server reaches its clients' network. It never counts as proof that a
    server has stopped. List more than one address, because a target that is down for all servers is
    no reason to move.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: web-gateway}
    spec:
      type: ping
      target: group/web
      addresses: [10.77.2.1, 10.77.2.254]
      interval: 10s
      timeout: 2s
      recovery: {restarts: 0, failovers: 1}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("ipw",)

    type: Literal["ping"] = type_field("ping", aliases, impact="monitor")
    addresses: Annotated[tuple[Address, ...], Field(min_length=1, max_length=64)] = monitor_field(
        "Addresses to ping.", example=["10.77.2.1", "10.77.2.254"]
    )
    need: Literal["any", "all"] = monitor_field(
        "any: one address must answer; all: every address must answer.", default="any"
    )

    async def sample(self, site: Site) -> Sample:
        settings = {"addresses": list(self.addresses), "need": self.need}
        return await site.probes.run("ping", settings, self.timeout)
