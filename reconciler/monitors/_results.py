"""Base class of monitors whose probes return result codes, each with a configurable reaction."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, ConfigDict, Field

from reconciler.plugin import MonitorType, Site
from reconciler.ports.probes import Sample
from reconciler.probe.result import Result
from specs.declaration import monitor_field
from specs.errors import suggestion
from specs.scalars import Duration, is_plain_line

Reaction = Literal["recover", "failover", "wait", "warn", "ignore"]

REACTIONS: Mapping[str, Reaction] = {
    Result.DOWN: "recover",
    Result.TIMEOUT: "recover",
    Result.BAD_ANSWER: "recover",
    Result.UNEXPECTED: "recover",
    Result.ERROR: "recover",
    Result.STARTING: "wait",
    Result.STOPPING: "wait",
    # A restart would fix none of these results, and would interrupt a service that still works.
    Result.READ_ONLY: "warn",
    Result.FULL: "warn",
    Result.BUSY: "warn",
    Result.LOCKED: "warn",
    Result.LAGGING: "warn",
    Result.DEGRADED: "warn",
    Result.DENIED: "warn",
    Result.TLS: "warn",
    Result.EXPIRING: "warn",
}


def _result(text: str) -> str:
    if text not in REACTIONS:
        hint = suggestion(text, list(map(str, REACTIONS)))
        raise ValueError(
            f"{text[:40]!r} is not a probe result for which a reaction can be set{hint}"
        )
    return text


def _line(text: str) -> str:
    if not is_plain_line(text):
        raise ValueError("write one line, without control characters")
    return text


Line = Annotated[str, Field(min_length=1, max_length=1000), AfterValidator(_line)]


def _defaults() -> str:
    return "; ".join(
        f"{reaction}: {', '.join(code for code in REACTIONS if REACTIONS[code] == reaction)}"
        for reaction in dict.fromkeys(REACTIONS.values())
    )


class ResultMonitor(MonitorType):
    """A monitor with a separate reaction for each result code."""

    # Every command loads all types, and a cluster uses few of them.
    model_config = ConfigDict(defer_build=True)

    on_result: dict[Annotated[str, AfterValidator(_result)], Reaction] = monitor_field(
        "Overrides the reaction to a result. recover: the probe counts as failed; failover: the "
        "same, but without local restarts; wait: it counts as failed only after `gracePeriod`; "
        f"warn; ignore. Unless the type says otherwise, the defaults are: {_defaults()}.",
        default_factory=dict,
        example={"timeout": "failover"},
    )
    grace_period: Annotated[Duration, Field(ge=0.1, le=86400)] = monitor_field(
        "How long results with the reaction `wait` may last, such as a database's crash recovery.",
        default=600.0,
    )

    def reactions(self) -> Mapping[str, Reaction]:
        """Return this monitor type's default reaction, such as warn, to each probe result."""
        return REACTIONS

    async def probe(self, site: Site, name: str, settings: Mapping[str, Any]) -> Sample:
        """Run one probe, and apply the reaction that is configured for its result code."""
        return self.react(await site.probes.run(name, settings, self.timeout))

    def react(self, sample: Sample) -> Sample:
        reaction = self.on_result.get(sample.result) or self.reactions().get(sample.result)
        if reaction is None:
            return sample
        return replace(
            sample,
            healthy=reaction in ("warn", "ignore"),
            warning=reaction == "warn",
            grace_s=self.grace_period if reaction == "wait" else 0.0,
            start_grace_s=self.grace_period if sample.may_be_starting else 0.0,
            skip_restarts=reaction == "failover",
        )


def severity(sample: Sample) -> int:
    """Return a sample's rank, for finding the best or worst result.

    From lowest to highest, the ranks are healthy, warning, unknown, waiting and failed.
    """
    if sample.healthy is None:
        return 2
    if sample.healthy:
        return int(sample.warning)
    return 3 if sample.grace_s else 4


def misconfigured(reason: str) -> Sample:
    """Return the sample for a probe that cannot run until an operator fixes its setup."""
    return Sample(None, reason, result=Result.MISCONFIGURED.value)
