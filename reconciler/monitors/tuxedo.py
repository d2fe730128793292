"""Checks that the servers of an Oracle Tuxedo application run."""

from typing import ClassVar, Literal

from reconciler.monitors._middleware import CommandMonitor, Words
from reconciler.plugin import Site, type_field
from reconciler.ports.probes import Sample
from specs.declaration import monitor_field
from specs.program import Directory


class Tuxedo(CommandMonitor):
    """Asks `tmadmin -r` whether servers of an Oracle Tuxedo application run.

    Run it as the application's administrator, whom `tmadmin` asks for no password. It was not tried
    against a real Tuxedo.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: bank-runs}
    spec:
      type: tuxedo
      target: resource/bank
      home: /opt/tuxedo
      config: /srv/bank/tuxconfig
      user: tuxedo
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("tuxw",)

    type: Literal["tuxedo"] = type_field("tuxedo", aliases, impact="monitor")
    home: Directory = monitor_field("Installation directory (TUXDIR).", example="/opt/tuxedo")
    config: Directory = monitor_field("The application's TUXCONFIG.", example="/srv/bank/tuxconfig")
    programs: Words = monitor_field(
        "Names of Tuxedo servers. At least one instance of each must be running.", default=("BBL",)
    )

    async def sample(self, site: Site) -> Sample:
        variables = {
            "TUXDIR": self.home,
            "TUXCONFIG": self.config,
            "LD_LIBRARY_PATH": f"{self.home}/lib",
        }
        command = [f"{self.home}/bin/tmadmin", "-r"]
        settings = self.settings(command, self.programs, variables, "printserver\nquit\n")
        return await self.probe(site, "middleware", settings)
