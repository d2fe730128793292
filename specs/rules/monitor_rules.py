"""Checks the references of monitors to other objects, and their timings."""

from collections.abc import Iterator

from specs.errors import SpecProblem, suggestion
from specs.loading.yaml_text import Path
from specs.monitor import MonitorSpec
from specs.scalars import format_duration
from specs.spec_set import LoadedObject, ObjectRef, SpecSet

LONG_TIMEOUT = 3
"""A probe that hangs may delay the next ones, but not by more intervals than this."""


def check_monitors(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield problems for monitors that refer to unknown objects, or that could never probe."""
    for name, monitor in specs.monitors.items():
        item, spec = specs.objects[ObjectRef("Monitor", name)], monitor.spec
        yield from _objects(item, spec, specs)
        yield from _servers(item, spec, specs)
        yield from _groups(item, spec, specs)
        yield from _members(item, spec, specs)
        for field, message in spec.doubtful_defaults().items():
            if field not in spec.model_fields_set:
                yield item.problem(("spec", "type"), message, "W0665")
        if spec.timeout > spec.interval * LONG_TIMEOUT:
            message = (
                f"the timeout is more than {LONG_TIMEOUT} times the interval of "
                f"{format_duration(spec.interval)}: a probe that hangs delays all later probes"
            )
            yield item.problem(("spec", "timeout"), message, "W0606")


def _objects(item: LoadedObject, spec: MonitorSpec, specs: SpecSet) -> Iterator[SpecProblem]:
    named = [(("spec", "target"), spec.target), (("spec", "activeWith"), spec.active_with or "")]
    named += [(("spec", field), f"resource/{name}") for field, name in spec.resources()]
    for path, text in named:
        kind, slash, name = text.partition("/")
        if slash:
            yield from _exists(item, path, kind.capitalize(), name, specs)
    for field, name, volume in spec.volumes():
        found = specs.resources.get(name)
        mirror = found.spec.mirror() if found is not None else None
        names = [extent.name for extent in mirror.volumes if extent.name] if mirror else []
        if found is not None and volume not in names:
            message = f"{name!r} has no volume {volume!r}{suggestion(volume, names)}"
            yield item.problem(("spec", field), message, "E0201")
    wanted = spec.resource_types()
    for field, name in spec.resources():
        found = specs.resources.get(name)
        if wanted and found is not None and found.spec.type not in wanted:
            message = f"{name!r} is a {found.spec.type}; this monitor needs {' or '.join(wanted)}"
            yield item.problem(("spec", field), message, "E0207")
        elif found is not None and (lacking := spec.blind_to(found.spec)):
            message = f"{name!r} has no {lacking}, so this monitor has nothing to check"
            yield item.problem(("spec", field), message, "W0621")


def _groups(item: LoadedObject, spec: MonitorSpec, specs: SpecSet) -> Iterator[SpecProblem]:
    for field, name in spec.groups():
        yield from _exists(item, ("spec", field), "Group", name, specs)
        own = (one.spec for one in specs.resources.values() if one.spec.group == name)
        if name in specs.groups and not any(resource.addresses() for resource in own):
            message = f"group {name!r} has no address, so this monitor has nothing to check"
            yield item.problem(("spec", field), message, "W0621")


def _members(item: LoadedObject, spec: MonitorSpec, specs: SpecSet) -> Iterator[SpecProblem]:
    for number, name in enumerate(spec.members()):
        path = ("spec", "monitors", number)
        yield from _exists(item, path, "Monitor", name, specs)
        if (member := specs.monitors.get(name)) is None:
            continue
        if member.spec.members():
            message = f"{name!r} itself combines monitors: list only monitors that probe"
            yield item.problem(path, message, "E0207")
        elif spec.servers and member.spec.servers and not {*spec.servers} & {*member.spec.servers}:
            message = f"{name!r} does not run on any of the servers of this monitor"
            yield item.problem(path, message, "E0206")


def _servers(item: LoadedObject, spec: MonitorSpec, specs: SpecSet) -> Iterator[SpecProblem]:
    for number, server in enumerate(spec.servers or ()):
        yield from _exists(item, ("spec", "servers", number), "Server", server, specs)
    group = _group_of(spec.companion or "", specs)
    if spec.servers is None or group not in specs.groups:
        return
    if not set(spec.servers) & set(specs.eligible_servers(group)):
        message = f"none of these servers may run group {group!r}: this monitor would never probe"
        yield item.problem(("spec", "servers"), message, "E0206")


def _group_of(text: str, specs: SpecSet) -> str:
    kind, _, name = text.partition("/")
    if kind == "resource":
        resource = specs.resources.get(name)
        return resource.spec.group if resource else ""
    return name


def _exists(
    item: LoadedObject, path: Path, kind: str, name: str, specs: SpecSet
) -> Iterator[SpecProblem]:
    if ObjectRef(kind, name) not in specs.objects:
        yield item.problem(path, specs.why_missing(ObjectRef(kind, name)), "E0201")
