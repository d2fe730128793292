"""Checks that an NFS server answers."""

from typing import Any, ClassVar, Literal

from reconciler.monitors._network import NetworkMonitor, port_field
from reconciler.plugin import Site, type_field
from specs.declaration import monitor_field
from specs.scalars import Port


class Nfs(NetworkMonitor):
    """Calls the NULL procedure of an NFS server over TCP, as `rpcinfo` does.

    It mounts nothing, so it cannot hang in the kernel, and says nothing about single exports.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: nfs-answers}
    spec:
      type: nfs
      target: group/files
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("nfsw",)

    type: Literal["nfs"] = type_field("nfs", aliases, impact="monitor")
    port: Port = port_field(2049)
    version: int = monitor_field("Version of NFS.", default=4, ge=3, le=4)

    def settings(self, site: Site) -> dict[str, Any]:
        return {**super().settings(site), "port": self.port, "version": self.version}
