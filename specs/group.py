"""Defines the kind Group: resources that run together on one server, and their placement."""

from collections.abc import Iterator
from typing import Annotated, ClassVar, Literal, Self, TypeVar

from pydantic import AfterValidator, Field, model_validator

from specs.declaration import group_field, live_field
from specs.document import Document, Model
from specs.placement import PlacementRule
from specs.scalars import Duration, Name
from specs.server_group import NameList, listed_once

ProofName = Literal["released", "fenced", "expired", "confirmed", "none"]
_ASK_FOR_S = 300.0
_WHEN_STOPPED = (
    "What happens when the other group stops, moves or fails. keep: this group keeps running; "
    "stop: it stops too, and starts only while the other group is online."
)


class FailoverSpec(Model):
    """When and where the group moves automatically."""

    mode: Literal["auto", "dynamic", "manual", "ask"] = live_field(
        "auto: fail over automatically, in the order of the list; dynamic: fail over to the "
        "server with the healthiest monitors and the fewest groups; manual: wait for an operator; "
        "ask: wait for an operator's answer, but no longer than `askFor`.",
        default="auto",
    )
    ask_for: Annotated[Duration, Field(ge=1, le=604800)] = live_field(
        "With `mode: ask`, how long a failover waits for an operator's answer.", default=_ASK_FOR_S
    )
    then: Literal["auto", "manual"] = live_field(
        "With `mode: ask`, what happens if no operator answers. auto: the group fails over; "
        "manual: it stays stopped until an operator starts it.",
        default="auto",
    )
    choice: Literal["stable", "priority"] = live_field(
        "How the failover target is chosen. stable: avoid servers where this group failed "
        "recently or one of its monitors is faulty; priority: always the first healthy server of "
        "the list.",
        default="stable",
    )
    across_server_groups: Literal["any", "prefer-same", "forbid"] = live_field(
        "Whether the group may fail over to a server outside its owner's server group.",
        default="prefer-same",
    )
    max_failures: int = live_field(
        "Number of failures of the group within `window` after which the group counts as failed; "
        "`retry` determines what happens next.",
        default=3,
        ge=1,
        le=100,
    )
    retry: Literal["auto", "manual"] = live_field(
        "What happens after `maxFailures`, or when the group has failed on each of its servers. "
        "auto: retry with a backoff that grows from one second to five minutes; manual: wait for "
        "an operator.",
        default="auto",
    )
    window: Annotated[Duration, Field(ge=1)] = live_field(
        "Time after which a failure no longer counts towards `maxFailures`.", default=3600.0
    )

    @model_validator(mode="after")
    def _requires_ask_mode(self) -> Self:
        if self.mode != "ask" and (self.ask_for, self.then) != (_ASK_FOR_S, "auto"):
            raise ValueError(
                "the fields `askFor` and `then` only work with `mode: ask`: set that mode, or "
                "remove the fields"
            )
        return self

    @property
    def needs_person(self) -> bool:
        """Return whether the group fails over only with an operator's approval."""
        return "manual" in (self.mode, self.then)


class RestartsSpec(Model):
    """Limits local restarts of a resource that has crashed."""

    max: int = live_field(
        "Maximum number of restarts on the same server within `window` before the group "
        "fails over.",
        default=3,
        ge=0,
        le=100,
    )
    window: Annotated[Duration, Field(ge=1)] = live_field(
        "Time after which a restart no longer counts towards the limit.", default=3600.0
    )


class OtherGroup(Model):
    """The name of another group."""

    group: Name = live_field("Name of the other group.", example="db")


class PlaceSpec(OtherGroup):
    """A colocation or anti-affinity constraint with another group."""

    rule: Literal["require", "prefer"] = live_field(
        "require: this group starts only on a server that satisfies the constraint, and moves to "
        "one when it can; prefer: such servers are preferred, but others are allowed.",
        default="require",
    )


class WithSpec(PlaceSpec):
    """A colocation constraint with another group."""

    when_stopped: Literal["keep", "stop"] = live_field(_WHEN_STOPPED, default="keep")


