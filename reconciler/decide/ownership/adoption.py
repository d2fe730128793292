"""Takes a running group into the cluster's control, and gives it back, without stopping it.

Invariant: a group that may run outside the reach of its server's dead-man is never given to another
server. That is so while `Ownership.adopting` is set, because the owner may not have learnt of the
grant, and from the moment that `Ownership.left_on` is set. No proof of a stop ends either.
"""

from collections.abc import Set
from dataclasses import replace

from reconciler.decide.actions import Reason, Write
from reconciler.decide.keys import Keys
from reconciler.decide.ownership.case import GroupCase, GroupPlan, ownership_write, quiet
from reconciler.decide.ownership.grant import grant, park, proven_resources, unowned_verdict
from reconciler.decide.ownership.surveys import assess, needs_surveys
from reconciler.decide.records import (
    DELETED,
    Cause,
    Operation,
    OperationKind,
    Ownership,
    Phase,
    Wanted,
)
from reconciler.decide.servers.membership import Standing, standing
from reconciler.decide.servers.other_managers import armed_claim
from reconciler.decide.servers.proofs import proof_of_stop
from reconciler.decide.servers.released import outside_on, released
from reconciler.decide.snapshot import Snapshot, resource_digest
from specs.instances import is_instance


def plan_adoption(case: GroupCase) -> GroupPlan | None:
    """Return the plan for a group that is being adopted or released; None for the usual rules."""
    record, operation = case.record, case.operation
    if record is not None and record.owner is not None:
        if record.adopting:
            return _adopting(case, record)
        if operation is None or operation.kind is not OperationKind.RELEASE or record.left_on:
            return None
        cause = Cause(f"released by {operation.who or 'an operator'} on {record.owner}")
        return _let_go(case, record.model_copy(update={"operation": operation.id}), cause)
    if operation is not None and needs_surveys(case.snapshot, operation):
        found = assess(case.snapshot, operation)
        if not found.is_clear:
            return GroupPlan(keep_verdict=True)
        is_start = operation.kind is OperationKind.START
        return None if is_start else _grant(case, operation, found.server)
    if record is not None and record.left_on:
        return GroupPlan(verdict=unowned_verdict(case, record))
    return None


def follow_renames(case: GroupCase) -> GroupPlan | None:
    """Return the plan that keeps a release with its resources; None if nothing was renamed.

    This is recorded even while nothing may start, because a second rename would hide the first.
    """
    record = case.record
    if record is not None and record.owner is not None:
        return None
    renamed = _under_a_new_name(case)
    if renamed is not None or record is None or not record.left_on:
        return renamed
    write = passed_on(case.snapshot, case.keys, record) or _with_new_resources(case, record)
    return GroupPlan(write, unowned_verdict(case, record)) if write else None


def undisturbed(case: GroupCase) -> GroupCase:
    """Hide other operations from a group that is being released, so that none makes it a move."""
    record, operation = case.record, case.operation
    if record is None or record.owner is None or not record.left_on or operation is None:
        return case
    return case if operation.id == record.operation else replace(case, operation=None)


def _under_a_new_name(case: GroupCase) -> GroupPlan | None:
    """Treat a group as released if it has a resource of a released one, as after a rename."""
    for old in () if is_instance(case.name) else released(case.snapshot):
        record = case.record or Ownership(group=case.name, epoch=0)
        own, known = case.snapshot.specs.resources_of(case.name), record.proven or {}
        found = {name: digest for name, digest in (old.proven or {}).items() if name in own}
        if found and not (record.left_on and found.keys() <= known.keys()):
            new = record.model_copy(update={"left_on": outside_on(old), "proven": known | found})
            cause = Cause(f"its resources were released as group {old.group}")
            return park(replace(case, operation=None), new, cause, wanted=Wanted.OFFLINE)
    return None


def _with_new_resources(case: GroupCase, record: Ownership) -> Write | None:
    """Add the resources that a released group got since, because a rename is told by them.

    They get no digest: the cluster has never started them.
    """
    names, known = case.snapshot.specs.resources_of(case.name), record.proven
    if known is None or names.keys() <= known.keys():
        return None
    new = record.model_copy(update={"proven": dict.fromkeys(names, "") | known})
    return Write(case.keys.group(case.name), new, case.snapshot.ownerships[case.name].mod_revision)


