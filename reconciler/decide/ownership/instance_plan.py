"""Plans one server's instance of a group whose resources run on every server.

An instance never fails over, and no other group waits for a proof that it has stopped. It starts
before the groups that need it, and stops after them.
"""

from reconciler.decide.ownership import departures
from reconciler.decide.ownership.case import GroupCase, GroupPlan, quiet, verdict_of
from reconciler.decide.ownership.grant import park
from reconciler.decide.ownership.instance_needs import unsuitable_owner
from reconciler.decide.ownership.placement import availability
from reconciler.decide.ownership.plan import ask_release, cannot_stop, plan_group
from reconciler.decide.ownership.relations import online_on
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records import Cause, CauseCode, Ownership, Phase, Wanted
from reconciler.decide.roles import instances
from reconciler.decide.servers.drain import is_leaving, own_groups_on
from reconciler.decide.servers.membership import Standing, standing
from reconciler.decide.snapshot import Snapshot
from specs.instances import plain_name, server_of


def plan_instance(case: GroupCase) -> GroupPlan:
    snapshot, record = case.snapshot, case.record
    group, server = plain_name(case.name), server_of(case.name)
    if record is not None and runs(snapshot, case.name):
        return _running(case, record)
    if (cause := instances.why_unwanted(snapshot, group, server)) is not None:
        if record is not None and record.owner is not None:
            return GroupPlan(park(case, record, cause, wanted=Wanted.ONLINE).ownership)
        return GroupPlan(verdict=verdict_of(case, Phase.OFFLINE, (cause.text,)))
    if record is not None and _was_readded(record):
        return GroupPlan(
            park(case, record, Cause("it was re-created"), wanted=Wanted.ONLINE).ownership
        )
    if (why := availability(snapshot, server)) is not None:
        return GroupPlan(verdict=verdict_of(case, Phase.OFFLINE, (f"{server} is {why}",)))
    return plan_group(case)


def _was_readded(record: Ownership) -> bool:
    """Return whether the instance came back into the specs while its deletion was stopping it."""
    return record.wanted is Wanted.OFFLINE and record.cause_code is not CauseCode.DELETED


def _running(case: GroupCase, record: Ownership) -> GroupPlan:
    snapshot, group, server = case.snapshot, plain_name(case.name), server_of(case.name)
    if standing(snapshot, server) is not Standing.ONLINE:
        return GroupPlan(verdict=quiet(case))
    if (stuck := cannot_stop(case, record)) or record.releasing:
        return GroupPlan(verdict=stuck or quiet(case))
    here = [g for g in own_groups_on(snapshot, server) if group in instances.needed_by(snapshot, g)]
    if (cause := instances.why_group_is_stopped(snapshot, group)) is not None:
        if instances.has_one_primary(snapshot, group) and instances.has_live_owner(snapshot, group):
            return GroupPlan(verdict=quiet(case))  # replicas receive the primary's last writes
        here = [name for name in here if name == group]
    elif (cause := instances.why_unwanted(snapshot, group, server)) is not None:
        if (
            here
            and not is_leaving(snapshot, server)
            and all(_is_stranded(snapshot, g) for g in here)
        ):
            text = f"group {here[0]} needs it, and no other server can run that group"
            return GroupPlan(verdict=verdict_of(case, Phase.ONLINE, (text,), stranded=True))
    elif instances.next_to_restart(snapshot, group) == server:
        cause = Cause(f"it restarts {instances.restart_reason(snapshot, group, server)}")
        here = [name for name in here if _can_leave(case, name)]
    else:
        return _staying(case)
    if here or _is_switching_over(snapshot, group):
        return GroupPlan(verdict=quiet(case))
    return ask_release(case, record, cause)


def _staying(case: GroupCase) -> GroupPlan:
    snapshot, group = case.snapshot, plain_name(case.name)
    status = instances.status_of(snapshot, group, server_of(case.name))
    if (
        not (status and status.outdated)
        or (why := instances.why_no_restart(snapshot, group)) is None
    ):
        return GroupPlan(verdict=quiet(case))
    text = f"it runs with its previous spec until all instances are healthy: {why}"
    return GroupPlan(verdict=verdict_of(case, Phase.ONLINE, (text,)))


def _is_stranded(snapshot: Snapshot, group: str) -> bool:
    verdict = snapshot.verdicts.get(group)
    return verdict is not None and verdict.record.stranded


def _can_leave(case: GroupCase, group: str) -> bool:
    """Return whether the group is going to move away before the instance restarts."""
    snapshot = case.snapshot
    record, verdict = snapshot.ownerships[group].record, snapshot.verdicts.get(group)
    other = GroupCase(
        snapshot=snapshot,
        keys=case.keys,
        name=group,
        spec=snapshot.specs.groups[group].spec,
        record=record,
        failures=verdict.record.failures if verdict else (),
        operation=None,
        blocked=None,
        barrier=None,
    )
    return record.releasing or isinstance(unsuitable_owner(other, record), Cause)


def _is_switching_over(snapshot: Snapshot, group: str) -> bool:
    """Return whether a promotion is under way, for which the old primary may still be needed."""
    if not instances.has_one_primary(snapshot, group):
        return False
    if departures.in_transit(snapshot, group):
        return departures.heads_for(snapshot, group) is not None
    owner = snapshot.ownerships[group].record.owner if runs(snapshot, group) else None
    is_alive = owner is not None and standing(snapshot, owner) is Standing.ONLINE
    status = snapshot.group_status.get((owner or "", group))
    return is_alive and online_on(snapshot, group) is None and not (status and status.stuck)
