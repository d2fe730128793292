"""Plans and submits what the commands move, start, stop, drain, pause, fence and so on do."""

import asyncio
from dataclasses import replace
from typing import Any, Literal, Self

from pydantic import Field, model_validator

from clusterctl.actions import fencing
from clusterctl.actions.action_plan import ActionPlan, Effect, forecast
from clusterctl.actions.maintenance import pauses
from clusterctl.actions.maintenance.records import (
    AGENTS,
    LONGEST_REASON,
    LONGEST_S,
    require_new_agents,
)
from clusterctl.actions.operations import request
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import KINDS, Ref, no_such, parse_ref
from clusterctl.forecast.scenario import Subject, history_of
from clusterctl.views.cluster_state import ClusterState, parse_kinds, read_run
from clusterctl.web.access.roles import ANY_GROUP, NotFound, Role
from clusterctl.web.access.vault import digest
from clusterctl.web.access.visibility import group_of, subject_of, visible_state
from clusterctl.web.api.once import Attempt, once
from clusterctl.web.api.visit import Visit
from reconciler.decide.effective_specs import specs_of
from reconciler.decide.records import Operation, OperationKind, Requester
from reconciler.decide.records.maintenance import CLUSTER, Pause, pause_name
from specs.document import Model
from specs.scalars import Name

Verb = Literal[
    "move", "start", "stop", "clear", "cancel", "drain", "undrain", "pause", "resume",
    "fence", "fence-on", "fence-confirm",
]  # fmt: skip

_VERBS: dict[Verb, tuple[str, str]] = {
    "move": ("group", "to force preempt"),
    "start": ("group resource", "to preempt"),
    "stop": ("group resource", "preempt"),
    "clear": ("group server", ""),
    "cancel": ("operation", ""),
    "drain": ("server", "seconds moveBack"),
    "undrain": ("server", "moveBack"),
    "pause": ("cluster group monitor", "seconds force"),
    "resume": ("cluster group monitor", ""),
    "fence": ("server", ""),
    "fence-on": ("server", ""),
    "fence-confirm": ("server", ""),
}
"""The kinds of targets of each verb, and its options."""

_WITH_PASSWORD = ("fence", "fence-confirm")
PAUSE_S = 3600.0
PAUSE_PATIENCE_S = 10.0


class Action(Model):
    """What the command of that name does. For a pause, `force` is `--now`."""

    verb: Verb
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
        names = {"to", "seconds", "force", "preempt", "move_back"}
        return self.model_dump(include=names, exclude_defaults=True, by_alias=True)

    @model_validator(mode="after")
    def _fits_verb(self) -> Self:
        kinds, options = (words.split() for words in _VERBS[self.verb])
        forms = [kind if kind == CLUSTER else f"{kind}/NAME" for kind in kinds]
        form = f"{self.target.partition('/')[0]}/NAME" if self.name else self.target
        if form not in forms:
            raise ValueError(f"the target of {self.verb} is one of: {', '.join(forms)}")
        for option in self.options:
            if option not in options or (option, form) == ("to", "resource/NAME"):
                raise ValueError(f"{self.verb} {form} has no option {option}")
        return self


class Submitted(Model):
    """The id of the operation to follow; null for pause, resume and fence-on, which are done."""

    operation: str | None
    repeated: bool


def _right(action: Action, cluster: ClusterState) -> tuple[Role, str | None]:
    # A false confirmation makes two owners.
    role = Role.ADMIN if action.verb == "fence-confirm" else Role.OPERATOR
    return role, group_of(cluster.specs, subject_of(cluster.records, action.target))


def may_act(visit: Visit, action: Action, cluster: ClusterState) -> bool:
    return visit.may(*_right(action, cluster))


async def plan_action(visit: Visit, action: Action) -> ActionPlan:
    """Return what the action would do now. Raises `Forbidden` if the caller may not do that."""
    plan = await _plan(visit, action, await _checked_state(visit, action))
    asks = action.verb in _WITH_PASSWORD and await visit.needs_password()
    return plan.model_copy(update={"needs_password": asks})


