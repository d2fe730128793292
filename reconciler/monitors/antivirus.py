"""Checks that a virus scanner works."""

import asyncio
from typing import Annotated, Any, ClassVar, Literal, Self

from pydantic import Field, model_validator

from reconciler.monitors._network import (
    Host,
)
from reconciler.monitors._results import (
    Line,
    ResultMonitor,
    severity,
)
from reconciler.plugin import Site, type_field
from reconciler.ports.probes import Sample
from specs.declaration import monitor_field
from specs.program import Directory
from specs.scalars import Duration, Port


class Antivirus(ResultMonitor):
    """Checks this server's virus scanner: ClamAV with a test scan, OfficeScan by process and port.

    clamd must recognise the harmless EICAR test file. It logs each test as a detection and runs its
    `VirusEvent`; `scan: false` avoids that. OfficeScan was not tested; the same check fits any
    scanner that has processes and a port.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: scanner-works}
    spec:
      type: antivirus
      target: resource/clamd
      product: clamav
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("oscw", "ossw")

    type: Literal["antivirus"] = type_field("antivirus", aliases, impact="monitor")
    product: Literal["clamav", "officescan"] = monitor_field(
        "The virus scanner product.", example="clamav"
    )
    socket: Directory = monitor_field(
        "Unix socket of clamd, unless `port` is given.", default="/run/clamav/clamd.ctl"
    )
    address: Host = monitor_field("Address of the scanner, if `port` is set.", default="127.0.0.1")
    port: Port | None = monitor_field("TCP port of the scanner.", default=None, example=3310)
    processes: Annotated[tuple[Line, ...], Field(max_length=16)] = monitor_field(
        "Names of processes that must run. Required for officescan.",
        default=(),
        example=["freshclam"],
    )
    scan: bool = monitor_field("Whether clamd scans the test file.", default=True)
    max_signature_age: Duration = monitor_field(
        "Maximum age of ClamAV's official signatures. Older ones give the result `lagging`. 0s "
        "allows any age.",
        default=3 * 86400.0,
    )

    @model_validator(mode="after")
    def _something_to_check(self) -> Self:
        if self.product == "officescan" and not self.processes:
            raise ValueError("product officescan requires the names of its processes")
        return self

    async def sample(self, site: Site) -> Sample:
        probes: list[tuple[str, dict[str, Any]]] = []
        place = {
            "address": self.address,
            "port": self.port,
            "socket": None if self.port else self.socket,
        }
        if self.product == "clamav":
            probes.append(
                ("clamav", {**place, "scan": self.scan, "max_age": self.max_signature_age})
            )
        elif self.port:
            probes.append(("tcp", place))
        probes += [("process-name", {"name": name, "minimum": 1}) for name in self.processes]
        return max(await asyncio.gather(*(self.probe(site, *one) for one in probes)), key=severity)
