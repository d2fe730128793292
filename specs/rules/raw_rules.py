"""Checks the resources that name the device of a disk without a file system."""

import json
import re
from collections.abc import Iterator

from specs.errors import SpecProblem, suggestion
from specs.instances import ONCE
from specs.raw_devices import DEVICES, device_path
from specs.resource import ResourceSpec
from specs.spec_set import ObjectRef, SpecSet

_NAMED = re.compile(rf"{DEVICES}/[\w.-]+(?:/[\w.-]+)?")


def check_raw_users(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield a problem for each resource that would start without a device that it names."""
    disks = {
        device_path(name, volume): name
        for name, resource in specs.resources.items()
        for volume in resource.spec.raw_volumes()
    }
    for name, resource in specs.resources.items():
        item, spec = specs.objects[ObjectRef("Resource", name)], resource.spec
        for field, path in _named(spec):
            if (disk := disks.get(path)) is None:
                text = f"no disk with `fileSystem: none` has the path {path}"
                yield item.problem(("spec", field), text + suggestion(path, disks), "E0201")
            elif (group := specs.resources[disk].spec.group) != spec.group:
                text = f"{path} exists only where group {group!r} runs: move {name!r} into it"
                yield item.problem(("spec", field), text, "E0332")
            elif spec.runs != ONCE:
                text = f"{path} exists only on the group's owner; remove `runs`"
                yield item.problem(("spec", field), text, "E0332")
            elif not _starts_after(specs, name, disk):
                text = f"{name!r} uses {path}, and must start after it: list {disk!r} in dependsOn"
                yield item.problem(("spec", field), text, "E0332")


def _named(spec: ResourceSpec) -> Iterator[tuple[str, str]]:
    """Yield (field, path) for each path of a raw device in a spec."""
    if DEVICES in spec.model_dump_json():
        for field, value in spec.to_json().items():
            yield from ((field, path) for path in sorted(set(_NAMED.findall(json.dumps(value)))))


def _starts_after(specs: SpecSet, name: str, disk: str) -> bool:
    def level(of: str) -> float:
        return float(getattr(specs.resources[of].spec, "level", "inf"))

    ahead, seen = [name], {name}
    while ahead:
        needs = specs.resources[one := ahead.pop()].spec.depends_on
        if disk in (needs or ()) or (needs is None and level(one) > level(disk)):
            return True
        new = {other for other in needs or () if other in specs.resources} - seen
        ahead += new
        seen |= new
    return False
