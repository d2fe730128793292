"""Decides on requests to start or stop a single resource of a running group."""

from reconciler.decide.actions import Advice, Write
from reconciler.decide.keys import Keys
from reconciler.decide.operations.paused import refusal_by_pause
from reconciler.decide.operations.recovery_lock import recovery_before
from reconciler.decide.operations.steps import (
    finish,
    open_operations,
    running,
)
from reconciler.decide.ownership.withheld import stopped_by_operator, why_not_started
from reconciler.decide.records import (
    Operation,
    OperationKind,
    OperationPhase,
    Ownership,
)
from reconciler.decide.roles.derived import RoleSpec
from reconciler.decide.servers.membership import unreadable
from reconciler.decide.snapshot import Snapshot, Stored


def resource_step(
    snapshot: Snapshot, keys: Keys, stored: Stored[Operation], name: str
) -> Write | None:
    operation = stored.record
    resource = snapshot.specs.resources.get(name)
    if resource is None:
        for group, cloned in snapshot.specs.cloned.items():
            if name in cloned.resources:
                text = (
                    f"resource {name} runs on every server, so it starts and stops with its group"
                )
                advice = Advice(text, f"clusterctl {operation.kind.value} group/{group}")
                return finish(snapshot, keys, stored, False, advice)
        return finish(snapshot, keys, stored, False, f"there is no resource {name}")
    group = resource.spec.group
    if unreadable(snapshot, keys.group(group)) is not None:
        return None
    ownership = snapshot.ownerships.get(group)
    if ownership is None or ownership.record.owner is None:
        return finish(
            snapshot,
            keys,
            stored,
            False,
            f"resource {name} belongs to group {group}, which is not running",
        )
    withheld = next((each for each in ownership.record.withheld if each.resource == name), None)
    if withheld is not None and operation.kind is OperationKind.START:
        return finish(snapshot, keys, stored, False, why_not_started(withheld))
    status = snapshot.group_status.get((ownership.record.owner, group))
    stopped = name in stopped_by_operator(ownership.record)
    if operation.phase is OperationPhase.PENDING or status is None:
        return running(keys, stored)
    wanted = "inactive" if operation.kind is OperationKind.STOP else "active"
    now = next((r.state for r in status.resources if r.name == name), "unknown")
    if stopped == (operation.kind is OperationKind.STOP) and now == wanted:
        where = f"resource {name} is {now} on {ownership.record.owner}"
        if isinstance(resource.spec, RoleSpec) and now == "inactive":
            where = f"resource {name} has no primary now, but its replicas keep running"
        return finish(snapshot, keys, stored, True, where)
    return None


def stopped_resources(snapshot: Snapshot, group: str, record: Ownership) -> tuple[str, ...]:
    """Return the group's resources that an operator wants to stay stopped.

    The result includes the effect of open requests to start or stop individual resources.
    """
    stopped = set(stopped_by_operator(record))
    withheld = {each.resource for each in record.withheld}
    report = snapshot.group_status.get((record.owner or "", group))
    if stopped and report is not None and report.revision == snapshot.specs.revision:
        # A stop ends with its resource. An owner that still has the spec would start it again.
        stopped &= snapshot.specs.resources_of(group).keys()
    for stored in open_operations(snapshot):
        operation = stored.record
        scope, _, name = operation.target.partition("/")
        resource = snapshot.specs.resources.get(name)
        if scope != "resource" or resource is None or resource.spec.group != group:
            continue
        if recovery_before(snapshot, operation) or refusal_by_pause(snapshot, operation):
            continue
        if operation.kind is OperationKind.STOP:
            stopped.add(name)
        elif operation.kind is OperationKind.START and name not in withheld:
            stopped.discard(name)
    return tuple(sorted(stopped))
