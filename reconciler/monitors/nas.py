"""Checks that a remote file system answers."""

from typing import ClassVar, Literal

from reconciler.monitors._of_resource import OfResource
from reconciler.plugin import type_field


class Nas(OfResource):
    """Checks that a `nas-mount` is mounted, and that its file server answers.

    It queries the free space, which is never cached, and probes at once when a mount changes.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: shop-pictures-check}
    spec:
      type: nas
      target: resource/shop-pictures
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("nasw",)
    watches: ClassVar[str] = "nas-mount"

    type: Literal["nas"] = type_field("nas", aliases, impact="monitor")
