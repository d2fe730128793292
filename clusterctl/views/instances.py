"""Shows a group's instances: its role on each server, if its resources run on every server.

The cluster keeps each instance as a derived group, such as `db@n1`. Users never see those names.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from clusterctl.views.group_model import GroupView, InstanceView, ResourceView, Role
from clusterctl.views.liveness import doubt, is_proven_off
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import Phase, Wanted
from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.roles.instances import DIVERGED, divergence_mark
from specs.instances import in_plain_names, plain_name

ROLE_TYPE = "primary-role"
"""The type that an owner reports for its promotion of a `primary-replica` resource."""


_OF_PHASES = {
    Phase.STARTING: Role.STARTING,
    Phase.STOPPING: Role.STOPPING,
    Phase.OFFLINE: Role.STOPPED,
    Phase.RECOVERING: Role.STARTING,
}


def attributes_on(server: str, records: StoredRecords) -> dict[str, str]:
    """Return the attributes that resource agents have set for the server's present boot."""
    found, session = records.attributes.get(server), records.sessions.get(server)
    return found.in_boot(session.boot_id if session else "") if found else {}


def with_instances(
    group: GroupView, derived: Mapping[str, GroupView], records: StoredRecords
) -> GroupView:
    """Add the instances to a group's view. `derived` has each server's derived group."""
    instances = [_instance(group, server, view, records) for server, view in derived.items()]
    instances = _with_roles_checked(group, instances, records)
    views = {one.name: one for one in group.resources}
    for name in dict.fromkeys(one.name for each in instances for one in each.resources):
        views[name] = _merged(name, views.get(name), group, instances, records)
    if step := _role_step(group, instances, records):
        group = replace(group, reasons=(*group.reasons, step))
    left = [i.server for i in instances if i.role.is_healthy or i.role is Role.STOPPING]
    if left and group.phase is Phase.OFFLINE and group.wanted == Wanted.OFFLINE:
        reasons = (f"the instances on {', '.join(left)} have not stopped yet",)
        group = replace(
            group, phase=Phase.STOPPING, reasons=reasons, needs_person=False, next_command=""
        )
    return replace(group, instances=tuple(instances), resources=tuple(views.values()))


def _role_step(group: GroupView, instances: Iterable[InstanceView], records: StoredRecords) -> str:
    """Name the promotion or demotion that the group's start or stop still needs; else ""."""
    name = role_resource(group, records)
    role = next((one.role for one in instances if one.server == group.owner), None)
    if name and (group.phase, role) == (Phase.STARTING, Role.REPLICA):
        return f"{name} is not promoted on {group.owner} yet"
    is_demoting = name and (group.phase, role) == (Phase.STOPPING, Role.PRIMARY)
    return f"{name} is not demoted on {group.owner} yet" if is_demoting else ""


def _instance(
    group: GroupView, server: str, view: GroupView, records: StoredRecords
) -> InstanceView:
    report = records.group_status.get((server, view.name))
    resources = tuple(
        replace(one, name=plain_name(one.name), reason=in_plain_names(one.reason, server))
        for one in view.resources
    )
    owned = records.groups.get(view.name)
    if why := doubt(server, records):
        is_off = owned is None or not owned.owner or is_proven_off(server, records, owned.boot_id)
        role = Role.STOPPED if is_off else Role.UNKNOWN
        return InstanceView(server, role, f"{server} {why}", expected=False, resources=resources)
    report = report if view.live else None
    roles = {plain_name(one.name): one.role for one in report.resources} if report else {}
    promotable = next((name for name, role in roles.items() if role), "")
    role, reasons = _role(view, resources, promotable, roles.get(promotable))
    if report is not None and report.retries and role.is_healthy:
        role, reasons = Role.FAILED, [f"{one.resource}: {one.reason}" for one in report.retries]
    failed = [one.reason for one in view.failures if one.kind != "lost"]
    if failed and not role.is_healthy and not any(failed[-1] in text for text in reasons):
        reasons.append(f"last failure: {failed[-1]}")
    is_stopped = group.wanted == Wanted.OFFLINE or (not group.wanted and group.needs_person)
    expected = not is_stopped and server not in records.cordons
    outdated = bool(report and report.outdated)
    if outdated and not reasons:
        reasons = ["it restarts with the changed spec when its turn comes"]
    is_troubled = outdated or not role.is_healthy
    needs_attention = (expected and is_troubled) or bool(report and report.stuck)
    step = f"clusterctl why group/{group.name}"
    if role is Role.FAILED or (failed and not role.is_healthy):
        step = (
            f"clusterctl logs group/{group.name} --server {server}; after a repair: "
            f"clusterctl clear group/{group.name}"
        )
    return InstanceView(
        server=server,
        role=role,
        reason=in_plain_names("; ".join(dict.fromkeys(reasons)), server).removeprefix(f"{role}: "),
        expected=expected,
        outdated=outdated,
        needs_attention=needs_attention,
        next_command=step if needs_attention else "",
        score=attributes_on(server, records).get(f"master-{promotable}") if promotable else None,
        epoch=view.epoch,
        resources=resources,
        failures=view.failures,
    )


