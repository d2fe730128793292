"""Checks that IBM Db2 answers queries."""

from typing import Any, ClassVar, Literal

from reconciler.monitors._database import DatabaseMonitor
from reconciler.monitors._network import ca_field, port_field
from reconciler.plugin import Site, type_field
from specs.program import Directory
from specs.scalars import Port


class Db2(DatabaseMonitor):
    """Logs in to IBM Db2, and writes a row and reads it back.

    It needs `clusterctl[db2]`. `maxLag` checks HADR. It was not tried against a real Db2.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: db-writes}
    spec:
      type: db2
      target: resource/db-server
      port: 25000
      database: shop
      user: monitor
      password: {file: /etc/clusterctl/secrets/monitor}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("db2w",)

    type: Literal["db2"] = type_field("db2", aliases, impact="monitor")
    port: Port = port_field(50000)
    ca_file: Directory | None = ca_field()

    def doubtful_defaults(self) -> dict[str, str]:
        return {"port": "set port: the default is 50000, but Db2 11.5.6 and newer use 25000"}

    def settings(self, site: Site) -> dict[str, Any]:
        return {**super().settings(site), "ca_file": self.ca_file}
