"""Checks resources that run on every server, and placement rules that no server can meet."""

import json
import re
from collections import defaultdict
from collections.abc import Iterator, Sequence

from specs.errors import SpecProblem
from specs.instances import ALL_PRIMARY, EVERYWHERE, ONCE, PROMOTABLE
from specs.monitor import MonitorSpec
from specs.resource import Resource, ResourceSpec
from specs.spec_set import ObjectRef, SpecSet


def check_instances(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield the problems of `runs` and `withInstance`."""
    promotable: dict[str, str] = {}
    cloned = set[str]()
    for name, resource in sorted(specs.resources.items()):
        spec = resource.spec
        if spec.runs == ONCE:
            continue
        cloned.add(spec.group)
        item = specs.objects[ObjectRef("Resource", name)]
        first = promotable.setdefault(spec.group, name) if spec.runs in PROMOTABLE else name
        if why := _unsupported(resource):
            yield item.problem(("spec", "runs"), f"{why}; remove `runs`", "E0210")
        elif spec.runs in PROMOTABLE and (why := spec.why_not_promotable()):
            yield item.problem(("spec", "runs"), why, "E0210")
        elif first != name:
            message = (
                f"{first} already has roles in group {spec.group}; put this resource into a "
                "group of its own, and colocate the two with `with`"
            )
            yield item.problem(("spec", "runs"), message, "E0210")
        for number, other in enumerate(spec.depends_on or ()):
            if other in specs.resources and specs.resources[other].spec.runs == ONCE:
                message = f"{other} runs only on the owner, so the other servers would lack it"
                yield item.problem(("spec", "dependsOn", number), message, "E0210")
    yield from _check_needs(specs, cloned)
    yield from _check_owners_things(specs, cloned)


def _check_owners_things(specs: SpecSet, cloned: set[str]) -> Iterator[SpecProblem]:
    """Warn of instances that name a disk of their group, and monitors that name its address."""
    mounts, addresses = defaultdict[str, list[str]](list), defaultdict[str, list[str]](list)
    for spec in (one.spec for one in specs.resources.values()):
        if spec.group in cloned and spec.runs == ONCE:
            mounts[spec.group] += (use.name for use in spec.uses() if use.is_mount_point)
            addresses[spec.group] += (one.partition("/")[0] for one in spec.used_addresses())
    for name, resource in specs.resources.items():
        named = (
            _named(resource.spec, mounts[resource.spec.group]) if resource.spec.runs != ONCE else ()
        )
        for field, path in named:
            text = f"{path} is mounted only on the owner, and only after the instances have started"
            yield specs.objects[ObjectRef("Resource", name)].problem(("spec", field), text, "W0649")
    for name, monitor in specs.monitors.items():
        target = specs.resources.get(str(monitor.spec.target).removeprefix("resource/"))
        if target is None or target.spec.runs not in (EVERYWHERE, ALL_PRIMARY):
            continue
        for field, address in _named(monitor.spec, addresses[target.spec.group]):
            text = f"every server would probe the owner at {address}; use a local address"
            yield specs.objects[ObjectRef("Monitor", name)].problem(("spec", field), text, "W0649")


def _named(spec: ResourceSpec | MonitorSpec, words: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield (field, word) for each path or address that occurs in a field."""
    for field, value in spec.to_json().items() if words else ():
        text = json.dumps(value, ensure_ascii=False)
        found = (one for one in words if re.search(rf"(?<![\w.-]){re.escape(one)}(?![\w.-])", text))
        yield from ((field, word) for word in found)


def _unsupported(resource: Resource) -> str:
    spec = resource.spec
    if spec.runs in PROMOTABLE and not spec.has_roles:
        return f"the type {spec.type} has no roles; only OCF agents can be promoted"
    return spec.why_only_once()


def _check_needs(specs: SpecSet, cloned: set[str]) -> Iterator[SpecProblem]:
    for name, group in specs.groups.items():
        item = specs.objects[ObjectRef("Group", name)]
        for number, entry in enumerate(group.spec.with_instance):
            if entry.group not in specs.groups:
                continue
            path = ("spec", "withInstance", number, "group")
            if entry.group not in cloned:
                message = (
                    f"no resource of group {entry.group} runs on every server; set `runs` on one, "
                    "or use `with`"
                )
                yield item.problem(path, message, "E0208")
            elif not set(specs.eligible_servers(name)) & set(specs.eligible_servers(entry.group)):
                yield item.problem(path, f"group {entry.group} shares no server with it", "E0208")


def check_placement(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield a problem for each group whose required labels no server has."""
    for name, group in specs.groups.items():
        known = (server for server in specs.eligible_servers(name) if server in specs.servers)
        left = {server: specs.servers[server].metadata.labels for server in known}
        for number, rule in enumerate(group.spec.placement):
            if not left or rule.label is None or rule.rule != "require":
                continue
            found = {server: rule.mismatch(labels, {}) for server, labels in left.items()}
            left = {server: labels for server, labels in left.items() if found[server] is None}
            if not left:
                told = "; ".join(f"{server}: {why}" for server, why in list(found.items())[:3])
                item = specs.objects[ObjectRef("Group", name)]
                message = f"no server of the group matches ({told})"
                yield item.problem(("spec", "placement", number), message, "E0205")