def _role(
    view: GroupView, resources: Iterable[ResourceView], promotable: str, reported: str | None
) -> tuple[Role, list[str]]:
    reasons = list(view.reasons)
    if view.phase is not Phase.ONLINE:
        return _OF_PHASES.get(view.phase, Role.FAILED), reasons
    if down := [one for one in resources if one.state != "active"]:
        reasons += [f"{one.name} is {one.state}: {one.reason}".removesuffix(": ") for one in down]
        return Role.UNKNOWN if all(one.state == "unknown" for one in down) else Role.FAILED, reasons
    if reported in (None, InstanceRole.PRIMARY, InstanceRole.REPLICA):
        return Role(reported or Role.RUNNING), reasons
    reasons.append(f"the monitor of {promotable} reports the role {reported}")
    return Role.UNKNOWN if reported == InstanceRole.UNKNOWN else Role.FAILED, reasons


def _with_roles_checked(
    group: GroupView, instances: list[InstanceView], records: StoredRecords
) -> list[InstanceView]:
    """Mark the running instances whose role is not the one that they should have."""
    if group.phase is not Phase.ONLINE:
        return instances
    role = role_resource(group, records)
    if role is not None and any(one.stopped for one in group.resources if one.name == role):
        return instances
    replicas = [one for one in instances if one.role is Role.REPLICA and one.expected]
    has_successor = any(_is_promotable(one) for one in replicas)

    def checked(one: InstanceView) -> InstanceView:
        is_owner, warns = one.server == group.owner, one.expected
        if role is None:
            text = "it is not promoted yet" if one.role is Role.REPLICA else ""
        elif one.role is Role.PRIMARY and not is_owner:
            text, warns = f"only {group.owner} may be a primary", True
        elif one.role is Role.REPLICA and is_owner:
            text = "it owns the group, but is not promoted"
        elif one.role is Role.REPLICA and divergence_mark(role) in attributes_on(
            one.server, records
        ):
            text = DIVERGED
        elif one.role is Role.REPLICA and not _is_promotable(one):
            # Some agents give only one replica a score, so the others are no problem.
            why = "no promotion score" if one.score is None else f"the promotion score {one.score}"
            text, warns = f"it cannot be promoted with {why}", warns and not has_successor
        else:
            text = ""
        if not text:
            return one
        return replace(
            one,
            reason="; ".join(filter(None, (text, one.reason))),
            needs_attention=one.needs_attention or warns,
            next_command=f"clusterctl why group/{group.name}" if warns else one.next_command,
        )

    return [checked(one) for one in instances]


def _is_promotable(instance: InstanceView) -> bool:
    try:
        return float(instance.score or "") >= 0
    except ValueError:
        return False


def role_resource(group: GroupView, records: StoredRecords) -> str | None:
    """Return the `primary-replica` resource that the group's owner reports, if any."""
    report = records.group_status.get((group.owner or "", group.name))
    return next((r.name for r in report.resources if r.type == ROLE_TYPE), None) if report else None


def absent_replicas(group: GroupView, records: StoredRecords) -> list[str]:
    """Return the drained or silent servers, if the group's primary has no known replica.

    Such an instance is no problem by itself, but a primary may be unable to commit without it.
    """
    if group.phase is not Phase.ONLINE or role_resource(group, records) is None:
        return []
    running = [(one.server, one.role) for one in group.instances if one.role.is_healthy]
    if running != [(group.owner, Role.PRIMARY)]:
        return []
    others = (one.server for one in group.instances if one.server != group.owner)
    return [server for server in others if server in records.cordons or doubt(server, records)]


def _merged(
    name: str,
    own: ResourceView | None,
    group: GroupView,
    instances: Sequence[InstanceView],
    records: StoredRecords,
) -> ResourceView:
    """Return one view of a resource for all servers. It is active only if it is so on each."""
    found = {i.server: one for i in instances for one in i.resources if one.name == name}
    base = found.get(group.owner or "") or next(iter(found.values()))
    states, reasons = set[str](), []
    for instance in instances:
        one = found.get(instance.server)
        state = one.state if one else "inactive"
        if state == "active" and instance.role in (Role.FAILED, Role.UNKNOWN):
            is_its_fault = all(other.state == "active" for other in instance.resources)
            state = str(instance.role) if is_its_fault else state
        if instance.expected or state == "active":
            states.add(state)
            reasons += [instance.problem] if state != "active" else []
    if own is not None and own.state != "active" and name == role_resource(group, records):
        states.add(own.state)
        reasons.append("; ".join(filter(None, ("no instance is promoted", own.reason))))
    ranked = [state for state in ("failed", "unknown", "partial") if state in states]
    state = "partial" if "active" in states and len(states) > 1 else min(states, default="inactive")
    return replace(
        base,
        state=state if "active" in states or not ranked else ranked[0],
        reason="; ".join(reasons) or base.reason,
        restarts=sum(one.restarts for one in found.values()),
        stopped=own is not None and own.stopped,
        active_on=tuple(server for server, one in found.items() if one.state == "active"),
    )
