"""Checks that an Oracle database answers queries."""

from typing import Annotated, Any, ClassVar, Literal

from pydantic import Field

from reconciler.monitors._database import DatabaseMonitor
from reconciler.monitors._network import ca_field, port_field, verify_field
from reconciler.plugin import Site, type_field
from specs.declaration import monitor_field
from specs.program import Directory
from specs.scalars import Port


class Oracle(DatabaseMonitor):
    """Logs in to Oracle Database through its listener, and writes a row and reads it back.

    It needs `clusterctl[oracle]`, and no Oracle client. `maxLag` checks the apply lag of a Data
    Guard standby. It was not tried against a real Oracle database.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: db-writes}
    spec:
      type: oracle
      target: resource/db-server
      database: shop
      user: monitor
      password: {file: /etc/clusterctl/secrets/monitor}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("oraclew",)

    type: Literal["oracle"] = type_field("oracle", aliases, impact="monitor")
    port: Port = port_field(1521)
    database: Annotated[str, Field(pattern=r"^[A-Za-z0-9_.$#-]{1,255}$")] = monitor_field(
        "Service name.", example="shop"
    )
    sysdba: bool = monitor_field("Whether the user logs in as SYSDBA.", default=False)
    verify_tls: bool = verify_field()
    ca_file: Directory | None = ca_field()

    def settings(self, site: Site) -> dict[str, Any]:
        return {
            **super().settings(site),
            "sysdba": self.sysdba,
            "verify": self.verify_tls,
            "ca_file": self.ca_file,
        }
