"""Wizard step 6: lists the group's monitors, and suggests monitors for unmonitored resources."""

from collections.abc import Iterator
from itertools import chain
from typing import Any

from clusterctl.planning.edits import Content
from clusterctl.web.console.configure.form import blank
from clusterctl.web.console.configure.workspace import Workspace
from clusterctl.web.console.wizard.group import group_rows
from specs.loading.load import SpecSet, TypeCatalogue
from specs.resource import Resource

_MAX_NAME_LENGTH = 63
_BY_TYPE = {"floating-ip": "address", "virtual-machine": "virtual-machine"}


def suggestions(specs: SpecSet, group: str, types: TypeCatalogue) -> dict[str, dict[str, Any]]:
    """Return specs of monitors by name, for the resources that no monitor watches."""
    monitors = [one.spec for one in specs.monitors.values()]
    watched = {one.target for one in monitors}
    watched |= {f"resource/{name}" for _, name in chain(*(one.resources() for one in monitors))}
    found = {}
    for resource in specs.resources_of(group):
        name = resource.metadata.name
        if f"resource/{name}" not in watched and (probe := next(_probes(resource, types), None)):
            # A restart in place does not fix a disk.
            recovery = {"restarts": 0 if probe["type"] == "disk" else 1, "failovers": 1}
            spec = {**probe, "target": f"resource/{name}", "interval": "10s", "recovery": recovery}
            found[f"{name[: _MAX_NAME_LENGTH - len('-check')]}-check"] = spec
    return found


def _probes(resource: Resource, types: TypeCatalogue) -> Iterator[dict[str, Any]]:
    """Yield the ways to monitor a resource, the most informative first."""
    spec, own = resource.spec, {"resource": resource.metadata.name}
    if served := getattr(spec, "started_when", None):
        yield {"type": "tcp", "addresses": [served.address], "port": served.port}
    if spec.type in _BY_TYPE:
        yield {"type": _BY_TYPE[spec.type], **own}
    for name in types.names("monitor"):
        if getattr(types.monitor_model(name), "watches", None) == spec.type:
            yield {"type": name, **own}
    if spec.system_unit:
        yield {"type": "service", **own}
    if spec.has_main_process:
        yield {"type": "process", **own}
    if spec.raw_volumes() or any(use.is_mount_point for use in spec.uses()):
        yield {"type": "disk", **own}


def _open_suggestions(space: Workspace) -> dict[str, dict[str, Any]]:
    found = suggestions(space.specs, space.draft.group, space.types)
    return {name: spec for name, spec in found.items() if f"Monitor/{name}" not in space.contents}


async def values(space: Workspace) -> dict[str, Any]:
    return {
        "rows": group_rows(space, "Monitor"),
        "topics": [f"monitor/{name}" for name in space.types.names("monitor")],
        "suggestions": _open_suggestions(space),
    }


async def act(space: Workspace) -> str:
    chosen = {
        f"Monitor/{name}": Content(text=blank("Monitor", name, **spec))
        for name, spec in _open_suggestions(space).items()
        if name in space.posted.get("monitor", ())
    }
    await space.save(chosen)
    return "/wizard/7" if "continue" in space.posted else space.home
