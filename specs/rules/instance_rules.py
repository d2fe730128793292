"""Checks resources that run on every server, and placement rules that no server can meet."""

from collections.abc import Iterator

from specs.errors import SpecProblem
from specs.instances import ONCE, PROMOTABLE
from specs.resource import Resource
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
