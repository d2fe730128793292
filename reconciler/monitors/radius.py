"""Checks that a RADIUS server answers."""

from typing import Any, Literal

from reconciler.monitors._network import Login, port_field, secret_setting
from reconciler.plugin import Site, type_field
from reconciler.secret_source import SecretSource
from specs.declaration import monitor_field
from specs.scalars import Port


class Radius(Login):
    """Sends Status-Server to a RADIUS server, or logs a user in with PAP.

    A RADIUS server ignores unknown clients and wrong secrets, which looks like a hang. A missing
    response therefore gives the result `misconfigured`, unless the server has accepted this secret
    once since the agent started.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: radius-answers}
    spec:
      type: radius
      target: resource/freeradius
      secret: {file: /etc/clusterctl/secrets/radius}
    ```
    """

    type: Literal["radius"] = type_field("radius", impact="monitor")
    port: Port = port_field(1812)
    secret: SecretSource = monitor_field(
        "Source of the shared secret on each server.",
        example={"file": "/etc/clusterctl/secrets/radius"},
    )

    def settings(self, site: Site) -> dict[str, Any]:
        own = {"port": self.port, "secret": secret_setting(self.secret), "keeps_time": True}
        return {**super().settings(site), **own}
