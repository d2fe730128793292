"""Checks that changed files reach the store."""

from typing import ClassVar, Literal

from reconciler.monitors._of_resource import OfResource
from reconciler.plugin import type_field


class ConfigSync(OfResource):
    """Checks that the store has the files of a `config-sync` as they are on this server.

    A change that cannot be published is a warning, never a failure: a restart or a failover would
    replace it with the last published version. It probes at once when that begins or ends.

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
