"""Checks that a WebSphere application server runs."""

from typing import Annotated, ClassVar, Literal

from pydantic import Field

from reconciler.monitors._middleware import CommandMonitor, Word
from reconciler.plugin import Site, type_field
from reconciler.ports.probes import Sample
from specs.declaration import monitor_field
from specs.program import Directory
from specs.scalars import Duration


class Websphere(CommandMonitor):
    """Asks `serverStatus.sh` whether an IBM WebSphere application server is started.

    The command takes its login from the profile's `properties/soap.client.props`, so no password
    appears in the process list. The command starts Java, so set a long timeout. It was not tried
    against a real WebSphere.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: shop-runs}
    spec:
      type: websphere
      target: resource/shop
      profile: /opt/IBM/WebSphere/AppServer/profiles/AppSrv01
      interval: 60s
      timeout: 120s
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("wasw",)

    type: Literal["websphere"] = type_field("websphere", aliases, impact="monitor")
    profile: Directory = monitor_field(
        "WebSphere profile path.", example="/opt/IBM/WebSphere/AppServer/profiles/AppSrv01"
    )
    application_server: Word = monitor_field("Name of the application server.", default="server1")
    login_retry: Annotated[Duration, Field(ge=1)] = monitor_field(
        "Backoff after a refused login, during which nothing is checked. Touching "
        "`soap.client.props` ends it.",
        default=3600.0,
    )

    async def sample(self, site: Site) -> Sample:
        command = [f"{self.profile}/bin/serverStatus.sh", self.application_server]
        settings = {
            **self.settings(command, (self.application_server,)),
            "login_file": f"{self.profile}/properties/soap.client.props",
            "login_retry": self.login_retry,
        }
        return await self.probe(site, "middleware", settings)
