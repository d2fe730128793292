"""Checks that a name server answers a query."""

from typing import Annotated, Any, ClassVar, Literal, Self

from pydantic import Field, model_validator

from reconciler.monitors._network import Host, NetworkMonitor, port_field
from reconciler.monitors._results import Line
from reconciler.plugin import Site, type_field
from specs.declaration import monitor_field
from specs.scalars import Port


class Dns(NetworkMonitor):
    """Queries a name server for a record.

    Query a name in one of the server's own zones. Otherwise a fault of another name server causes a
    restart of this one.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: dns-answers}
    spec:
      type: dns
      target: resource/named
      name: www.example.org
      expect: [10.77.2.100]
    ```
    """

    probe_name: ClassVar[str] = "client"

    type: Literal["dns"] = type_field("dns", impact="monitor")
    port: Port = port_field(53)
    name: Host = monitor_field("DNS name to query.", example="www.example.org")
    record: Literal["A", "AAAA", "CAA", "CNAME", "MX", "NS", "PTR", "SOA", "SRV", "TXT"] = (
        monitor_field("DNS record type to query.", default="A")
    )
    expect: Annotated[tuple[Line, ...], Field(max_length=32)] = monitor_field(
        "Values that must be in the answer, in zone file syntax.",
        default=(),
        example=["10.77.2.100"],
        default_text="any",
    )
    transport: Literal["udp", "tcp"] = monitor_field(
        "Transport protocol of the query. An answer that is too long for UDP is fetched over TCP.",
        default="udp",
    )
    authoritative: bool = monitor_field(
        "Whether the answer must come from the server's own zone.", default=False
    )

    @model_validator(mode="after")
    def _values_of_that_record(self) -> Self:
        for text in self.expect:
            from dns import exception, rdata

            try:
                rdata.from_text("IN", self.record, text)
            except exception.DNSException:
                raise ValueError(
                    f"expect: {text[:60]!r} is not a valid value for record type {self.record}"
                ) from None
        return self

    def settings(self, site: Site) -> dict[str, Any]:
        return {
            **super().settings(site),
            "client": "dns",
            "port": self.port,
            "name": self.name,
            "record": self.record,
            "expect": self.expect,
            "transport": self.transport,
            "authoritative": self.authoritative,
        }