def passed_on(snapshot: Snapshot, keys: Keys, record: Ownership) -> Write | None:
    """Remove the resources that another group counts as released by now from an unowned record.

    Otherwise that group would count as released again whenever it is stopped or renamed.
    """
    taken = {
        name
        for other in released(snapshot)
        if other.group != record.group
        for name in snapshot.specs.resources_of(other.group).keys() & (other.proven or {}).keys()
    }
    if not taken.intersection(record.proven or ()):
        return None
    return without_resources(snapshot, keys, record, taken)


def without_resources(snapshot: Snapshot, keys: Keys, record: Ownership, names: Set[str]) -> Write:
    """Remove resources from an unowned record. A deleted group's release ends with the last one."""
    kept = {name: digest for name, digest in (record.proven or {}).items() if name not in names}
    new = record.model_copy(update={"proven": kept})
    if not kept and record.group not in snapshot.specs.groups:
        new = new.model_copy(update={"left_on": None, "wanted": Wanted.ONLINE, **DELETED.fields()})
    return Write(keys.group(record.group), new, snapshot.ownerships[record.group].mod_revision)


def _grant(case: GroupCase, operation: Operation, server: str) -> GroupPlan:
    record = case.record or Ownership(group=case.name, epoch=0, proven={})
    # It runs already, so it waits for no other group.
    there = operation.model_copy(update={"to": server, "preempt": True})
    cause = Cause(f"adopted by {operation.who or 'an operator'}")
    plan = grant(replace(case, operation=there, failures=()), record, record.proof, cause)
    write = plan.ownership
    if write is None or not isinstance(write.record, Ownership) or write.record.owner != server:
        return GroupPlan(keep_verdict=True)
    found = case.snapshot.specs.resources_of(case.name)
    proven = {name: resource_digest(resource) for name, resource in found.items()}
    # All of it runs, so nothing may stay stopped, not even what the last release has left.
    running = {"stopped_resources": (), "withheld": ()}
    new = write.record.model_copy(update={"adopting": True, "proven": proven, **running})
    return replace(plan, ownership=replace(write, record=new))


def _adopting(case: GroupCase, record: Ownership) -> GroupPlan:
    """Wait until the owner reports that all of the group is under its dead-man."""
    snapshot, owner = case.snapshot, record.owner or ""
    status = snapshot.group_status.get((owner, case.name))
    phase = status.phase if status is not None and status.epoch == record.epoch else None
    is_lost = standing(snapshot, owner) in (Standing.SILENT, Standing.OFFLINE)
    if is_lost or proof_of_stop(snapshot, record) is not None:
        return _let_go(case, record, Cause(f"{owner} was lost while it adopted the group"))
    if (claim := armed_claim(snapshot, case.name)) is not None:
        return _let_go(case, record, Cause(str(claim)))
    if status is not None and phase is Phase.FAILED:
        reason = "; ".join(status.reasons)
        return _let_go(case, record, Cause(f"{owner} could not adopt the group: {reason}"))
    if phase is not Phase.ONLINE:
        return GroupPlan(verdict=quiet(case))
    new = record.model_copy(update={"adopting": None})
    event = Reason.of("group_adopted", group=case.name, server=owner, epoch=record.epoch)
    return GroupPlan(ownership_write(snapshot, case.keys, case.name, new, event), quiet(case))


def _let_go(case: GroupCase, record: Ownership, cause: Cause) -> GroupPlan:
    """Ask the owner to give the group up without stopping it."""
    proven = proven_resources(case.snapshot, record)
    new = record.model_copy(update={**leaving(record), **cause.fields(), "proven": proven})
    event = Reason.of(
        "group_leave_requested",
        group=case.name,
        server=record.owner,
        epoch=record.epoch,
        reason=cause.text,
    )
    return GroupPlan(ownership_write(case.snapshot, case.keys, case.name, new, event), quiet(case))


def leaving(record: Ownership) -> dict[str, object]:
    """Return the fields that leave a group on its owner."""
    return {
        "releasing": True,
        "wanted": Wanted.OFFLINE,
        "migrates_to": "",
        "adopting": None,
        "left_on": record.owner,
    }
