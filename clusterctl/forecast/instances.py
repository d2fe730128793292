"""Supplies what agents would report about instances, which forecasts cannot run.

An instance is assumed to start as a healthy replica, and to get a promotion score if it has none.
"""

from collections.abc import Mapping

from reconciler.decide.records import GroupStatus, Phase, ResourceStatus
from reconciler.decide.records.agent_metadata import Attributes
from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.roles.first_primary import NOT_FOUND, found_mark
from reconciler.decide.snapshot import Specs
from specs.instances import instance_name, is_instance, plain_name


def assumed_report(specs: Specs, group: str, server: str, epoch: int, phase: Phase) -> GroupStatus:
    """Return the report of a group, or of an instance, that has reached this phase."""
    cloned = specs.cloned.get(plain_name(group)) if is_instance(group) else None
    resources = []
    if cloned is not None and phase is Phase.ONLINE:
        role = InstanceRole.REPLICA if cloned.one_primary else InstanceRole.PRIMARY
        resources = [
            ResourceStatus(
                name=name,
                type=resource.spec.type,
                state="active",
                role=role if plain_name(name) == cloned.promotable else None,
                has_followed=cloned.elects_among_replicas or None,
            )
            for name, resource in specs.resources_of(group).items()
        ]
    return GroupStatus(
        group=group, server=server, epoch=epoch, phase=phase, resources=tuple(resources)
    )


def with_role(
    specs: Specs,
    reports: Mapping[tuple[str, str], GroupStatus],
    group: str,
    server: str,
    *,
    is_primary: bool,
) -> GroupStatus | None:
    """Return the report of the server's instance after its promotion or demotion, if it has one."""
    cloned, report = specs.cloned.get(group), reports.get((server, instance_name(group, server)))
    if cloned is None or not cloned.one_primary or report is None:
        return None
    role = {"role": InstanceRole.PRIMARY if is_primary else InstanceRole.REPLICA}
    running = (InstanceRole.PRIMARY, InstanceRole.REPLICA)
    resources = (r.model_copy(update=role) if r.role in running else r for r in report.resources)
    return report.model_copy(update={"resources": tuple(resources)})


def with_score(
    specs: Specs, report: GroupStatus, known: Attributes | None, boot_id: str
) -> Attributes | None:
    """Return the server's attributes once this instance has started; None if they do not change."""
    cloned = specs.cloned.get(plain_name(report.group))
    if cloned is None or not any(one.role for one in report.resources):
        return None
    known = known or Attributes()
    assumed = {f"master-{cloned.promotable}": "1", found_mark(cloned.promotable): NOT_FOUND}
    new = {name: value for name, value in assumed.items() if name not in known.in_boot(boot_id)}
    return known.model_copy(update={"kept": {**known.kept, **new}}) if new else None


def assumed_attributes(specs: Specs) -> dict[str, str]:
    """Return server attributes that meet the groups' placement rules, for want of real ones."""
    rules = [rule for group in specs.groups.values() for rule in group.spec.placement]
    found = {}
    for rule in sorted(rules, key=lambda one: (one.values is not None, one.at_least or 0.0)):
        if rule.attribute and rule.not_values is None:
            number = 1.0 if rule.at_least is None else rule.at_least
            found[rule.attribute] = rule.values[0] if rule.values else repr(number)
    return found
