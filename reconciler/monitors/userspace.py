"""Checks that this server can still run processes of normal priority."""

import time
from collections.abc import Mapping
from typing import Annotated, ClassVar, Literal

from pydantic import Field

from reconciler.monitors._results import REACTIONS, Reaction, ResultMonitor
from reconciler.plugin import Site, type_field
from reconciler.ports.probes import ProbesHung, Sample
from reconciler.probe.result import Result
from specs.declaration import monitor_field
from specs.scalars import ByteSize


class Userspace(ResultMonitor):
    """Checks that a process of normal priority can start and use a thread, memory and a file.

    Heartbeats and the agent have real-time priority, so they continue when a server is too
    overloaded, or too short of memory or processes, to serve clients. This monitor detects that,
    and fails over without restarts. For a stall that stops the agent too, set the Server's
    `watchdog.stall`.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: server-works}
    spec:
      type: userspace
      target: all-groups
      timing: always
      timeout: 60s
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("userw",)

    type: Literal["userspace"] = type_field("userspace", aliases, impact="monitor")
    memory: Annotated[ByteSize, Field(le=2**30)] = monitor_field(
        "Amount of memory that the process allocates and fills.", default=2**20
    )

    def reactions(self) -> Mapping[str, Reaction]:
        return {**REACTIONS, Result.ERROR: "failover", Result.TIMEOUT: "failover"}

    async def sample(self, site: Site) -> Sample:
        left_s, end = self.timeout, time.monotonic() + self.timeout
        while left_s > 0:
            try:
                return self.react(
                    await site.probes.run("userspace", {"memory": self.memory}, left_s)
                )
            except ProbesHung:
                # The probe process has ordinary priority too. A monitor with a shorter timeout may
                # have had it replaced, so retry with the remaining time.
                left_s = end - time.monotonic()
        reason = f"no test process of normal priority responded within {self.timeout:g} s"
        return self.react(Sample(False, reason, result=Result.TIMEOUT.value))
