"""Checks that a WebLogic server runs."""

from typing import Any, ClassVar, Literal

from reconciler.monitors._network import Certificate, Login, Tls, port_field
from reconciler.plugin import Site, type_field
from specs.scalars import Port


class Weblogic(Certificate, Tls, Login):
    """Asks the REST interface of Oracle WebLogic (12.2.1 or newer) for its state and health.

    The user needs the role Monitor. Without a user it asks `/weblogic/ready`. It was not tried
    against a real WebLogic.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: shop-runs}
    spec:
      type: weblogic
      target: resource/shop
      user: monitor
      password: {file: /etc/clusterctl/secrets/monitor}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("wlsw",)

    type: Literal["weblogic"] = type_field("weblogic", aliases, impact="monitor")
    port: Port = port_field(7001)

    def settings(self, site: Site) -> dict[str, Any]:
        return {**super().settings(site), "port": self.port}
