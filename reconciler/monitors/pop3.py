"""Checks that a POP3 server works."""

from typing import Any, ClassVar, Literal

from reconciler.monitors._network import StartTlsMonitor
from reconciler.plugin import Site, type_field
from specs.declaration import monitor_field


class Pop3(StartTlsMonitor):
    """Logs in to a POP3 server and asks for the size of the mailbox.

    Without a user it only waits for the greeting. The port is 110, or 995 with `tls: implicit`.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: mail-pop3}
    spec:
      type: pop3
      target: resource/dovecot
      user: monitor
      password: {file: /etc/clusterctl/secrets/monitor}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("pop3w",)
    ports: ClassVar[tuple[int, int]] = (110, 995)

    type: Literal["pop3"] = type_field("pop3", aliases, impact="monitor")
    apop: bool = monitor_field("Log in with APOP instead of USER and PASS.", default=False)

    def settings(self, site: Site) -> dict[str, Any]:
        return {**super().settings(site), "apop": self.apop}
