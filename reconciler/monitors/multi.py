"""Combines the states of several monitors."""

from typing import Annotated, ClassVar, Literal, Self

from pydantic import Field, model_validator

from reconciler.decide.records import MonitorState
from reconciler.plugin import MonitorType, Site, type_field
from reconciler.ports.probes import ProbeUnavailable, Sample
from specs.declaration import monitor_field
from specs.scalars import Name

_FAULTY = (MonitorState.FAULTY, MonitorState.PARKED)
_WORKING = (MonitorState.HEALTHY, MonitorState.SUSPECT)


class Multi(MonitorType):
    """Fails when a given number of other monitors have failed on this server.

    It is evaluated whenever a member changes its state. After each recovery step it waits for the
    members' next probes. Give the members `recovery: {restarts: 0, failovers: 0}`, or they also
    start their own recovery. A member that is unknown, or does not probe here, is neither healthy
    nor faulty.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: web-cut-off}
    spec:
      type: multi
      target: group/web
      monitors: [web-link-a, web-link-b]
      retry: 0
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("mtw",)

    type: Literal["multi"] = type_field("multi", aliases, impact="monitor")
    monitors: Annotated[tuple[Name, ...], Field(min_length=1, max_length=64)] = monitor_field(
        "Names of the member monitors.", example=["web-link-a", "web-link-b"]
    )
    fail_at: int | None = monitor_field(
        "Number of faulty members at which this monitor fails.",
        default=None,
        ge=1,
        example=2,
        default_text="all",
    )
    warn_at: int = monitor_field(
        "Number of faulty members at which this monitor warns.", default=1, ge=1
    )

    @model_validator(mode="after")
    def _reachable(self) -> Self:
        if len(set(self.monitors)) < len(self.monitors):
            raise ValueError("a monitor is listed twice")
        if max(self.fail_at or 0, self.warn_at) > len(self.monitors):
            raise ValueError(
                f"failAt and warnAt can be at most {len(self.monitors)}, the number of monitors"
            )
        return self

    def members(self) -> tuple[str, ...]:
        return self.monitors

    async def sample(self, site: Site) -> Sample:
        here = site.monitors()
        states = {name: here[name].state if name in here else None for name in self.monitors}
        faulty = [name for name, state in states.items() if state in _FAULTY]
        unknown = [name for name, state in states.items() if state not in (*_FAULTY, *_WORKING)]
        limit = self.fail_at or len(states)
        if len(faulty) < limit <= len(faulty) + len(unknown):
            raise ProbeUnavailable(f"this server has no result for {', '.join(unknown)}")
        reason = f"{len(faulty)} of {len(states)} monitors are faulty"
        reason += f": {', '.join(faulty)}" if faulty else ""
        output = "\n".join(f"{name}: {here[name].reason}" for name in faulty)[:2000]
        return Sample(len(faulty) < limit, reason, output, warning=len(faulty) >= self.warn_at)
