"""Defines each action once for the command line, the API and the console.

`VERBS` says which targets and options a verb takes, what it would do, and how it is performed. A
front end builds an `Action`, authorises it, calls `check` and `perform`, and presents the result.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Literal, Self

from pydantic import Field, ValidationError, field_validator, model_validator

from clusterctl.actions import fencing, operations
from clusterctl.actions.action_plan import ActionPlan, Effect
from clusterctl.actions.maintenance import pauses
from clusterctl.actions.maintenance.records import LONGEST_REASON, LONGEST_S, require_new_agents
from clusterctl.client.connection import Connection
from clusterctl.client.failure import UsageError
from clusterctl.client.objects import Ref, parse_ref
from clusterctl.views.cluster_state import ClusterState
from reconciler.decide.keys import Keys
from reconciler.decide.records import OperationKind
from reconciler.decide.records.maintenance import CLUSTER, Pause, pause_name
from specs.document import Model
from specs.scalars import Name

if TYPE_CHECKING:
    from specs.loading.load import TypeCatalogue

PAUSE_S = 3600.0
PAUSE_TIMEOUT_S = 10.0


@dataclass(frozen=True, slots=True)
class Call:
    """An action, and the cluster to which it applies."""

    action: "Action"
    connection: Connection
    types: Callable[[], "TypeCatalogue"]
    cluster: ClusterState


@dataclass(frozen=True, slots=True)
class Verb:
    """One kind of action. It has either a `kind` or a `run`."""

    targets: tuple[str, ...]
    """The kinds of object that it applies to, in lower case."""
    options: tuple[str, ...] = ()
    """The optional fields of `Action` that it accepts, by their names in JSON."""
    kind: OperationKind | None = None
    """The operation that is stored for the coordinator to carry out."""
    fields: Callable[[Call], dict[str, Any]] = lambda _: {}
    """More fields of that operation. They become part of the plan that a user agrees to."""
    run: Callable[[Call], Awaitable[None]] | None = None
    """Performs an action that needs no coordinator."""
    writes: Callable[[Keys], str] | None = lambda keys: keys.operations
    """The prefix of the key that it writes; None if it acts outside the store."""
    guard: Callable[[Call], None] = lambda _: None
    """Raises `Failure` if the action must be refused now."""
    plan: Callable[[Call], Awaitable[ActionPlan]] | None = None
    """Describes the effects. By default, the operation is simulated."""
    needs_password: bool = False
    needs_admin: bool = False


async def _plan_cancel(_call: Call) -> ActionPlan:
    return ActionPlan(notes=("the operation ends, unless something was done for it",))


def _guard_drain(call: Call) -> None:
    if call.action.seconds or call.action.move_back:
        require_new_agents(call.cluster.records, "--for and --move-back")


async def _plan_pause(call: Call) -> ActionPlan:
    cluster, target = call.cluster, call.action.target
    require_new_agents(cluster.records, "a pause")
    notes = ["what runs goes on, but nothing is recovered until the pause ends"]
    notes += [busy] if (busy := pauses.under_way(cluster, target)) else []
    return ActionPlan(notes=(*notes, *pauses.store_loss_warnings(cluster, target)))


async def _pause(call: Call) -> None:
    action = call.action
    for_s = action.seconds or PAUSE_S
    asked = Pause(target=action.target, for_s=for_s, who=operations.who(), why=action.why)
    await pauses.store_pause(call.connection, asked, 0.0 if action.force else PAUSE_TIMEOUT_S)


async def _plan_resume(call: Call) -> ActionPlan:
    target = call.action.target
    found, effects, _ = await pauses.plan_resume(call.connection, call.types(), target)
    return ActionPlan(notes=tuple(effects) if found else (f"{target} is not paused",))


async def _resume(call: Call) -> None:
    if (found := call.cluster.records.pauses.get(pause_name(call.action.target))) is not None:
        await pauses.end_pause(call.connection, found)


async def _plan_fence_on(call: Call) -> ActionPlan:
    return ActionPlan(notes=(f"{call.action.name} is switched on through its fence device",))


async def _fence_on(call: Call) -> None:
    await fencing.switch_on(call.types(), call.connection.clock, call.cluster, call.action.name)


def _confirmed_boot(call: Call) -> dict[str, Any]:
    return {"boot_id": fencing.boot_to_confirm(call.action.name, call.cluster.records)}


async def _plan_fence_confirm(call: Call) -> ActionPlan:
    name, records = call.action.name, call.cluster.records
    fencing.boot_to_confirm(name, records)
    held = sorted(group for group, one in records.groups.items() if one.owner == name)
    risk = f"its groups start elsewhere; if {name} still runs, data may be lost"
    effects = tuple(Effect(group=group, stops_on=name) for group in held)
    return ActionPlan(effects=effects, notes=(risk,))


VERBS: Mapping[str, Verb] = {
    "move": Verb(("group",), ("to", "force", "preempt"), OperationKind.MOVE),
    "start": Verb(("group", "resource"), ("to", "preempt"), OperationKind.START),
    "stop": Verb(("group", "resource"), ("preempt",), OperationKind.STOP),
    "clear": Verb(("group", "server"), kind=OperationKind.CLEAR),
    "cancel": Verb(("operation",), kind=OperationKind.CANCEL, plan=_plan_cancel),
    "drain": Verb(("server",), ("seconds", "moveBack"), OperationKind.DRAIN, guard=_guard_drain),
    "undrain": Verb(("server",), ("moveBack",), OperationKind.UNDRAIN, guard=_guard_drain),
    "pause": Verb(
        pauses.TARGETS,
        ("seconds", "force"),
        run=_pause,
        writes=lambda keys: keys.pause(""),
        plan=_plan_pause,
    ),
    "resume": Verb(
        pauses.TARGETS, run=_resume, writes=lambda keys: keys.pause(""), plan=_plan_resume
    ),
    "fence": Verb(("server",), kind=OperationKind.FENCE, needs_password=True),
    "fence-on": Verb(
        ("server",),
        run=_fence_on,
        writes=None,
        guard=lambda call: fencing.refuse_while_fencing(call.cluster, call.action.name),
        plan=_plan_fence_on,
    ),
    "fence-confirm": Verb(
        ("server",),
        kind=OperationKind.CONFIRM_FENCE,
        fields=_confirmed_boot,
        plan=_plan_fence_confirm,
        needs_password=True,
        needs_admin=True,  # a false confirmation makes two owners
    ),
}

if TYPE_CHECKING:
    VerbName = str
else:
    VerbName = Literal[tuple(VERBS)]


class Action(Model):
    """What the command of that name does. For a pause, `force` is `--now`."""

    verb: VerbName
    target: str = Field(max_length=200, examples=["group/web", "server/n1", "cluster"])
    to: Name | None = None
    why: str = Field(default="", max_length=LONGEST_REASON)
    seconds: float | None = Field(default=None, ge=1, le=LONGEST_S)
    force: bool = False
    preempt: bool = False
    move_back: bool = False

    @property
    def name(self) -> str:
        return self.target.partition("/")[2]

    @property
    def options(self) -> dict[str, Any]:
        names = set(Action.model_fields) - {"verb", "target", "why"}
        return self.model_dump(include=names, exclude_defaults=True, by_alias=True)

    @field_validator("to", mode="before")
    @classmethod
    def _without_kind(cls, value: object) -> object:
        return value.removeprefix("server/") if isinstance(value, str) else value

    @model_validator(mode="after")
    def _fits_verb(self) -> Self:
        verb = VERBS[self.verb]
        forms = [kind if kind == CLUSTER else f"{kind}/NAME" for kind in verb.targets]
        form = f"{self.target.partition('/')[0]}/NAME" if self.name else self.target
        if form not in forms:
            raise ValueError(f"the target of {self.verb} is one of: {', '.join(forms)}")
        for option in self.options:
            if option not in verb.options or (option, form) == ("to", "resource/NAME"):
                raise ValueError(f"{self.verb} {form} has no option {option}")
        return self


def action_of(verb: str, ref: Ref | None, **options: Any) -> Action:
    """Return the action on an object (None: the cluster). Raises `UsageError`."""
    try:
        return Action(verb=verb, target=ref.short if ref else CLUSTER, **options)
    except ValidationError as error:
        first = error.errors()[0]
        text = first["msg"].removeprefix("Value error, ")
        raise UsageError(": ".join((*map(str, first["loc"]), text))) from None


def named_objects(action: Action, cluster: ClusterState) -> list[Ref]:
    """Return the objects that must exist. A pause can be ended after its group was deleted."""
    is_paused = action.verb == "resume" and pause_name(action.target) in cluster.records.pauses
    refs = [] if action.target == CLUSTER or is_paused else [parse_ref(action.target)]
    return [*refs, Ref("Server", action.to)] if action.to else refs


def check(call: Call) -> None:
    """Raise `Failure` if the action must be refused in the present state of the cluster."""
    VERBS[call.action.verb].guard(call)


def operation_fields(call: Call) -> dict[str, Any]:
    """Return the fields of the action's `Operation`."""
    action, verb = call.action, VERBS[call.action.verb]
    fields = action.model_dump(include={"target", "to", "why", "preempt", "move_back"})
    fields |= {"kind": verb.kind, "for_s": action.seconds, "even_unready": action.force}
    return fields | verb.fields(call)


async def perform(call: Call) -> str:
    """Perform a checked action. Return the id of the operation to follow, or "" if it is done."""
    if (run := VERBS[call.action.verb].run) is not None:
        await run(call)
        return ""
    return await operations.request(call.connection, **operation_fields(call))
