"""Checks that a group's data is on its disks, and that no path is synchronised twice."""

from collections.abc import Iterator
from pathlib import PurePosixPath

from specs.errors import SpecProblem
from specs.spec_set import ObjectRef, SpecSet


def check_directories(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield problems for data directories that a failover would leave behind.

    Synchronised paths that are nested inside each other are reported too.
    """
    mounted = {
        (resource.spec.group, PurePosixPath(use.name))
        for resource in specs.resources.values()
        for use in resource.spec.uses()
        if use.is_mount_point
    }
    for name, resource in specs.resources.items():
        group = resource.spec.group
        for use in resource.spec.data_directories():
            path = PurePosixPath(use.name)
            if mounted.isdisjoint((group, above) for above in (path, *path.parents)):
                message = f"{path} is not on a disk of group {group!r}, so it cannot fail over"
                yield specs.objects[ObjectRef("Resource", name)].problem(use.path, message, "W0660")
    yield from _nested(specs)


def _nested(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield a problem for each path inside a folder that another resource synchronises.

    Restoring that folder would undo changes to the path. This applies to synchronised paths, and to
    mount points that the folder does not exclude.
    """
    synced = {
        PurePosixPath(use.name): (name, use)
        for name, resource in specs.resources.items()
        if resource.spec.type == "config-sync" and resource.spec.group in specs.groups
        for use in resource.spec.uses()
    }
    points = [
        (name, use)
        for name, resource in specs.resources.items()
        for use in resource.spec.uses()
        if use.is_mount_point and resource.spec.group in specs.groups
    ]
    for name, use in (*synced.values(), *points):
        path = PurePosixPath(use.name)
        for above in synced.keys() & path.parents:
            other = synced[above][0]
            if use.is_mount_point and not specs.resources[other].spec.restores(str(path)):
                continue
            one, two = (
                specs.eligible_servers(specs.resources[n].spec.group) for n in (name, other)
            )
            if set(one) & set(two):
                message = f"{path} lies inside {above}, which resource {other!r} synchronises"
                if use.is_mount_point:
                    message += f": add {path.relative_to(above)} to that resource's `exclude`"
                yield specs.objects[ObjectRef("Resource", name)].problem(use.path, message, "E0306")
