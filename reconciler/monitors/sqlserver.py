"""Checks that Microsoft SQL Server answers queries."""

from typing import Any, ClassVar, Literal

from reconciler.monitors._database import DatabaseMonitor
from reconciler.monitors._network import Host, port_field, server_name_field, verify_field
from reconciler.monitors._results import Line
from reconciler.plugin import Site, type_field
from specs.declaration import monitor_field
from specs.scalars import Port


class Sqlserver(DatabaseMonitor):
    """Logs in to Microsoft SQL Server, and writes a row and reads it back.

    It needs `clusterctl[sqlserver]`, and Microsoft's ODBC driver or FreeTDS. `maxLag` on a primary
    checks the secondaries of its availability group. It was not tried against a real SQL Server.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: db-writes}
    spec:
      type: sqlserver
      target: resource/db-server
      database: shop
      user: monitor
      password: {file: /etc/clusterctl/secrets/monitor}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("sqlserverw",)

    type: Literal["sqlserver"] = type_field("sqlserver", aliases, impact="monitor")
    port: Port = port_field(1433)
    driver: Line | None = monitor_field(
        "ODBC driver, as `odbcinst -q -d` names it.",
        default=None,
        example="FreeTDS",
        default_text="Microsoft's, else FreeTDS",
    )
    verify_tls: bool = verify_field()
    server_name: Host | None = server_name_field()

    def settings(self, site: Site) -> dict[str, Any]:
        return {
            **super().settings(site),
            "driver": self.driver,
            "verify": self.verify_tls,
            "server_name": self.server_name,
        }
