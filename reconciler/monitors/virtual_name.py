"""Checks that a DNS name points to its group."""

from typing import ClassVar, Literal

from reconciler.monitors._of_resource import OfResource
from reconciler.plugin import type_field


class VirtualName(OfResource):
    """Checks that the name server has the addresses and PTR records of a `virtual-name`.

    If no name server answers, the result is unknown and nothing is restarted. A name that is
    missing only in mDNS is a warning.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: shop-name-check}
    spec:
      type: virtual-name
      target: resource/shop-name
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("vcomw",)
    watches: ClassVar[str] = "virtual-name"

    type: Literal["virtual-name"] = type_field("virtual-name", aliases, impact="monitor")
