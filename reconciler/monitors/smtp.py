"""Checks that an SMTP server accepts mail."""

from typing import Any, ClassVar, Literal

from reconciler.monitors._network import Host, StartTlsMonitor
from reconciler.plugin import Site, type_field
from specs.declaration import monitor_field


class Smtp(StartTlsMonitor):
    """Greets an SMTP server, logs in if there is a user, and begins a mail that it never sends.

    Beginning a mail is enough to detect a server whose queue is full. The port is 25, or 465 with
    `tls: implicit`.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: mail-in}
    spec:
      type: smtp
      target: resource/postfix
      tls: starttls
      serverName: mail.example.org
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("smtpw",)
    ports: ClassVar[tuple[int, int]] = (25, 465)

    type: Literal["smtp"] = type_field("smtp", aliases, impact="monitor")
    hello: Host | None = monitor_field(
        "Name in the EHLO command.",
        default=None,
        example="n1.example.org",
        default_text="the name of the server that probes",
    )

    def settings(self, site: Site) -> dict[str, Any]:
        return {**super().settings(site), "hello": self.hello or site.server}