async def submit(visit: Visit, action: Action, *, key: str = "", agreed: str = "") -> Submitted:
    """Ask for the action, once for this key. `agreed` is the digest of the plan that was shown."""
    visit.require(Role.OPERATOR, ANY_GROUP)

    async def work(attempt: Attempt) -> str:
        cluster = await _checked_state(visit, action)
        if action.verb in _WITH_PASSWORD:
            await visit.require_password()
        needs_plan = agreed or visit.caller.groups
        exact = await _as_planned(visit, action, cluster, agreed) if needs_plan else action
        options = (f"{name}={value}" for name, value in exact.options.items())
        attempt.entry = (action.verb, action.target, " ".join((*options, action.why)))
        return await _do(visit, exact, cluster, attempt)

    asked = action.model_dump_json(include=set(Action.model_fields))
    result, repeated = await once(visit, key, asked, action.target, work)
    return Submitted(operation=result or None, repeated=repeated)


def require_object(cluster: ClusterState, ref: Ref) -> None:
    if not cluster.exists(ref):
        failure = no_such(ref, cluster.refs(ref.kind))
        raise NotFound(failure.message, failure.next_command)


async def _checked_state(visit: Visit, action: Action) -> ClusterState:
    """Return the whole cluster, read with a quorum, if the caller may ask for the action."""
    visit.require(Role.OPERATOR, ANY_GROUP)
    connection, groups = visit.connection, visit.caller.groups
    records, head = await read_run(connection), await connection.repository.head()
    cluster = replace((await visit.site.live.view()).cluster, records=records)
    if head is not None and head.revision != cluster.revision:
        stored = await connection.repository.read()
        specs = await asyncio.to_thread(parse_kinds, stored, KINDS, visit.types)
        cluster = replace(cluster, stored=stored, specs=specs)
    seen = visible_state(cluster, groups) if groups else cluster
    outlived = action.verb == "resume" and pause_name(action.target) in seen.records.pauses
    if action.target != CLUSTER and not outlived:
        require_object(seen, parse_ref(action.target))
    if action.to:
        require_object(seen, Ref("Server", action.to))
    visit.require(*_right(action, cluster))
    if action.seconds or action.move_back:
        require_new_agents(records, action.verb)
    return cluster


async def _plan(visit: Visit, action: Action, cluster: ClusterState) -> ActionPlan:
    try:
        plan = await _effects(visit, action, cluster)
    except Failure as error:
        if error.code is not ExitCode.REFUSED:
            raise
        plan = ActionPlan(refusal=error.message.removeprefix("refused: "), next=error.next_command)
    for effect in plan.effects:  # a group takes along those that must be with it
        owned = cluster.records.groups.get(effect.group)
        visit.require(Role.OPERATOR, (owned and owned.follows) or effect.group)
    notes, mark = (*_under_way(action, cluster), *plan.notes), _digest(action, plan, cluster)
    return plan.model_copy(update={"notes": notes, "digest": mark})


def _digest(action: Action, plan: ActionPlan, cluster: ClusterState) -> str:
    """Return what somebody agrees to, without durations and reasons, which keep changing."""
    parts: list[object] = [bool(plan.refusal), plan.is_known, _under_way(action, cluster)]
    parts += [(one.group, one.stops_on, one.starts_on) for one in plan.effects]
    if action.verb == "resume" or action.target.startswith("resource/"):
        parts += [note.partition(":")[0] for note in plan.notes]
    if action.verb == "fence-confirm" and not plan.refusal:  # the boot that was seen to be off
        parts.append(fencing.boot_to_confirm(action.name, cluster.records))
    return digest(action.verb, action.target, repr(parts))[:32]


async def _as_planned(visit: Visit, action: Action, cluster: ClusterState, agreed: str) -> Action:
    """Return the action, bound to the destination of its plan. Raises if that plan will not do."""
    plan = await _plan(visit, action, cluster)
    if agreed not in ("", plan.digest):
        why = next(iter(_under_way(action, cluster)), "the cluster has changed")
        raise Failure(f"the plan is stale: {why}; nothing was done", ExitCode.CONFLICT)
    # Without effects, nothing says that other people's groups are left alone.
    if visit.caller.groups and plan.refusal:
        raise Failure(f"refused: {plan.refusal}", ExitCode.REFUSED, plan.next)
    if not plan.is_known:
        visit.require(Role.OPERATOR)
    to = next((one.starts_on for one in plan.effects if one.group == action.name), None)
    return action.model_copy(update={"to": action.to or to}) if action.verb == "move" else action