class AfterSpec(OtherGroup):
    """Another group that must be online before this one starts."""

    timeout: Annotated[Duration, Field(ge=1)] = live_field(
        "How long this group waits for the other group.", default=1800.0, example="5m"
    )
    then: Literal["start", "wait"] = live_field(
        "What happens after `timeout`. start: this group starts without the other one; wait: it "
        "is shown as blocked and keeps waiting.",
        default="start",
    )
    when_stopped: Literal["keep", "stop"] = live_field(_WHEN_STOPPED, default="keep")


class StopAfterSpec(OtherGroup):
    """Another group that must have stopped before this one stops."""

    timeout: Annotated[Duration, Field(ge=1)] = live_field(
        "How long this group waits for the other group.", default=1800.0, example="5m"
    )
    then: Literal["stop", "keep"] = live_field(
        "What happens after `timeout`. stop: this group stops although the other one runs; keep: "
        "it keeps running, and the request to stop it fails.",
        default="stop",
    )


R = TypeVar("R", bound=OtherGroup)


def _named_once(entries: tuple[R, ...]) -> tuple[R, ...]:
    listed_once(tuple(entry.group for entry in entries))
    return entries


class GroupSpec(Model):
    """Where the group may run and what happens when it fails."""

    servers: NameList | None = group_field(
        "Servers that may run the group, the preferred ones first. Set either `servers` or "
        "`serverGroups`. If neither is set, all servers may run the group, in order of name.",
        default=None,
        min_length=1,
        example=["n1", "n2"],
        default_text="all servers, by name",
    )
    server_groups: NameList | None = group_field(
        "Server groups that may run the group, the preferred ones first.",
        default=None,
        min_length=1,
        example=["left", "right"],
    )
    startup: Literal["auto", "manual"] = live_field(
        "auto: the group starts with the cluster; manual: it starts only with `start group/NAME`.",
        default="auto",
    )
    failover: FailoverSpec = live_field(
        "When and where the group moves automatically.", default_factory=FailoverSpec
    )
    exclusion: Literal["none", "prefer", "require"] = live_field(
        "Keeps exclusive groups on different servers. prefer: choose a server without another "
        "exclusive group (prefer or require), if there is one; require: never share a server with "
        "another group that requires it.",
        default="none",
        example="prefer",
    )
    with_groups: Annotated[tuple[WithSpec, ...], AfterValidator(_named_once)] = live_field(
        "Colocation: this group runs on the same server as these groups while they run. It "
        "follows them when they move; they never move because of it.",
        default=(),
        key="with",
        example=[{"group": "db"}],
        default_text="none",
    )
    with_instance: Annotated[tuple[OtherGroup, ...], AfterValidator(_named_once)] = live_field(
        "Groups with resources that run on every server. This group runs only on a server where "
        "their instance is healthy, and moves when it fails.",
        default=(),
        example=[{"group": "proxy"}],
        default_text="none",
    )
    placement: tuple[PlacementRule, ...] = live_field(
        "Rules that select servers by their labels, or by attributes that resource agents set.",
        default=(),
        max_length=32,
        example=[{"label": "zone", "values": ["a"], "rule": "prefer"}],
        default_text="none",
    )
    apart: Annotated[tuple[PlaceSpec, ...], AfterValidator(_named_once)] = live_field(
        "Anti-affinity: groups that do not share a server with this one. The constraint applies "
        "to both groups, even if only one declares it. If there are too few servers, the group "
        "that is already running stays.",
        default=(),
        example=[{"group": "backup"}],
        default_text="none",
    )
    after: Annotated[tuple[AfterSpec, ...], AfterValidator(_named_once)] = live_field(
        "Groups that must be online, on any server, before this one starts. By default, this "
        "group keeps running if they stop later.",
        default=(),
        example=[{"group": "db"}],
        default_text="none",
    )
    stop_after: Annotated[tuple[StopAfterSpec, ...], AfterValidator(_named_once)] = live_field(
        "Groups that must have stopped before an operator's `stop` stops this one. During a "
        "move or drain, this group waits only for the listed groups that leave the same server.",
        default=(),
        example=[{"group": "web"}],
        default_text="none",
    )
    failback: Literal["manual", "auto"] = live_field(
        "auto: fail back to the first server, or to the first server group, when it can run the "
        "group again.",
        default="manual",
    )
    on_store_loss: Literal["keep", "stop"] = live_field(
        "What happens when the store is lost. keep: the group keeps running while its server "
        "receives heartbeats from a majority of the servers; stop: the group stops before "
        "`deadMan` has passed, even if heartbeats still arrive, so a failed network switch can "
        "cause a restart. If the group accepts the proof `expired`, the watchdog resets a server "
        "that has not stopped it by then, whatever its stop timeouts are.",
        default="keep",
    )
    when_alone: Literal["freeze", "run"] = live_field(
        "What happens when the server loses heartbeat contact with the majority, and the store "
        "does not promptly confirm that the group still belongs to it. freeze: programs are "
        "frozen and addresses removed until the store confirms it; run: they continue until "
        "`deadMan` has passed, even beside a new owner if a fence device gave a false report.",
        default="freeze",
    )
    proofs: Annotated[tuple[ProofName, ...], AfterValidator(listed_once)] = live_field(
        "Kinds of proof that the old owner has stopped; a takeover needs one of them. `expired` "
        "(time alone) needs a watchdog on the servers. If this field is left out, a group with a "
        "synchronous mirror or a SCSI reservation also accepts `expired` from a hardware "
        "watchdog. `none` gives up this protection: an owner that is silent, has lost its session "
        "and cannot be fenced is replaced without proof, and the group may run twice.",
        default=("released", "fenced", "confirmed"),
        min_length=1,
    )
    final_action: Literal["none", "stop-group", "power-off-server", "reboot-server"] = live_field(
        "What to do after `failover.maxFailures`. power-off-server and reboot-server apply to the "
        "server where the group failed last: its other groups move away first, for at most 20 s. "
        "The action is taken only within the Cluster's `rebootLimit`, and only while the other "
        "servers are a majority.",
        default="none",
    )
    activation_retries: int = live_field(
        "Number of retries of a failed resource start on the same server.", default=0, ge=0, le=10
    )
    deactivation_retries: int = live_field(
        "Number of retries of a failed resource stop. If all of them fail, the server fences "
        "itself.",
        default=0,
        ge=0,
        le=10,
    )
    restarts: RestartsSpec = live_field(
        "Limits local restarts of a resource that has crashed.", default_factory=RestartsSpec
    )

    @model_validator(mode="after")
    def _one_way_to_name_servers(self) -> Self:
        if self.servers is not None and self.server_groups is not None:
            raise ValueError("give either servers or serverGroups, not both")
        return self

    @property
    def stops_with(self) -> tuple[str, ...]:
        """The groups without which this group must not run."""
        entries: tuple[WithSpec | AfterSpec, ...] = (*self.with_groups, *self.after)
        return tuple(dict.fromkeys(e.group for e in entries if e.when_stopped == "stop"))

    def others(self) -> Iterator[tuple[str, int, OtherGroup]]:
        """Yield (field, list index, entry) for each relation of this group to another group."""
        lists: tuple[tuple[str, tuple[OtherGroup, ...]], ...] = (
            ("with", self.with_groups),
            ("withInstance", self.with_instance),
            ("apart", self.apart),
            ("after", self.after),
            ("stopAfter", self.stop_after),
        )
        for key, entries in lists:
            for number, entry in enumerate(entries):
                yield key, number, entry


class Group(Document):
    """Resources that always run together on one server."""

    KIND: ClassVar[str] = "Group"

    kind: Literal["Group"] = live_field("Group.", default="Group")
    spec: GroupSpec = group_field(
        "Where the group may run and what happens when it fails.", default_factory=GroupSpec
    )
