"""Checks disks that are mirrored between server groups, and the groups that use them."""

from collections.abc import Iterator

from specs.errors import SpecProblem, suggestion
from specs.resource import STANDBY_SUFFIX, Resource
from specs.spec_set import LoadedObject, ObjectRef, SpecSet

CODE = "E0307"
MAX_NAME = 63


def check_hybrid_disks(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield problems for hybrid disks whose server groups are unknown or overlap.

    It is also a problem if they differ from the server groups of the disk's group.
    """
    seen: set[str] = set()
    for name, resource in specs.resources.items():
        if not resource.spec.mirrored_groups():
            continue
        item = specs.objects[ObjectRef("Resource", name)]
        if resource.spec.following(name) is None:
            yield item.problem(
                ("spec", "standbyOf"), "the field is reserved for internal use", CODE
            )
            continue
        yield from _server_groups(specs, item, resource)
        yield from _group(specs, item, resource)
        yield from _name(specs, item, "Resource", name)
        if resource.spec.group not in seen:
            yield from _name(specs, item, "Group", resource.spec.group)
        seen.add(resource.spec.group)


def _server_groups(specs: SpecSet, item: LoadedObject, resource: Resource) -> Iterator[SpecProblem]:
    owner: dict[str, str] = {}
    for number, name in enumerate(resource.spec.mirrored_groups()):
        path = ("spec", "sides", number, "serverGroup")
        found = specs.server_groups.get(name)
        if found is None:
            near = suggestion(name, list(specs.server_groups))
            yield item.problem(path, f"there is no ServerGroup {name!r}{near}", "E0201")
            continue
        both = [server for server in found.spec.servers if server in owner]
        if both:
            message = (
                f"{', '.join(both)} is also in server group {owner[both[0]]!r}; a server can have "
                "only one side of the mirror"
            )
            yield item.problem(path, message, CODE)
        if len(found.spec.servers) == 1:
            message = (
                f"server group {name!r} has only one server: no other server can take over "
                "its side of the mirror"
            )
            yield item.problem(path, message, "W0608")
        owner |= dict.fromkeys(found.spec.servers, name)


def _group(specs: SpecSet, item: LoadedObject, resource: Resource) -> Iterator[SpecProblem]:
    """Check that each server of the resource's group belongs to exactly one side of the mirror."""
    group = specs.groups.get(resource.spec.group)
    wanted = resource.spec.mirrored_groups()
    if group is None or set(group.spec.server_groups or ()) == set(wanted):
        return
    there = specs.objects[ObjectRef("Group", resource.spec.group)]
    where = f" ({there.source}:{there.line})"
    text = f"serverGroups: [{', '.join(wanted)}]"
    message = (
        f"group {resource.spec.group!r}{where} must list exactly these server groups: `{text}`"
    )
    yield item.problem(("spec", "sides"), message, CODE, at="key")


def _name(specs: SpecSet, item: LoadedObject, kind: str, name: str) -> Iterator[SpecProblem]:
    """Check that the name derived from `name` for a hybrid disk's secondary side is usable.

    The derived name must not be too long, and no other object may have it.
    """
    derived = name + STANDBY_SUFFIX
    path = ("spec", "group") if kind == "Group" else ("metadata", "name")
    if len(derived) > MAX_NAME:
        longest = MAX_NAME - len(STANDBY_SUFFIX)
        yield item.problem(path, f"a hybrid disk limits this name to {longest} characters", CODE)
    there = specs.objects.get(ObjectRef(kind, derived))
    if there is not None:
        message = f"{derived!r} is in use, but the hybrid disk's secondary side needs this name"
        yield item.problem(path, f"{message} ({there.source}:{there.line})", CODE)
