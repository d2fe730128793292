"""Authorises actions (`clusterctl.actions.verbs`) and submits them.

An action is submitted at most once, and only as it was planned.
"""

import asyncio
from dataclasses import replace
from functools import partial

from clusterctl.access.roles import ANY_GROUP, NotFound, Role
from clusterctl.access.vault import digest
from clusterctl.access.visibility import group_of, subject_of, visible_state
from clusterctl.actions.action_plan import ActionPlan
from clusterctl.actions.dry_run import forecast
from clusterctl.actions.maintenance.records import (
    AGENTS,
)
from clusterctl.actions.verbs import (
    VERBS,
    Action,
    Call,
    check,
    named_objects,
    operation_fields,
    perform,
)
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import KINDS, Ref, no_such
from clusterctl.forecast.scenario import Subject, history_of
from clusterctl.views.cluster_state import ClusterState, parse_kinds, read_run
from clusterctl.web.api.once import Attempt, once
from clusterctl.web.api.visit import Visit
from reconciler.decide.effective_specs import specs_of
from reconciler.decide.records import Operation, Requester
from specs.document import Model


class Submitted(Model):
    """The response to a submitted action. `operation` is null if there is none to wait for."""

    operation: str | None
    repeated: bool


def _right(action: Action, cluster: ClusterState) -> tuple[Role, str | None]:
    if VERBS[action.verb].needs_admin:
        return Role.ADMIN, None
    return Role.OPERATOR, group_of(cluster.specs, subject_of(cluster.records, action.target))


def may_act(visit: Visit, action: Action, cluster: ClusterState) -> bool:
    return visit.may(*_right(action, cluster))


async def plan_action(visit: Visit, action: Action) -> ActionPlan:
    """Return the action's expected effects. Raises `Forbidden` if the caller lacks permission."""
    plan = await _plan(visit, await _authorised(visit, action))
    asks = VERBS[action.verb].needs_password and await visit.needs_password()
    return plan.model_copy(update={"needs_password": asks})


async def submit(visit: Visit, action: Action, *, key: str = "", agreed: str = "") -> Submitted:
    """Submit the action once per idempotency key.

    `agreed` is the digest of the plan that the user saw. The result has the id of the operation.
    """
    visit.require(Role.OPERATOR, ANY_GROUP)

    async def work(attempt: Attempt) -> str:
        call = await _authorised(visit, action)
        if VERBS[action.verb].needs_password:
            await visit.require_password()
        needs_plan = agreed or visit.caller.groups
        exact = await _as_planned(visit, call, agreed) if needs_plan else action
        options = (f"{name}={value}" for name, value in exact.options.items())
        attempt.entry = (action.verb, action.target, " ".join((*options, action.why)))
        return await _perform(visit, replace(call, action=exact), attempt)

    asked = action.model_dump_json(include=set(Action.model_fields))
    result, repeated = await once(visit, key, asked, action.target, work)
    return Submitted(operation=result or None, repeated=repeated)


def require_object(cluster: ClusterState, ref: Ref) -> None:
    if not cluster.exists(ref):
        failure = no_such(ref, cluster.refs(ref.kind))
        raise NotFound(failure.message, failure.next_command)


async def _authorised(visit: Visit, action: Action) -> Call:
    """Check that the caller may perform the action, and return it with the cluster state.

    The state is unfiltered, and is read with a quorum.
    """
    visit.require(Role.OPERATOR, ANY_GROUP)
    connection, groups = visit.connection, visit.caller.groups
    records, head = await read_run(connection), await connection.repository.head()
    cluster = replace((await visit.site.live.view()).cluster, records=records)
    if head is not None and head.revision != cluster.revision:
        stored = await connection.repository.read()
        specs = await asyncio.to_thread(parse_kinds, stored, KINDS, visit.types)
        cluster = replace(cluster, stored=stored, specs=specs)
    seen = visible_state(cluster, groups) if groups else cluster
    for ref in named_objects(action, seen):
        require_object(seen, ref)
    visit.require(*_right(action, cluster))
    call = Call(action, connection, lambda: visit.types, cluster)
    VERBS[action.verb].supported(call)
    return call


