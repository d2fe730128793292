"""Checks that a process runs on this server."""

import re
from typing import Annotated, ClassVar, Literal, Self

from pydantic import AfterValidator, Field, model_validator

from reconciler.plugin import MonitorType, Site, type_field
from reconciler.ports.host import RunnerState
from reconciler.ports.probes import ProbeUnavailable, Sample
from specs.declaration import monitor_field
from specs.resource import ResourceSpec
from specs.scalars import Name


def _pattern(text: str) -> str:
    try:
        re.compile(text)
    except re.error as error:
        raise ValueError(f"{text[:80]!r} is not a regular expression: {error}") from None
    return text


class Process(MonitorType):
    """Checks that the main process of a resource runs, or that enough processes match a pattern.

    A resource has a main process if its program or start script keeps running (`mode: resident`).
    If the program goes into the background, find it with `pattern`.

    The pattern is a regular expression, searched in each command line (its words joined by spaces).
    Processes of other groups and of the system match too.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: web-workers}
    spec:
      type: process
      target: resource/web-server
      pattern: "^nginx: worker"
      minimum: 2
      interval: 10s
      timeout: 5s
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("appliw", "psw")

    type: Literal["process"] = type_field("process", aliases, impact="monitor")
    resource: Name | None = monitor_field(
        "Resource whose main process is checked. Set exactly one of `resource` and `pattern`.",
        default=None,
        example="web-server",
    )
    pattern: (
        Annotated[str, Field(min_length=1, max_length=500), AfterValidator(_pattern)] | None
    ) = monitor_field(
        "Regular expression that command lines are searched for.",
        default=None,
        example="^nginx: worker",
    )
    minimum: Annotated[int, Field(ge=1, le=100000)] = monitor_field(
        "Minimum number of processes that must match the pattern.", default=1, example=2
    )

    @model_validator(mode="after")
    def _one_thing(self) -> Self:
        if (self.resource is None) == (self.pattern is None):
            raise ValueError("give either resource or pattern")
        return self

    def resources(self) -> tuple[tuple[str, str], ...]:
        return (("resource", self.resource),) if self.resource else ()

    def blind_to(self, resource: ResourceSpec) -> str:
        return "" if resource.has_main_process else "main process"

    async def sample(self, site: Site) -> Sample:
        if self.resource is None:
            settings = {"pattern": self.pattern, "minimum": self.minimum}
            return await site.probes.run("process", settings, self.timeout)
        found = site.resources.get(self.resource)
        if found is not None and (lacking := self.blind_to(found.spec)):
            raise ProbeUnavailable(f"resource {self.resource} has no {lacking}: give a pattern")
        in_unit = found is not None and found.spec.runs_in_unit
        runners = site.host.unit_runners if in_unit else site.host.runners
        view = await runners.observe(self.resource)
        if view.state is RunnerState.RUNNING:
            return Sample(True, f"process {view.pid} runs")
        output = runners.log_tail(self.resource)
        return Sample(False, f"the supervisor process is {view.state.value}", output)
