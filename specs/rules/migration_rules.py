"""Checks resources that use live migration."""

from collections.abc import Iterator

from specs.errors import SpecProblem
from specs.spec_set import ObjectRef, SpecSet


def check_migrations(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield the problems of resources that use live migration.

    The migration port may already be in use, or another resource may force the group to stop.
    """
    receiving = {
        name: resource for name, resource in specs.resources.items() if resource.spec.migrates
    }
    seen: list[tuple[str, int, set[str]]] = []
    for name, resource in receiving.items():
        item = specs.objects[ObjectRef("Resource", name)]
        group, port = resource.spec.group, resource.spec.migration_port
        if group not in specs.groups:
            continue
        servers = set(specs.eligible_servers(group))
        for other, taken, theirs in seen:
            if port and port == taken and (both := sorted(servers & theirs)):
                there = specs.objects[ObjectRef("Resource", other)]
                text = (
                    f"port {port} is already used by resource {other!r} "
                    f"({there.source}:{there.line}) on {both[0]}"
                )
                yield item.problem(("spec", "migration"), text, "E0309")
                break
        seen.append((name, port, servers))
        fixed = [r.metadata.name for r in specs.resources_of(group) if not r.spec.migrates]
        if fixed:
            text = (
                f"{name} will be stopped at every move, because "
                f"{', '.join(fixed)} cannot be live-migrated"
            )
            yield item.problem(("spec", "migration"), text, "W0619", at="key")
