"""Collects the coordinator's store writes for pauses, drains, updates and shutdowns."""

from collections.abc import Iterator, Sequence

from reconciler.decide.actions import Reason, Write
from reconciler.decide.keys import Keys
from reconciler.decide.local.jobs import end_of_jobs
from reconciler.decide.maintenance.cluster_shutdown import plan_shutdown
from reconciler.decide.maintenance.cluster_stop import plan_stop_record
from reconciler.decide.maintenance.progress import Progress
from reconciler.decide.maintenance.rolling import plan_rolling
from reconciler.decide.maintenance.way_back import end_of_drains, plan_returns
from reconciler.decide.records.maintenance import CLUSTER, ProcedureKind
from reconciler.decide.roles.deleted import forget_deleted
from reconciler.decide.roles.promoted import record_promotions
from reconciler.decide.roles.unchecked import plan_marks
from reconciler.decide.snapshot import Snapshot
from reconciler.decide.wall_time import date_and_time

POLL_S = 0.5


def plan_maintenance(
    snapshot: Snapshot, keys: Keys, barrier: str | None, earlier: Sequence[Write], limit: int
) -> list[Write]:
    """Return the coordinator's maintenance writes that fit into the current transaction.

    The transaction already contains the `earlier` writes, and may have `limit` writes in total. The
    writes of one maintenance step are either all included, or all left to a later decision.
    """
    taken = {write.key for write in earlier}
    found: list[Write] = []
    for step in _steps(snapshot, keys, barrier):
        needed = {write.key for write in step}
        if not needed & taken and len(earlier) + len(found) + len(step) <= limit:
            found += step
            taken |= needed
    return found


def maintenance_due(snapshot: Snapshot) -> list[float]:
    """Return the times at which maintenance steps may become due."""
    ends = [stored.record.until_wall for stored in snapshot.pauses.values()]
    ends += [stored.record.until_wall for stored in snapshot.cordons.values()]
    if snapshot.returns or any(stored.record.is_open for stored in snapshot.procedures.values()):
        ends.append(snapshot.wall + POLL_S)
    return [snapshot.now + end - snapshot.wall for end in ends if end]


def _steps(snapshot: Snapshot, keys: Keys, barrier: str | None) -> Iterator[list[Write]]:
    yield from ([write] for write in plan_marks(snapshot, keys))  # before a pause can end
    yield from ([write] for write in _time_pauses(snapshot, keys))
    yield from ([write] for write in plan_stop_record(snapshot, keys))
    stored = snapshot.procedures.get(CLUSTER)
    if stored is not None and stored.record.is_open:
        is_shutdown = stored.record.kind is ProcedureKind.CLUSTER_SHUTDOWN
        yield (plan_shutdown if is_shutdown else plan_rolling)(Progress(snapshot, keys, stored))
    yield from end_of_drains(snapshot, keys)
    yield from plan_returns(snapshot, keys, barrier)
    yield from ([write] for write in forget_deleted(snapshot, keys))
    yield from ([write] for write in record_promotions(snapshot, keys))
    yield from ([write] for write in end_of_jobs(snapshot, keys))


def _time_pauses(snapshot: Snapshot, keys: Keys) -> Iterator[Write]:
    """Return writes that set the end time of new maintenance modes, and delete expired ones."""
    for name, stored in sorted(snapshot.pauses.items()):
        pause, key = stored.record, keys.pause(name)
        # The second condition ends it although the wall clock was set back.
        is_over = snapshot.wall >= pause.until_wall or snapshot.now >= stored.seen_at + pause.for_s
        if pause.resumed_by:
            event = Reason.of("pause_ended", target=pause.target, who=pause.resumed_by)
            yield Write(key, None, stored.mod_revision, event)
        elif not pause.until_wall:
            timed = pause.model_copy(update={"until_wall": snapshot.wall + pause.for_s})
            until = date_and_time(timed.until_wall)
            event = Reason.of(
                "pause_began", target=pause.target, until=until, who=pause.who, why=pause.why
            )
            yield Write(key, timed, stored.mod_revision, event)
        elif is_over:
            event = Reason.of("pause_expired", target=pause.target, who=pause.who)
            yield Write(key, None, stored.mod_revision, event)
