"""Checks that components of Oracle Application Server run."""

from typing import ClassVar, Literal

from reconciler.monitors._middleware import CommandMonitor, Words
from reconciler.plugin import Site, type_field
from reconciler.ports.probes import Sample
from specs.declaration import monitor_field
from specs.program import Directory


class OracleAs(CommandMonitor):
    """Asks `opmnctl status` whether components of Oracle Application Server are alive.

    It was not tried against a real Oracle Application Server.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: shop-runs}
    spec:
      type: oracle-as
      target: resource/shop
      home: /opt/oracle/as
      components: [HTTP_Server]
      user: oracle
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("oracleasw",)

    type: Literal["oracle-as"] = type_field("oracle-as", aliases, impact="monitor")
    home: Directory = monitor_field(
        "Installation directory (ORACLE_HOME).", example="/opt/oracle/as"
    )
    components: Words = monitor_field(
        "Components or process types, as `opmnctl status` shows them, that must be alive.",
        example=["HTTP_Server"],
    )

    async def sample(self, site: Site) -> Sample:
        command = [f"{self.home}/opmn/bin/opmnctl", "status"]
        settings = self.settings(command, self.components, {"ORACLE_HOME": self.home})
        return await self.probe(site, "middleware", settings)
