"""Plans a change of one stored object, and notices when somebody else has changed it first."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from difflib import unified_diff

from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import Ref, no_such, refs_of
from clusterctl.planning.changes import override_command
from clusterctl.planning.plan import Plan, Request, make_plan
from clusterctl.text.table import clean
from clusterctl.views.stored import StoredRecords
from reconciler.repository import Conflict, StoredObject, StoredSet, source_of
from specs.editing.assignments import Assignment, assign
from specs.loading.load import LoadedObject, SpecSet, TypeCatalogue


class EditConflict(Failure):
    """Somebody else has changed the object. The message shows both versions."""

    def __init__(self, ref: Ref, base: StoredObject, now: StoredSet, mine: LoadedObject) -> None:
        theirs = now.objects.get(str(ref))
        last = f"now r{now.revision}" + (f", by {now.info.author}" if now.info else "")
        lines = [
            f"{ref.short} was {'changed' if theirs else 'removed'} while you edited it ({last})"
        ]
        if theirs is not None:
            lines += ["theirs:", *_differences(base, theirs)]
        lines += ["yours:", *_differences(base, mine)]
        super().__init__("\n".join(map(clean, lines)), ExitCode.CONFLICT)
        self.revision, self.theirs = now.revision, theirs


def _differences(old: StoredObject, new: StoredObject | LoadedObject) -> Iterator[str]:
    before, after = ({"": one.text, **one.files} for one in (old, new))
    for name in sorted({*before, *after}):
        one, other = (texts.get(name, "").splitlines() for texts in (before, after))
        for line in list(unified_diff(one, other, lineterm="", n=1))[2:]:
            yield f"  {line} {name}".rstrip() if line.startswith("@@") else f"  {line}"


async def plan_assignments(
    connection: Connection,
    ref: Ref,
    assignments: Sequence[Assignment],
    types: TypeCatalogue,
    *,
    stop: bool = False,
) -> Plan:
    """Plan to set fields on the object's current version, keeping all its other fields."""
    stored = await connection.repository.read()
    item = stored_object(stored, ref)
    given = assign(replace(source_of(ref.short, item), stored=False), assignments, types)
    _the_object(given, ref)
    return await _plan_at(connection, stored, Request(given, item.source, stop=stop), types)


async def plan_edit(
    connection: Connection,
    ref: Ref,
    base: StoredObject,
    given: SpecSet,
    types: TypeCatalogue,
    *,
    stop: bool = False,
) -> Plan:
    """Plan to replace an object with its edited version.

    Raises `EditConflict` if the stored object has changed since it was read as `base`.
    """
    mine, stored = _the_object(given, ref), await connection.repository.read()
    if stored.objects.get(str(ref)) != base:
        raise EditConflict(ref, base, stored, mine)
    return await _plan_at(connection, stored, Request(given, base.source, stop=stop), types)


def stored_object(stored: StoredSet, ref: Ref) -> StoredObject:
    """Return the stored object.

    If it does not exist, raise `Failure` (2) suggesting a similar name.
    """
    if str(ref) not in stored.objects:
        raise no_such(ref, refs_of(stored.objects))
    return stored.objects[str(ref)]


def refuse_followed(ref: Ref, item: StoredObject, records: StoredRecords) -> None:
    """Raise `Failure` (4) if the object is managed by `clusterctl sync`."""
    status = records.sync_status
    if status is not None and item.source == status.source:
        text = clean(f"{ref.short} is synced from {status.origin}: change it there, or override it")
        raise Failure(text, ExitCode.CONFLICT, override_command(ref.short))


def _the_object(given: SpecSet, ref: Ref) -> LoadedObject:
    if [str(one) for one in given.objects] != [str(ref)]:
        message = f"the result must be {ref.short} and nothing else: kind and name cannot change"
        raise Failure(message, ExitCode.USAGE, "add other objects with clusterctl apply -f FILE")
    return next(iter(given.objects.values()))


async def _plan_at(
    connection: Connection, stored: StoredSet, request: Request, types: TypeCatalogue
) -> Plan:
    plan = await make_plan(connection, request, types)
    if plan.revision != stored.revision:
        raise Conflict(f"somebody applied r{plan.revision} in the meantime")
    return plan
