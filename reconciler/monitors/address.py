"""Checks that a floating address is on this server."""

import ipaddress
from typing import ClassVar, Literal, Self

from pydantic import model_validator

from reconciler.plugin import MonitorType, Site, type_field
from reconciler.ports.probes import ProbeUnavailable, Sample
from specs.declaration import monitor_field
from specs.resource import ResourceSpec
from specs.scalars import Address as AddressText
from specs.scalars import Name


class Address(MonitorType):
    """Checks that an IP address, of a resource or given directly, is configured on this server.

    The cluster repairs the addresses of its own resources by itself. This monitor is a second
    check, and can watch addresses that something else configures.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: web-address-there}
    spec:
      type: address
      target: resource/web-address
      resource: web-address
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("fipw",)

    type: Literal["address"] = type_field("address", aliases, impact="monitor")
    resource: Name | None = monitor_field(
        "Resource whose addresses are checked. Set exactly one of `resource` and `address`.",
        default=None,
        example="web-address",
    )
    address: AddressText | None = monitor_field(
        "Address that must be present.", default=None, example="10.77.2.100"
    )

    @model_validator(mode="after")
    def _one_thing(self) -> Self:
        if (self.resource is None) == (self.address is None):
            raise ValueError("give either resource or address")
        return self

    def resources(self) -> tuple[tuple[str, str], ...]:
        return (("resource", self.resource),) if self.resource else ()

    def blind_to(self, resource: ResourceSpec) -> str:
        return "" if resource.addresses() else "address"

    async def sample(self, site: Site) -> Sample:
        wanted = (self.address,) if self.address else self._of_resource(site)
        held = {ipaddress.ip_address(one.address) for one in await site.host.network.addresses()}
        missing = [text for text in wanted if ipaddress.ip_address(text) not in held]
        if missing:
            return Sample(False, f"{', '.join(missing)} is on no interface of this server")
        return Sample(True, f"{', '.join(wanted)} is here")

    def _of_resource(self, site: Site) -> tuple[str, ...]:
        resource = site.resources.get(self.resource or "")
        addresses = resource.spec.addresses() if resource else ()
        if not addresses:
            raise ProbeUnavailable(f"resource {self.resource} has no address")
        return addresses
