"""Looks for signs that this server will soon fail."""

from typing import Annotated, ClassVar, Literal, Self

from pydantic import Field, model_validator

from reconciler.plugin import MonitorType, Site, type_field
from reconciler.ports.probes import Sample
from specs.declaration import monitor_field
from specs.document import Model
from specs.program import Directory
from specs.scalars import ByteSize, Duration

Reaction = Literal["move", "warn", "ignore"]


class Checks(Model):
    """The reaction to each finding: evacuate the groups, warn, or ignore it."""

    disk_errors: Reaction = monitor_field(
        "The kernel reported errors of `fileSystems`, or of the disks below them.", default="move"
    )
    read_only: Reaction = monitor_field("One of `fileSystems` is read-only.", default="move")
    free_space: Reaction = monitor_field(
        "One of `fileSystems` has less than `minFree`, or no inodes left.", default="move"
    )
    ecc: Reaction = monitor_field(
        "Memory had an uncorrected error, or more than `maxCorrectedErrors`.", default="move"
    )
    thermal: Reaction = monitor_field(
        "A sensor is within `thermalMargin` of its critical temperature.", default="move"
    )
    memory_pressure: Reaction = monitor_field(
        "Memory pressure exceeds `maxMemoryStall`, and less than 10 % of memory is available.",
        default="move",
    )
    time: Reaction = monitor_field("The clock is not synchronised.", default="warn")
    failed_units: Reaction = monitor_field("One of systemd's `units` has failed.", default="warn")


class ServerHealth(MonitorType):
    """Looks for signs that a server will soon fail, and evacuates its groups gracefully.

    A group leaves only for a healthy server that can run it; otherwise it stays. An unhealthy
    server still takes a group that nobody else can run. After `resetAfter` good probes it counts as
    healthy again. The monitor's output lists the checks for which the server has no sensor.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: health}
    spec:
      type: server-health
      target: server
      timing: always
      checks: {memoryPressure: warn}
    ```
    """

    judges_server: ClassVar[bool] = True
    added_fields: ClassVar[frozenset[str]] = frozenset({"ignore_sensors"})

    type: Literal["server-health"] = type_field("server-health", impact="monitor")
    checks: Checks = monitor_field("The reaction to each kind of problem.", default_factory=Checks)
    file_systems: tuple[Directory, ...] = monitor_field(
        "Directories on the server's own file systems; not on disks that move with a group.",
        default=("/", "/var"),
        min_length=1,
        max_length=32,
    )
    min_free: ByteSize = monitor_field(
        "Minimum free space on each of `fileSystems`.", default=256 * 2**20
    )
    error_window: Annotated[Duration, Field(ge=1)] = monitor_field(
        "How long the server counts as unhealthy after a disk error.", default=3600.0
    )
    max_corrected_errors: int = monitor_field(
        "Maximum number of corrected errors of one memory controller, in the last day or on an "
        "average day.",
        default=100,
        ge=0,
    )
    thermal_margin: int = monitor_field(
        "Minimum distance from a sensor's critical temperature, in degrees Celsius.",
        default=5,
        ge=0,
        le=50,
    )
    ignore_sensors: tuple[str, ...] = monitor_field(
        "Temperature sensors to ignore, by the names shown in findings; * matches any text.",
        default=(),
        example=["nct6779/temp7_input"],
        max_length=100,
    )
    max_memory_stall: int = monitor_field(
        "Maximum percentage of the last minute in which all programs waited for memory.",
        default=20,
        ge=1,
        le=100,
    )
    units: tuple[str, ...] = monitor_field(
        "systemd units whose failure makes the server unhealthy; * matches any text.",
        default=("*",),
        max_length=100,
    )

    @model_validator(mode="after")
    def _about_the_server(self) -> Self:
        if (self.target, self.timing) != ("server", "always"):
            raise ValueError("server-health needs target: server and timing: always")
        return self

    async def sample(self, site: Site) -> Sample:
        own = set(ServerHealth.model_fields) - set(MonitorType.model_fields)
        return await site.probes.run("health", self.model_dump(include=own), self.timeout)
