"""Checks that no two resources use the same disk or directory at once."""

import posixpath
from collections.abc import Iterator

from specs.errors import SpecProblem
from specs.resource import Use
from specs.spec_set import ObjectRef, SpecSet


def check_disks(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield a problem for each pair of resources whose disks or directories conflict.

    Two resources conflict if they use the same disk, or the same directory on one server. They also
    conflict if one mounts below the other and their start order is undefined.
    """
    seen: dict[str, list[tuple[str, Use]]] = {}
    for name, resource in specs.resources.items():
        for use in resource.spec.uses():
            known = seen.setdefault(posixpath.normpath(use.name), [])
            for other, theirs in known:
                servers = [
                    server
                    for server in _common_servers(
                        specs, resource.spec.group, specs.resources[other].spec.group
                    )
                    if use.server in ("", server) and theirs.server in ("", server)
                ]
                if not servers and not (use.shared and theirs.shared):
                    continue
                there = specs.objects[ObjectRef("Resource", other)]
                item = specs.objects[ObjectRef("Resource", name)]
                where = f" ({there.source}:{there.line})"
                on = "" if use.shared and theirs.shared else f" on {servers[0]}"
                message = f"{use.name} is already used by resource {other!r}{where}{on}"
                yield item.problem(use.path, message, "E0306")
                break
            known.append((name, use))
    yield from _nested(specs)


def _nested(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield problems for mount points that are nested below another resource's mount point.

    The outer mount would hide an inner mount that was made earlier. Unmounting the outer one would
    also unmount the inner one.
    """
    points = [
        (name, use, posixpath.normpath(use.name))
        for name, resource in specs.resources.items()
        for use in resource.spec.uses()
        if use.is_mount_point
    ]
    for name, use, directory in points:
        for other, _, above in points:
            if other == name or not directory.startswith(above.rstrip("/") + "/"):
                continue
            mine, theirs = specs.resources[name].spec.group, specs.resources[other].spec.group
            servers = _common_servers(specs, mine, theirs)
            if not servers or other in _dependencies_of(specs, name):
                continue
            there = specs.objects[ObjectRef("Resource", other)]
            message = (
                f"{use.name} is below {above}, where resource {other!r} "
                f"({there.source}:{there.line}) mounts its disk"
            )
            message += (
                f": list {other!r} in dependsOn, or use volumes of one mirror-disk"
                if mine == theirs
                else f" on {servers[0]}; unmounting that disk would also unmount this disk"
            )
            item = specs.objects[ObjectRef("Resource", name)]
            yield item.problem(use.path, message, "E0306")
            break


def _dependencies_of(specs: SpecSet, name: str) -> set[str]:
    """Return the resources of the same group that must start before `name` (`dependsOn`)."""
    found: set[str] = set()
    ahead = [name]
    while ahead:
        resource = specs.resources[ahead.pop()]
        for other in resource.spec.depends_on or ():
            same = other in specs.resources and (
                specs.resources[other].spec.group == resource.spec.group
            )
            if same and other not in found:
                found.add(other)
                ahead.append(other)
    return found


def _common_servers(specs: SpecSet, one: str, two: str) -> list[str]:
    """Return the servers that may run both groups."""
    if one not in specs.groups or two not in specs.groups:
        return []
    others = set(specs.eligible_servers(two))
    return [server for server in specs.eligible_servers(one) if server in others]
