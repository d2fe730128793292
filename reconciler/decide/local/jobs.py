"""Decides which tick of a job runs now, and which ones are skipped.

Invariant: `through_wall` never decreases, and a run is for a tick later than it. The new record is
stored before the run begins, so no tick runs twice, whatever servers and clocks do.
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
    """A job's next step: the record to store, the `tick` to run then, and the `skipped` count."""

    record: JobRecord
    tick: float | None = None
    skipped: int = 0


def rescheduled(record: JobRecord, schedule: str, wall: float) -> JobRecord:
    """Return the record for a schedule that counts from now on."""
    through = max(record.through_wall, wall)
    later = next_tick(schedule, through) or 0.0
    return record.model_copy(
        update={"schedule": schedule, "through_wall": through, "next_wall": later}
    )


def next_step(record: JobRecord, wall: float, not_before: float) -> JobStep | None:
    """Return the job's next step; None if nothing is due.

    Of all ticks that have passed only the last one runs, unless it is before `not_before`.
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
    """Delete the records of jobs that newer specs do not have. The coordinator calls this."""
    writes = []
    for name, stored in sorted(snapshot.jobs.items()):
        resource, job = snapshot.specs.resources.get(name), stored.record
        is_gone = resource is None or resource.spec.type != "job"
        if is_gone and snapshot.specs.revision > job.revision and not _is_active(snapshot, job):
            writes.append(Write(keys.job(name), None, stored.mod_revision))
    return writes


def _is_active(snapshot: Snapshot, job: JobRecord) -> bool:
    """Return whether the owner of its group has not stopped the job yet."""
    owned = snapshot.ownerships.get(job.group)
    status = snapshot.group_status.get((owned.record.owner or "", job.group)) if owned else None
    return status is not None and any(one.name == job.resource for one in status.resources)
