"""Checks that enough processes of one name run."""

from dataclasses import replace
from functools import partial
from typing import Annotated, Literal, Self

from pydantic import AfterValidator, model_validator

from reconciler.monitors._results import Line, ResultMonitor
from reconciler.plugin import Site, type_field
from reconciler.ports.probes import ProbeUnavailable, Sample
from reconciler.probe.result import Result
from specs.declaration import monitor_field


def _name(text: str) -> str:
    if text.startswith("/"):
        raise ValueError(f"write the name without its directory: {text.rpartition('/')[2][:60]!r}")
    return text


class ProcessName(ResultMonitor):
    """Counts the processes with exactly this name, as `ps -e` shows it.

    Zombies and processes that a signal has stopped do not count. The monitor probes at once when a
    required process exits. To search whole command lines, use the type `process`.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: web-workers}
    spec:
      type: process-name
      target: resource/web-server
      name: nginx
      user: www-data
      minimum: 2
    ```
    """

    type: Literal["process-name"] = type_field("process-name", impact="monitor")
    name: Annotated[Line, AfterValidator(_name)] = monitor_field(
        "Name of the program, without its directory.", example="nginx"
    )
    user: Line | None = monitor_field(
        "Count only the processes of this user, by name or number.",
        default=None,
        example="www-data",
    )
    minimum: int = monitor_field(
        "Minimum number of processes. Fewer give the result `down`.", default=1, ge=1, le=100000
    )
    maximum: int | None = monitor_field(
        "Maximum number of processes. More give the result `degraded`.",
        default=None,
        ge=1,
        example=50,
    )

    @model_validator(mode="after")
    def _a_range(self) -> Self:
        if self.maximum is not None and self.maximum < self.minimum:
            raise ValueError("maximum is less than minimum")
        return self

    async def sample(self, site: Site) -> Sample:
        settings = {
            "name": self.name,
            "user": self.user,
            "minimum": self.minimum,
            "maximum": self.maximum,
        }
        sample = await self.probe(site, "process-name", settings)
        if sample.result != Result.OK:
            return sample
        # The minimum is met as long as these processes live, so only they need to be watched.
        pids = [int(pid) for pid in sample.output.split()[: self.minimum]]
        return replace(sample, changed=partial(self._until_exit, site, pids))

    async def _until_exit(self, site: Site, pids: list[int]) -> None:
        ended = await site.probes.run("process-exit", {"pids": pids}, self.interval + 1)
        if not ended.healthy:
            raise ProbeUnavailable(ended.reason)