def _under_way(action: Action, cluster: ClusterState) -> list[str]:
    waiting = cluster.records.pending_operations(action.target)
    return [f"{one.who} has already asked for: {one.kind} {one.target}" for one in waiting]


async def _effects(visit: Visit, action: Action, cluster: ClusterState) -> ActionPlan:
    records, name = cluster.records, action.name
    match action.verb:
        case "pause":
            require_new_agents(records, "a pause")
            notes = ["what runs goes on, but nothing is recovered until the pause ends"]
            notes += [busy] if (busy := pauses.under_way(cluster, action.target)) else []
            return ActionPlan(notes=(*notes, *pauses.store_loss_warnings(cluster, action.target)))
        case "resume":
            found, acts, _ = await pauses.plan_resume(visit.connection, visit.types, action.target)
            return ActionPlan(notes=tuple(acts) if found else (f"{action.target} is not paused",))
        case "fence-on":
            return ActionPlan(notes=(f"{name} is switched on through its fence device",))
        case "fence-confirm":
            fencing.boot_to_confirm(name, records)
            held = sorted(group for group, one in records.groups.items() if one.owner == name)
            risk = f"its groups start elsewhere; if {name} still runs, data may be lost"
            effects = tuple(Effect(group=group, stops_on=name) for group in held)
            return ActionPlan(effects=effects, notes=(risk,))
        case "cancel":
            return ActionPlan(notes=("the operation ends, unless something was done for it",))
    specs = specs_of(cluster.specs, cluster.revision) if cluster.specs else None
    if specs is None or not records.sessions:
        return ActionPlan(refusal="no agent is running", next=AGENTS)
    view = await visit.site.live.view()
    members = {member.server: member.reachable for member in view.members}
    subject = Subject(specs, members, cluster.wall, records, history_of(view.events, records))
    fields = _fields(action, cluster)
    operation = Operation(id="0", who=visit.caller.name, requester=Requester.PERSON, **fields)
    async with visit.site.forecasting:
        return await asyncio.to_thread(forecast, subject, operation)


def _fields(action: Action, cluster: ClusterState) -> dict[str, Any]:
    """Return the fields of the action's `Operation`."""
    fields = action.model_dump(include={"target", "to", "why", "preempt", "move_back"})
    if action.verb == "fence-confirm":
        boot = fencing.boot_to_confirm(action.name, cluster.records)
        return {**fields, "kind": OperationKind.CONFIRM_FENCE, "boot_id": boot}
    kind = OperationKind(action.verb)
    return {**fields, "kind": kind, "for_s": action.seconds, "even_unready": action.force}


async def _do(visit: Visit, action: Action, cluster: ClusterState, attempt: Attempt) -> str:
    keys, target = visit.connection.keys, action.target
    for_pauses = attempt.connection(keys.pause(""), lambda _: "")
    if action.verb == "pause":
        for_s = action.seconds or PAUSE_S
        asked = Pause(target=target, for_s=for_s, who=visit.caller.name, why=action.why)
        await pauses.store_pause(for_pauses, asked, 0.0 if action.force else PAUSE_PATIENCE_S)
    elif action.verb == "resume":
        if (found := cluster.records.pauses.get(pause_name(target))) is not None:
            await pauses.end_pause(for_pauses, found)
    elif action.verb == "fence-on":
        fencing.refuse_while_fencing(cluster, action.name)  # this leaves the key unused
        await attempt.begin()
        await visit.audit("fence-on-attempt", target)  # a device may obey and not answer
        now = replace(cluster, records=await read_run(visit.connection))
        await fencing.switch_on(visit.types, visit.connection.clock, now, action.name)
    else:
        prefix = keys.operations
        connection = attempt.connection(prefix, lambda put: put.key.removeprefix(prefix))
        return await request(connection, **_fields(action, cluster))
    return ""
