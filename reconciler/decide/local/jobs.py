"""Decides which scheduled run (tick) of a job starts now, and which ticks are skipped.

Invariant: the job record's `through_wall` never decreases, and only later ticks are run. The
updated record is stored before the run begins. So no tick runs twice, even after a failover or a
clock change.
"""

from dataclasses import dataclass
from itertools import islice, takewhile

from reconciler.decide.actions import Write
from reconciler.decide.keys import Keys
from reconciler.decide.records.jobs import JobRecord
from reconciler.decide.snapshot import Snapshot
from specs.schedule import last_tick, next_tick, ticks_after

MAX_COUNTED = 1000


@dataclass(frozen=True, slots=True)
class JobStep:
    """A job's next step: the record to store, the run to start, and the number of skipped runs."""

    record: JobRecord
    tick: float | None = None
    skipped: int = 0


def rescheduled(record: JobRecord, schedule: str, wall: float) -> JobRecord:
    """Return the job's record with a new schedule, which applies only to times after `wall`."""
    through = max(record.through_wall, wall)
    later = next_tick(schedule, through) or 0.0
    return record.model_copy(
        update={"schedule": schedule, "through_wall": through, "next_wall": later}
    )


def next_step(record: JobRecord, wall: float, not_before: float) -> JobStep | None:
    """Return the job's next step; None if no scheduled run is due.

    If several runs are due, only the latest starts. It is skipped too if it was due before
    `not_before`.
    """
    schedule = record.schedule
    latest = last_tick(schedule, record.through_wall, wall)
    if latest is None:
        return None
    runs = latest >= not_before
    passed = takewhile(lambda tick: tick < latest, ticks_after(schedule, record.through_wall))
    skipped = min(MAX_COUNTED, len(list(islice(passed, MAX_COUNTED))) + (not runs))
    missed = 0 if runs else min(MAX_COUNTED, record.missed + skipped)
    new = rescheduled(record, schedule, latest).model_copy(update={"missed": missed})
    return JobStep(new, latest if runs else None, skipped)


def end_of_jobs(snapshot: Snapshot, keys: Keys) -> list[Write]:
    """Return the coordinator's writes that delete the records of jobs removed from the specs."""
    writes = []
    for name, stored in sorted(snapshot.jobs.items()):
        resource, job = snapshot.specs.resources.get(name), stored.record
        is_gone = resource is None or resource.spec.type != "job"
        if is_gone and snapshot.specs.revision > job.revision and not _is_active(snapshot, job):
            writes.append(Write(keys.job(name), None, stored.mod_revision))
    return writes


def _is_active(snapshot: Snapshot, job: JobRecord) -> bool:
    """Return whether the owner of the job's group still lists the job in its status."""
    owned = snapshot.ownerships.get(job.group)
    status = snapshot.group_status.get((owned.record.owner or "", job.group)) if owned else None
    return status is not None and any(one.name == job.resource for one in status.resources)
