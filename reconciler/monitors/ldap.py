"""Checks that an LDAP server works."""

from typing import Any, ClassVar, Literal

from reconciler.monitors._network import StartTlsMonitor
from reconciler.monitors._results import Line
from reconciler.plugin import Site, type_field
from specs.declaration import monitor_field


class Ldap(StartTlsMonitor):
    """Binds to an LDAP server and reads one entry.

    `user` is a distinguished name; without one the entry is read anonymously. The port is 389, or
    636 with `tls: implicit`.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: directory-reads}
    spec:
      type: ldap
      target: resource/slapd
      base: dc=example,dc=org
    ```
    """

    ports: ClassVar[tuple[int, int]] = (389, 636)

    type: Literal["ldap"] = type_field("ldap", impact="monitor")
    base: Line | None = monitor_field(
        "Distinguished name of the LDAP entry that must exist.",
        default=None,
        example="dc=example,dc=org",
        default_text="the root entry",
    )

    def settings(self, site: Site) -> dict[str, Any]:
        return {**super().settings(site), "base": self.base or ""}
