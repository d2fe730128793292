"""Computes what each revision of the specs changed."""

from dataclasses import replace

from clusterctl.client.connection import Connection
from reconciler.spec_revisions import Revision, StoredSet, join_manifest, load_stored
from specs.diff import ChangeKind, ObjectChange, diff
from specs.loading.load import TypeCatalogue


def changes_between(
    old: StoredSet, new: StoredSet, types: TypeCatalogue
) -> tuple[ObjectChange, ...]:
    """Return the changes field by field. Only objects whose texts differ are parsed."""

    def differing(one: StoredSet, other: StoredSet) -> StoredSet:
        found = {name: o for name, o in one.objects.items() if other.objects.get(name) != o}
        return replace(one, objects=found)

    return diff(load_stored(differing(old, new), types), load_stored(differing(new, old), types))


async def changed_objects(connection: Connection) -> dict[int, dict[str, ChangeKind]]:
    """Return the changed objects of each revision whose previous revision is still stored."""
    store, keys, timeout_s = connection.store, connection.keys, connection.settings.timeout_s
    listed = await store.list(keys.revisions, timeout_s=timeout_s)
    revisions = [Revision.from_bytes(item.value) for item in listed.items]
    pieces = await store.list(keys.manifest(""), timeout_s=timeout_s)
    content = {item.key: item.value for item in pieces.items}
    chunks = {one.revision: set(map(keys.manifest, one.chunks)) for one in revisions}
    chunks[0] = set()
    found: dict[int, dict[str, ChangeKind]] = {}
    for one in revisions:
        before, after = chunks.get(one.parent), chunks[one.revision]
        if before is None or not before ^ after <= content.keys():
            continue
        old = join_manifest(content[key] for key in before - after)
        new = join_manifest(content[key] for key in after - before)
        found[one.revision] = {
            name: "added" if name not in old else "removed" if name not in new else "changed"
            for name in sorted({*old, *new})
            if old.get(name) != new.get(name)
        }
    return found
