"""Checks that an FTP server works."""

from typing import Any, ClassVar, Literal, Self

from pydantic import model_validator

from reconciler.monitors._network import StartTlsMonitor
from reconciler.monitors._results import Line
from reconciler.plugin import Site, type_field
from specs.declaration import monitor_field


class Ftp(StartTlsMonitor):
    """Logs in to an FTP server and lists a directory, in passive mode.

    Without a user it only waits for the greeting; `anonymous` needs no password. The port is 21, or
    990 with `tls: implicit`.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: ftp-lists}
    spec:
      type: ftp
      target: resource/ftp-server
      user: monitor
      password: {file: /etc/clusterctl/secrets/monitor}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("ftpw",)
    ports: ClassVar[tuple[int, int]] = (21, 990)
    probe_name: ClassVar[str] = "client"
    needs_password: ClassVar[bool] = False

    type: Literal["ftp"] = type_field("ftp", aliases, impact="monitor")
    directory: Line = monitor_field("Directory that is listed; choose a small one.", default=".")
    write: bool = monitor_field(
        "Also upload and delete a hidden file of 4 KiB in `directory`, to detect a full disk.",
        default=False,
    )

    @model_validator(mode="after")
    def _with_user(self) -> Self:
        if not self.user and (self.write or self.directory != "."):
            raise ValueError("the fields directory and write require a user, such as anonymous")
        return self

    def settings(self, site: Site) -> dict[str, Any]:
        return {
            **super().settings(site),
            "client": "ftp",
            "directory": self.directory,
            "write": self.write,
        }
