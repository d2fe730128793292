"""Checks that a routed address is announced."""

from dataclasses import replace
from typing import ClassVar, Literal

from reconciler.monitors._of_resource import OfResource
from reconciler.plugin import Site, type_field
from reconciler.ports.probes import Sample
from specs.declaration import monitor_field
from specs.program import DEFAULT_PATH, Command


class VirtualIp(OfResource):
    """Checks that a `virtual-ip` is configured on this server and announced to a router.

    It probes at once when the routing daemon ends or a link changes. A restart in place would bring
    back neither a daemon nor a session, so the group fails over without a restart.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: shop-route-check}
    spec:
      type: virtual-ip
      target: resource/shop-route
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("vipw",)
    watches: ClassVar[str] = "virtual-ip"

    type: Literal["virtual-ip"] = type_field("virtual-ip", aliases, impact="monitor")
    ask_neighbour: Command | None = monitor_field(
        "Program and arguments that query the router itself, with CLUSTER_ADDRESS and "
        "CLUSTER_SERVER in the environment. Exit code 0: the router routes the address here; 1: "
        "it does not; any other: the query failed, which is a warning.",
        default=None,
        example=["/usr/local/bin/router-has-route"],
        default_text="only the routing daemon on this server is queried",
    )

    async def sample(self, site: Site) -> Sample:
        if self.ask_neighbour is None:
            return await super().sample(site)
        half = self.timeout / 2
        found = await self._health(site, half)
        if not found.healthy:
            return found
        (address,) = site.resources[self._name].spec.used_addresses()
        variables = {"CLUSTER_ADDRESS": address, "CLUSTER_SERVER": site.server}
        settings = {
            "command": self.ask_neighbour,
            "environment": {"PATH": DEFAULT_PATH, **variables},
        }
        asked = await site.probes.run("command", settings, half)
        if asked.exit_code == 1:
            return Sample(False, f"the router does not route {address} here", asked.output)
        if not asked.healthy:
            reason = f"the router could not be queried: {asked.reason}"
            return replace(found, reason=reason, output=asked.output, warning=True)
        return found
