"""Checks that PostgreSQL answers queries."""

from typing import Any, ClassVar, Literal

from reconciler.monitors._database import DatabaseMonitor
from reconciler.monitors._network import Certificate, port_field
from reconciler.plugin import Site, type_field
from specs.declaration import monitor_field
from specs.program import Directory
from specs.scalars import Port


class Postgresql(Certificate, DatabaseMonitor):
    """Logs in to PostgreSQL, and writes a row and reads it back.

    It needs `clusterctl[postgresql]`. For a replica use `level: read`. On a primary, `maxLag`
    checks the connected replicas, and the user needs the role `pg_monitor` for that. The role is
    also needed to see all sessions in the details of a failure.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: db-writes}
    spec:
      type: postgresql
      target: resource/db-server
      database: shop
      user: monitor
      password: {file: /etc/clusterctl/secrets/monitor}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("psqlw",)
    needs_password: ClassVar[bool] = False

    type: Literal["postgresql"] = type_field("postgresql", aliases, impact="monitor")
    port: Port = port_field(5432)
    socket: Directory | None = monitor_field(
        "Unix socket to use instead of an address.",
        default=None,
        example="/run/postgresql/.s.PGSQL.5432",
    )

    def settings(self, site: Site) -> dict[str, Any]:
        return {**super().settings(site), "socket": self.socket}
