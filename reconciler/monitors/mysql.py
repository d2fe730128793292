"""Checks that MySQL or MariaDB answers queries."""

from typing import Any, ClassVar, Literal

from reconciler.monitors._database import DatabaseMonitor
from reconciler.monitors._network import Certificate, port_field
from reconciler.plugin import Site, type_field
from specs.declaration import monitor_field
from specs.program import Directory
from specs.scalars import Port


class Mysql(Certificate, DatabaseMonitor):
    """Logs in to MySQL or MariaDB, and writes a row and reads it back.

    It needs `clusterctl[mysql]`. It never writes while `read_only` is on, even if the user could.
    For a replica use `level: read`; `maxLag` needs the privilege `REPLICA MONITOR` (MySQL:
    `REPLICATION CLIENT`). The monitor creates its table only if it has that privilege and the
    server uses neither a binary log nor Galera. Otherwise it warns until you create the table.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: db-writes}
    spec:
      type: mysql
      target: resource/db-server
      database: shop
      user: monitor
      password: {file: /etc/clusterctl/secrets/monitor}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("mariadb", "mysqlw")
    needs_password: ClassVar[bool] = False

    type: Literal["mysql"] = type_field("mysql", aliases, impact="monitor")
    port: Port = port_field(3306)
    socket: Directory | None = monitor_field(
        "Unix socket to use instead of an address.", default=None, example="/run/mysqld/mysqld.sock"
    )

    def settings(self, site: Site) -> dict[str, Any]:
        return {**super().settings(site), "socket": self.socket}
