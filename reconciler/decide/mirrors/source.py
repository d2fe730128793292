"""Finds the authoritative side of a new, renamed or re-created mirror without a valid record.

If the resource was renamed, its old record is reused. Without an old record, the reports of both
sides decide, provided that they are unambiguous. In all other cases an operator must run `mirror
discard` or `mirror promote`.
"""

from collections.abc import Iterator, Mapping

from reconciler.decide.actions import Reason, Write
from reconciler.decide.keys import Keys
from reconciler.decide.mirrors.after_restore import holders_of, settle_mirrors
from reconciler.decide.mirrors.eligibility import claims_on, is_of_before
from reconciler.decide.mirrors.identity import (
    Reports,
    described,
    is_blank,
    is_undecided,
    mirror_status,
    reports_of,
    shares_disk,
)
from reconciler.decide.records import MirrorRecord
from reconciler.decide.records.mirror_status import MirrorStatus
from reconciler.decide.servers.store_life import first_epoch, generation, waiting
from reconciler.decide.snapshot import Snapshot
from specs.resource import Resource


def plan_mirror_records(snapshot: Snapshot, keys: Keys) -> list[Write]:
    """Return the coordinator's writes that record which side of a mirror has the valid data.

    Only one mirror is handled per decision, because handling it may move other records.
    """
    is_readable = not any(key.startswith(keys.mirror("")) for key in snapshot.unreadable)
    if is_readable and snapshot.mirror_status and waiting(snapshot) is None:
        if superseded := list(_superseded(snapshot, keys)):
            return superseded
        for name in sorted({name for _, name in snapshot.mirror_status}):
            resource = snapshot.specs.resources.get(name)
            if resource is not None and (writes := _decide(snapshot, keys, resource)):
                return writes
    return settle_mirrors(snapshot, keys)


def _superseded(snapshot: Snapshot, keys: Keys) -> Iterator[Write]:
    """Yield writes that delete the records left under a mirror's former names.

    After a rollback of the specs, such a record could name a side whose data is now stale.
    """
    resources = snapshot.specs.resources
    for name, old in sorted(snapshot.mirrors.items()):
        if name not in resources and any(
            new.mod_revision > old.mod_revision and shares_disk(old.record, new.record.disks or {})
            for other, new in snapshot.mirrors.items()
            if other in resources
        ):
            yield Write(keys.mirror(name), None, old.mod_revision)


def _decide(snapshot: Snapshot, keys: Keys, resource: Resource) -> list[Write]:
    if not is_undecided(snapshot, resource):
        return []
    name, reports = resource.metadata.name, reports_of(snapshot, resource)
    own, statuses = snapshot.mirrors.get(name), (mirror_status(snapshot, s, name) for s in reports)
    if any(s and (s.serving or s.store_generation != generation(snapshot)) for s in statuses):
        return []
    for former, stored in sorted(snapshot.mirrors.items(), key=lambda one: -one[1].mod_revision):
        if former == name or is_of_before(snapshot, stored.record):
            continue
        if holders := _heirs(stored.record, reports):
            # The records change places, so that none is lost when two mirrors swap their names.
            displaced = own.record.model_copy(update={"resource": former}) if own else None
            record = stored.record.model_copy(update={"resource": name, "servers": holders})
            return [
                Write(keys.mirror(former), displaced, stored.mod_revision),
                _write(snapshot, keys, resource, record, f"the disks belonged to mirror {former}"),
            ]
    sides = {server: status for server, status in reports.items() if status is not None}
    if len(sides) != 2:
        return []
    if own is not None and all(map(is_blank, sides.values())):
        return [Write(keys.mirror(name), None, own.mod_revision)]
    holders, why = _by_reports(sides, claims_on(snapshot, resource))
    if not holders:
        return []
    current, epoch = sides[holders[0]].generation, first_epoch(snapshot)
    record = MirrorRecord(resource=name, servers=holders, generation=current, epoch=epoch)
    return [_write(snapshot, keys, resource, record, why)]


def _heirs(record: MirrorRecord, reports: Reports) -> tuple[str, ...]:
    """Return the sides of a renamed mirror that hold the data described by its old `record`.

    Every disk in the record must be accounted for, because a missing disk may still be in use
    elsewhere.
    """
    found = []
    for side in record.servers:
        status = reports.get(side)
        if status is None:
            return ()
        if not status.fresh and record.generation in (status.generation, *status.pending):
            found.append(side)
        elif not status.fresh or not shares_disk(record, {side: status.disk or ""}):
            return ()
    return tuple(found)


def _by_reports(
    sides: Mapping[str, MirrorStatus], claims: list[MirrorRecord]
) -> tuple[tuple[str, ...], str]:
    """Return (the sides with the valid data, the reason), judged by the servers' reports.

    `claims` are earlier mirror records that refer to the same disks.
    """
    kept = [name for name, side in sides.items() if not is_blank(side) and not side.discard]
    if len(kept) == 1 and (only := sides[kept[0]]).consistent:
        if any(side.discard for side in sides.values()):
            return tuple(kept), "an operator discarded the data on the other side"
        # A disk that was mirrored before may be stale, and its blank peer a replacement.
        if only.fresh and all(kept[0] in record.servers for record in claims):
            return tuple(kept), "the other side's disk is blank"
    if len(kept) != 2 or any(side.fresh for side in sides.values()):
        return (), ""
    holders = holders_of(
        {n: s.model_copy(update={"unfit": ""}) if s.isolated else s for n, s in sides.items()}
    )
    known = {one for n in holders for one in (sides[n].generation, *sides[n].ancestors)}
    needed = {one.generation for one in claims} | {side.generation for side in sides.values()}
    return (holders if needed <= known else ()), "this side has the newest data generation"


def _write(
    snapshot: Snapshot, keys: Keys, resource: Resource, record: MirrorRecord, why: str
) -> Write:
    name, group = resource.metadata.name, resource.spec.group
    fields = described(resource, snapshot.specs.servers_of(group))
    reason = Reason.of(
        "mirror_source_chosen", resource=name, group=group, servers=list(record.servers), reason=why
    )
    stored, new = snapshot.mirrors.get(name), {**fields, "at_wall": snapshot.wall}
    expected = stored.mod_revision if stored else 0
    return Write(keys.mirror(name), record.model_copy(update=new), expected, reason)
