"""Checks that a TCP port answers."""

from typing import Annotated, Any, Literal

from pydantic import Field

from reconciler.monitors._network import Certificate, Tls
from reconciler.plugin import Site, type_field
from specs.declaration import monitor_field
from specs.scalars import Port


class Tcp(Certificate, Tls):
    """Connects to a TCP port, and optionally sends a text and waits for an expected response.

    The kernel accepts connections even for a service that hangs: only `expect` or `tls` notices
    that.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: cache-answers}
    spec:
      type: tcp
      target: resource/cache
      port: 6379
      send: |
        PING
      expect: PONG
    ```
    """

    type: Literal["tcp"] = type_field("tcp", impact="monitor")
    port: Port = monitor_field("Port of the service.", example=6379)
    send: Annotated[str, Field(min_length=1, max_length=4096)] | None = monitor_field(
        "Text to send. Include any line endings; none are added.", default=None, example="PING"
    )
    expect: Annotated[str, Field(min_length=1, max_length=1000)] | None = monitor_field(
        "Text that the first 64 KiB of the response must contain.", default=None, example="PONG"
    )

    def settings(self, site: Site) -> dict[str, Any]:
        return {
            **super().settings(site),
            "port": self.port,
            "tls": "implicit" if self.tls == "required" else None,
            "send": self.send,
            "expect": self.expect,
        }
