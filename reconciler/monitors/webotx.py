"""Checks that a WebOTX domain runs."""

from typing import ClassVar, Literal

from reconciler.monitors._middleware import CommandMonitor, Word
from reconciler.plugin import Site, type_field
from reconciler.ports.probes import Sample
from specs.declaration import monitor_field
from specs.program import Directory


class Webotx(CommandMonitor):
    """Asks `otxadmin list-domains` whether a domain of NEC WebOTX runs.

    On the domain's own server the command needs no login. The command starts Java, so set a long
    timeout. It was not tried against a real WebOTX.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: shop-runs}
    spec:
      type: webotx
      target: resource/shop
      domain: domain1
      interval: 60s
      timeout: 120s
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("otxw",)

    type: Literal["webotx"] = type_field("webotx", aliases, impact="monitor")
    home: Directory = monitor_field("Installation directory.", default="/opt/WebOTX")
    domain: Word = monitor_field("Name of the WebOTX domain.", default="domain1")

    async def sample(self, site: Site) -> Sample:
        settings = self.settings([f"{self.home}/bin/otxadmin", "list-domains"], (self.domain,))
        return await self.probe(site, "middleware", settings)
