"""Checks that an IMAP server works."""

from typing import Any, ClassVar, Literal

from reconciler.monitors._network import StartTlsMonitor
from reconciler.monitors._results import Line
from reconciler.plugin import Site, type_field
from specs.declaration import monitor_field


class Imap(StartTlsMonitor):
    """Logs in to an IMAP server and opens a mailbox read-only.

    Without a user it sends NOOP. The port is 143, or 993 with `tls: implicit`.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: mail-imap}
    spec:
      type: imap
      target: resource/dovecot
      user: monitor
      password: {file: /etc/clusterctl/secrets/monitor}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("imap4w",)
    ports: ClassVar[tuple[int, int]] = (143, 993)

    type: Literal["imap"] = type_field("imap", aliases, impact="monitor")
    mailbox: Line = monitor_field("IMAP mailbox that the probe opens.", default="INBOX")

    def settings(self, site: Site) -> dict[str, Any]:
        return {**super().settings(site), "mailbox": self.mailbox}
