"""Checks that changes to synchronised files are saved in the store."""

from typing import ClassVar, Literal

from reconciler.monitors._of_resource import OfResource
from reconciler.plugin import type_field


class ConfigSync(OfResource):
    """Checks that the store has the files of a `config-sync` as they are on this server.

    It warns of a change that cannot be published, a key that matches nothing, and a local change
    that a start has replaced. These are never failures, because a restart or failover would not
    fix them. It probes at once when a warning begins or ends.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: shop-settings-check}
    spec:
      type: config-sync
      target: resource/shop-settings
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("regsyncw",)
    watches: ClassVar[str] = "config-sync"

    type: Literal["config-sync"] = type_field("config-sync", aliases, impact="monitor")
