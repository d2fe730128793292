"""Predicts an operation's effects by simulating it with the agents' own rules. No I/O."""

from clusterctl.actions.action_plan import ActionPlan, Effect
from clusterctl.actions.operations import reason_of
from clusterctl.client.failure import Failure
from clusterctl.forecast.model import Model as ClusterModel
from clusterctl.forecast.scenario import START, Faults, Subject
from reconciler.decide.records import Operation, OperationKind, OperationPhase
from reconciler.loops.start_order import wanted
from specs.instances import is_instance


def forecast(subject: Subject, operation: Operation) -> ActionPlan:
    """Return the operation's plan, excluding changes that would also happen without it."""
    model = ClusterModel(subject)
    ran = model.running()
    try:
        untouched = model.after(Faults(), timed=False)
        model.store.put(model.store.keys.operation(operation.id), operation, model.now)
        after = model.after(Faults())
        anyway = later = untouched.running()
        if not operation.target.startswith("server/"):
            # Retries and failbacks of other groups may have become due while the operation ran.
            later = untouched.after(Faults(), timed=False, until=after.now).running()
    except Failure as error:
        return ActionPlan(notes=(f"the effects are unknown: {error.message}",), is_known=False)
    runs, effects = after.running(), []
    for group in sorted(name for name in subject.specs.groups if not is_instance(name)):
        is_as_before = runs.get(group) in (anyway.get(group), ran.get(group)) or (
            runs.get(group) == later.get(group) and operation.target != f"group/{group}"
        )
        # With `whenStopped`, a group may stop and start again on the same server.
        may_restart = bool(subject.specs.groups[group].spec.stops_with)
        if is_as_before and not (may_restart and _epoch(after, group) > _epoch(untouched, group)):
            continue
        was, will = (next(iter(where.get(group, ())), None) for where in (ran, runs))
        is_known = was and will and (START, group) not in after.unmeasured
        outage = round(after.outages.get(group, 0.0), 2) if is_known else None
        effects.append(Effect(group=group, stops_on=was, starts_on=will, outage_seconds=outage))
    ended: Operation = after.store.area("operations")[operation.id].record
    if ended.phase is OperationPhase.FAILED and not ended.begun:
        refusal, following = reason_of(ended)
        return ActionPlan(refusal=refusal, next=following)
    is_fence = operation.kind is OperationKind.FENCE
    is_plain = ended.phase is OperationPhase.DONE and (effects or is_fence)
    notes = [ended.result] if ended.result and not is_plain else []
    if is_fence:
        notes.append(f"{operation.target} is powered off immediately, and stays off")
    elif operation.target.startswith("resource/"):
        notes += _of_resource(subject, operation)
    elif ended.is_open and not notes:
        notes.append("the operation would have to wait")
    return ActionPlan(effects=tuple(effects), notes=tuple(notes))


def _epoch(model: ClusterModel, group: str) -> int:
    stored = model.store.area("groups").get(group)
    return int(stored.record.epoch) if stored else 0


def _of_resource(subject: Subject, operation: Operation) -> list[str]:
    name = operation.target.removeprefix("resource/")
    if name not in subject.specs.resources:
        return []  # it runs on every server, and only with its group
    group = subject.specs.resources[name].spec.group
    owned = subject.records.groups.get(group) if subject.records else None
    stopped = set(owned.stopped_resources if owned else ())
    then = stopped | {name} if operation.kind is OperationKind.STOP else stopped - {name}
    resources = subject.specs.resources_of(group)
    before, after = (set(wanted(resources, tuple(names))) for names in (stopped, then))
    return [
        *(f"resource/{one} stops" for one in sorted(before - after)),
        *(f"resource/{one} starts" for one in sorted(after - before)),
    ]