async def _plan(visit: Visit, call: Call) -> ActionPlan:
    action, cluster = call.action, call.cluster
    try:
        check(call)
        plan = await (VERBS[action.verb].plan or partial(_simulated, visit))(call)
    except Failure as error:
        if error.code is not ExitCode.REFUSED:
            raise
        plan = ActionPlan(refusal=error.message.removeprefix("refused: "), next=error.next_command)
    for effect in plan.effects:  # a group takes along those that must be with it
        owned = cluster.records.groups.get(effect.group)
        visit.require(Role.OPERATOR, (owned and owned.follows) or effect.group)
    notes, mark = (*_under_way(action, cluster), *plan.notes), _digest(call, plan)
    return plan.model_copy(update={"notes": notes, "digest": mark})


def _digest(call: Call, plan: ActionPlan) -> str:
    """Return the digest of a plan, excluding durations and reasons, which keep changing."""
    action, cluster = call.action, call.cluster
    parts: list[object] = [bool(plan.refusal), plan.is_known, _under_way(action, cluster)]
    parts += [(one.group, one.stops_on, one.starts_on) for one in plan.effects]
    binds_notes = VERBS[action.verb].binds_notes
    if binds_notes or action.verb == "resume" or action.target.startswith("resource/"):
        parts += [note.partition(":")[0] for note in plan.notes]
    if not plan.refusal:  # such as the boot that was seen to be off
        parts += VERBS[action.verb].fields(call).values()
    return digest(action.verb, action.target, repr(parts))[:32]


async def _as_planned(visit: Visit, call: Call, agreed: str) -> Action:
    """Return the action with the destination server that its plan chose.

    Raises an error if the plan is not acceptable.
    """
    action, cluster, plan = call.action, call.cluster, await _plan(visit, call)
    if agreed not in ("", plan.digest):
        why = next(iter(_under_way(action, cluster)), "the cluster has changed")
        raise Failure(f"the plan is stale: {why}; nothing was done", ExitCode.CONFLICT)
    # Without known effects, there is no guarantee that other users' groups are unaffected.
    if visit.caller.groups and plan.refusal:
        raise Failure(f"refused: {plan.refusal}", ExitCode.REFUSED, plan.next)
    if not plan.is_known:
        visit.require(Role.OPERATOR)
    to = next((one.starts_on for one in plan.effects if one.group == action.name), None)
    return action.model_copy(update={"to": action.to or to}) if action.verb == "move" else action


def _under_way(action: Action, cluster: ClusterState) -> list[str]:
    waiting = cluster.records.pending_operations(action.target)
    return [f"{one.who} has already requested: {one.kind} {one.target}" for one in waiting]


async def _simulated(visit: Visit, call: Call) -> ActionPlan:
    cluster, records = call.cluster, call.cluster.records
    specs = specs_of(cluster.specs, cluster.revision) if cluster.specs else None
    if specs is None or not records.sessions:
        return ActionPlan(refusal="no agent is running", next=AGENTS)
    view = await visit.site.live.view()
    members = {member.server: member.reachable for member in view.members}
    subject = Subject(specs, members, cluster.wall, records, history_of(view.events, records))
    fields = operation_fields(call)
    operation = Operation(id="0", who=visit.caller.name, requester=Requester.PERSON, **fields)
    async with visit.site.forecasting:
        return await asyncio.to_thread(forecast, subject, operation)


async def _perform(visit: Visit, call: Call, attempt: Attempt) -> str:
    action, verb = call.action, VERBS[call.action.verb]
    check(call)  # a refusal leaves the idempotency key unused
    if verb.writes is None:
        await attempt.begin()
        # A device may execute the command without responding.
        await visit.audit(f"{action.verb}-attempt", action.target)
        now = replace(call.cluster, records=await read_run(call.connection))
        return await perform(replace(call, cluster=now))
    prefix = verb.writes(call.connection.keys)
    recorded = attempt.connection(
        prefix, lambda put: put.key.removeprefix(prefix) if verb.kind else ""
    )
    return await perform(replace(call, connection=recorded))
