"""Checks whether the volumes of mirrored disks fit, and whether a change leaves their data in
place. It is used both to check new specs and to compare them with the stored specs."""

from collections.abc import Iterator

from specs.errors import SpecProblem
from specs.scalars import format_size
from specs.spec_set import ObjectRef, SpecSet
from specs.volume_layout import move, needed


def check_volumes(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield problems for duplicate volume names, and for disks that are larger than their volumes.

    The last volume extends to the end of its disk. On a larger disk, it would take up space that a
    volume added later may need.
    """
    for name, resource in specs.resources.items():
        mirror = resource.spec.mirror()
        if mirror is None:
            continue
        item = specs.objects[ObjectRef("Resource", name)]
        seen: dict[str, int] = {}
        for number, extent in enumerate(mirror.volumes):
            first = seen.setdefault(extent.name, number)
            if first != number:
                text = f"volume {first + 1} of this disk is already named {extent.name!r}"
                yield item.problem(("spec", "volumes", number, "name"), text, "E0314")
        total = needed(mirror.volumes)
        if total != mirror.size:
            text = (
                f"the volumes need {format_size(total)} (each begins at a whole MiB), but size is "
                f"{format_size(mirror.size)}: leave size out"
            )
            yield item.problem(("spec", "size"), text, "E0314")


def check_moves(old: SpecSet, new: SpecSet) -> Iterator[SpecProblem]:
    """Yield a problem for each volume whose data the change from `old` to `new` would displace.

    The problems are sorted by name.
    """
    for name, resource in new.resources.items():
        before = old.resources.get(name)
        was, now = before.spec.mirror() if before else None, resource.spec.mirror()
        if was is None or now is None or was.volumes == now.volumes:
            continue
        found = move(was.volumes, now.volumes)
        if found is None:
            continue
        item = new.objects[ObjectRef("Resource", name)]
        divided = bool(now.volumes and now.volumes[0].name)
        if not divided:
            yield item.problem(("spec", "size"), found.text, "E0315")
        elif found.number is None:
            yield item.problem(("spec", "volumes"), found.text, "E0315", at="key")
        else:
            yield item.problem(("spec", "volumes", found.number), found.text, "E0315")
