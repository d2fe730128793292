"""Handles live migration, which moves a group without stopping its virtual machines.

The coordinator names the target server when it asks the owner to release the group. The owner
migrates the machines, and then transfers the ownership itself in one write. A separate release and
grant would keep the machines paused for longer.

Invariants: the owner transfers the group only when it no longer runs any part of it. Migrated
memory is resumed only at the epoch of that transfer, because later it could be older than the
disks.
"""

from dataclasses import replace

from reconciler.decide.actions import Reason, Write
from reconciler.decide.keys import Keys
from reconciler.decide.mirrors.hybrid import next_epoch
from reconciler.decide.ownership.case import ownership_write
from reconciler.decide.ownership.grant import proven_resources
from reconciler.decide.ownership.placement import availability
from reconciler.decide.ownership.preparation import likely_taker
from reconciler.decide.ownership.withheld import stopped_by_operator, stopped_with, with_left
from reconciler.decide.records import Candidate, Ownership, Proof, Release, Wanted
from reconciler.decide.servers.expiry import granted_terms
from reconciler.decide.servers.membership import session_of
from reconciler.decide.servers.store_life import first_epoch
from reconciler.decide.snapshot import Snapshot


def target_of(snapshot: Snapshot, record: Ownership) -> str:
    """Return the target of a live migration of the group; "" if it has to stop first."""
    resources = snapshot.specs.resources_of(record.group).values()
    if record.wanted is Wanted.OFFLINE or record.partial or not resources:
        return ""
    if not all(resource.spec.migrates for resource in resources):
        return ""
    return likely_taker(snapshot, record.group, record) or ""


def receives_at(snapshot: Snapshot, record: Ownership) -> int:
    """Return the epoch at which this server will receive the group by live migration, or 0."""
    coming = record.releasing and record.migrates_to == snapshot.me
    return record.epoch + 1 if coming else 0


def resumes(snapshot: Snapshot, record: Ownership) -> bool:
    """Return whether this server should resume the virtual machines that were migrated to it.

    It does so only if the previous owner transferred the group. Otherwise the migrated state may be
    stale.
    """
    return record.migrated and record.owner == snapshot.me


def hand_over(snapshot: Snapshot, keys: Keys, release: Release) -> Write | None:
    """Return the write that hands this server's group to the target of its live migration.

    It replaces `release`. None means that the target can no longer take the group, so it has to be
    released.
    """
    group = release.group
    record = snapshot.ownerships[group].record
    to = record.migrates_to
    session = session_of(snapshot, to)
    epoch = next_epoch(snapshot, group, max(record.epoch, first_epoch(snapshot)))
    if session is None or availability(snapshot, to) is not None or epoch != record.epoch + 1:
        return None
    withheld = with_left(snapshot, record, release)
    changes = {
        "epoch": epoch,
        "owner": to,
        "boot_id": session.record.boot_id,
        "incarnation": session.record.incarnation,
        "releasing": False,
        "migrates_to": "",
        "migrated": True,
        "proof": Proof.RELEASED,
        "previous_owner": snapshot.me,
        "since_wall": snapshot.wall,
        "decided_by": snapshot.me,
        "candidates": (
            Candidate(server=to, eligible=True, reason="the group was live-migrated there"),
        ),
        "proven": proven_resources(snapshot, record),
        "withheld": withheld,
        "stopped_resources": stopped_with(stopped_by_operator(record), withheld),
        **granted_terms(snapshot, record.group, record.on_store_loss, session.record),
    }
    reason = Reason.of(
        "group_granted",
        group=group,
        server=to,
        epoch=epoch,
        previous_owner=snapshot.me,
        proof=Proof.RELEASED.value,
        reason=f"{record.cause}; the group was live-migrated without a stop",
        candidates=[f"{to}: the group was live-migrated there"],
    )
    new = record.model_copy(update=changes)
    write = ownership_write(snapshot, keys, group, new, reason)
    # Like the coordinator's writes: not to a server that is being fenced, and not by one.
    slot, life, own = snapshot.fence_slot, snapshot.store_life, snapshot.own_session
    fence = snapshot.fences.get(to)
    depends = (
        (keys.fence_slot, slot.mod_revision if slot else 0),
        (keys.store_life, life.mod_revision if life else 0),
        (keys.session(snapshot.me), own.mod_revision if own else 0),
        (keys.fence(to), fence.mod_revision if fence else 0),
    )
    return replace(write, depends=(*write.depends, *depends))
