"""Checks that the shares of a group are served."""

from typing import ClassVar, Literal

from reconciler.monitors._of_resource import OfResource
from reconciler.plugin import type_field


class Cifs(OfResource):
    """Checks that the folders of a `cifs-share` exist, and that smbd answers a client.

    It connects to one share with `smbclient`, without a password; being refused counts as an
    answer. It probes at once when smbd ends.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: office-shares-check}
    spec:
      type: cifs
      target: resource/office-shares
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("cifsw",)
    watches: ClassVar[str] = "cifs-share"

    type: Literal["cifs"] = type_field("cifs", aliases, impact="monitor")
