"""Checks the planned growth of mirrored disks against what their servers report.

A size that does not fit on one side is refused. Called by `device_rules`.

Shrinking or moving a disk is detected from the specs alone, by `specs.rules.volume_rules`.
"""

from collections.abc import Iterator, Mapping

from reconciler.decide.records import ServerFacts
from reconciler.decide.records.mirror_status import MirrorStatus
from reconciler.mirror.metadata import Geometry
from specs.errors import SpecProblem
from specs.resource import Mirror, Resource
from specs.scalars import format_size
from specs.spec_set import LoadedObject, SpecSet

Sides = Mapping[tuple[str, str], MirrorStatus]
"""Maps (server, resource) to what the server reports of its side."""

Facts = Mapping[str, ServerFacts]


def room_of(server: str, name: str, device: str, facts: Facts, sides: Sides) -> int | None:
    """Return the size of a mirror's device in bytes, or None if it is unknown.

    The engine's current report is preferred to the server's, which may be some minutes old.
    """
    side = sides.get((server, name))
    if side is not None and side.room:
        return side.room
    said = facts.get(server)
    found = said.storage.device(device) if said is not None and said.storage is not None else None
    return found.size if found is not None else None


def largest(rooms: Mapping[str, int | None]) -> str:
    """Return a phrase with the largest size that fits on all sides; "" if it is unknown."""
    known = [room for room in rooms.values() if room is not None]
    if not known or len(known) < len(rooms):
        return ""
    return f"; at most {format_size(min(known) // 4096 * 4096)} fits on both servers"


def check_growth(
    specs: SpecSet,
    item: LoadedObject,
    before: Resource,
    resource: Resource,
    facts: Facts,
    sides: Sides,
) -> Iterator[SpecProblem]:
    """Yield the problems with changing the size of an existing mirror."""
    was, now = before.spec.mirror(), resource.spec.mirror()
    if was is None or now is None:
        return
    name, servers = resource.metadata.name, specs.eligible_servers(resource.spec.group)
    known = [sides[s, name].size for s in servers if (s, name) in sides]
    size = max(known, default=was.size)
    path = ("spec", "size" if "size" in item.model.to_json()["spec"] else "volumes")
    if now.size < size:
        text = f"mirror {name} already has {format_size(size)} and cannot shrink"
        yield item.problem(path, text, "E0315")
    if now.size <= was.size:
        return
    if now.engine == "drbd":
        yield item.problem(path, "a mirror with engine: drbd cannot grow yet", "E0316")
    for server in servers:
        device = now.device_on(server)
        if device and room_of(server, name, device, facts, sides) is None:
            text = f"{server} has not reported the size of {device}; the device must exist first"
            yield item.problem(path, text, "E0316")
    for server in servers if now.two_servers else ():
        said = facts.get(server)
        if said is not None and said.storage is not None:
            yield from _more_room(server, item, min(size, now.size), now, said)


def _more_room(
    server: str, item: LoadedObject, size: int, now: Mirror, said: ServerFacts
) -> Iterator[SpecProblem]:
    """Warn if the server lacks the free space to grow the mirror's sparse files."""
    storage, more = said.storage, now.size - size
    if storage is None:
        return
    needed = Geometry().file_size(now.size) - Geometry().file_size(size)
    for field, file, bytes_more in (
        ("metadataFile", now.metadata, needed),
        ("size", now.file, more),
    ):
        free = storage.free_at(file) if file else None
        if free is not None and free < bytes_more:
            text = f"{file} needs {bytes_more} more bytes, but {server} has {free} free"
            yield item.problem(("spec", field), text, "W0612", at="key")
