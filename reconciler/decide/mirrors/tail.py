"""Protects the last writes of an asynchronous mirror when its group is released.

Invariant: if the owner was primary at this epoch, it releases the group only in one of two cases.
Either its agent saw the secondary receive all writes, or the mirror's record names the primary as
the only current side. A restarted agent cannot rely on what its predecessor saw.
"""

from collections.abc import Iterator

from reconciler.decide.actions import Reason, Write
from reconciler.decide.keys import Keys
from reconciler.decide.mirrors.eligibility import side_of
from reconciler.decide.mirrors.identity import shares_disk
from reconciler.decide.records import MirrorRecord, Ownership
from reconciler.decide.snapshot import Snapshot, Stored

FEATURE = "mirror-tail"


def _served(snapshot: Snapshot, owned: Ownership) -> Iterator[tuple[str, Stored[MirrorRecord]]]:
    """Yield (side, record) for each asynchronous mirror whose primary was the group's owner.

    Every promotion writes its epoch into the record first.
    """
    for name, resource in sorted(snapshot.specs.resources_of(owned.group).items()):
        stored = snapshot.mirrors.get(name)
        if stored is None or stored.record.epoch != owned.epoch:
            continue
        mirror, side = resource.spec.mirror(), side_of(snapshot, resource, owned.owner or "")
        # The spec may say `sync` already, while the engine that was stopped did not.
        was_async = stored.record.async_group == owned.group or (mirror and mirror.asynchronous)
        if was_async and side and side in stored.record.servers:
            yield side, stored
    yield from _served_and_removed(snapshot, owned)


def _served_and_removed(
    snapshot: Snapshot, owned: Ownership
) -> Iterator[tuple[str, Stored[MirrorRecord]]]:
    """Yield (side, record) for each asynchronous mirror that was removed from the specs.

    Only mirrors for which the group's owner was primary are included. Their records still matter,
    because a rollback of the specs would bring them back into use.
    """
    owner, records = owned.owner or "", snapshot.mirrors
    sides = {n for n, one in snapshot.specs.server_groups.items() if owner in one.spec.servers}
    for name, stored in sorted(records.items()):
        record = stored.record
        was_served = (record.async_group, record.epoch) == (owned.group, owned.epoch)
        if not was_served or name in snapshot.specs.resources:
            continue
        newer = (one.record for one in records.values() if one.mod_revision > stored.mod_revision)
        is_renamed = any(shares_disk(record, one.disks or {}) for one in newer)
        mine = [side for side in record.servers if side == owner or side in sides]
        if len(mine) == 1 and not is_renamed:
            yield mine[0], stored


def keep_tail(snapshot: Snapshot, keys: Keys, ownership: Stored[Ownership]) -> Write | None:
    """Return the next mirror record to store before the group is released, or None.

    The record marks this side as the only current one, if an asynchronous secondary may lack the
    last writes.
    """
    group, epoch = ownership.record.group, ownership.record.epoch
    for side, stored in _served(snapshot, ownership.record):
        old = stored.record
        if old.servers == (side,) or snapshot.handed_over.get(old.resource) == epoch:
            continue
        new = old.model_copy(update={"servers": (side,), "at_wall": snapshot.wall})
        reason = Reason.of(
            "mirror_record_changed",
            group=group,
            resource=old.resource,
            epoch=epoch,
            servers=[side],
            generation=old.generation,
        )
        depends = ((keys.group(group), ownership.mod_revision),)
        return Write(keys.mirror(old.resource), new, stored.mod_revision, reason, depends)
    return None


def tail_depends(snapshot: Snapshot, keys: Keys, group: str) -> tuple[tuple[str, int], ...]:
    """Return the (key, revision) pairs of the records of the group's asynchronous mirrors.

    The transaction that releases the group must compare them, because the agent's cache may be
    stale.
    """
    names = {name for name, one in snapshot.mirrors.items() if one.record.async_group == group}
    for name, resource in snapshot.specs.resources_of(group).items():
        if (mirror := resource.spec.mirror()) is not None and mirror.asynchronous:
            names.add(name)
    return tuple(
        (keys.mirror(name), stored.mod_revision if (stored := snapshot.mirrors.get(name)) else 0)
        for name in sorted(names)
    )
