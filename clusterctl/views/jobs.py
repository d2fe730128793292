"""Describes the last and the next run of each scheduled job."""

from collections.abc import Iterator
from typing import Any

from clusterctl.views.group import iso
from clusterctl.views.liveness import is_proven_off
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records.jobs import JobRecord, JobRun, RunOutcome
from reconciler.decide.wall_time import CLOCK_SKEW_S, date_and_time


def last_run(job: JobRecord, records: StoredRecords) -> JobRun | None:
    """Return the job's last run.

    If the job was stopped, the run counts as ended even if its record says otherwise.
    """
    run, owned = job.last, records.groups.get(job.group)
    if run is None or run.outcome is not RunOutcome.RUNNING:
        return run
    is_owned = owned is not None and (owned.owner, owned.epoch) == (run.server, run.epoch)
    if owned is not None and is_owned and job.resource not in owned.stopped_resources:
        session = records.sessions.get(run.server)
        has_rebooted = session is not None and session.boot_id != owned.boot_id
        if not has_rebooted and not is_proven_off(run.server, records, owned.boot_id):
            return run
    return run.model_copy(update={"outcome": RunOutcome.INTERRUPTED, "reason": "job stopped"})


def job_json(job: JobRecord, records: StoredRecords) -> dict[str, Any]:
    run = last_run(job, records)
    return {
        "name": job.resource,
        "group": job.group,
        "schedule": job.schedule,
        "next": iso(job.next_wall),
        "missed": job.missed,
        "lastRun": _run_json(run) if run else None,
    }


def _run_json(run: JobRun) -> dict[str, Any]:
    return {
        "tick": iso(run.tick_wall),
        "server": run.server,
        "started": iso(run.started_wall),
        "ended": iso(run.ended_wall),
        "outcome": run.outcome.value,
        "exitCode": run.exit_code,
        "reason": run.reason,
        "output": run.output,
    }


def job_notes(records: StoredRecords, wall: float) -> Iterator[tuple[str, str, str]]:
    """Yield (object, message, next command) for each job that did not do its work."""
    for name, job in sorted(records.jobs.items()):
        run = last_run(job, records)
        text = _problem(job, run, wall)
        if run and run.outcome is RunOutcome.RUNNING and run.server not in records.sessions:
            text = (
                f"the outcome of its last run is unknown, because {run.server} has no store session"
            )
        if text:
            yield f"resource/{name}", text, f"clusterctl describe resource/{name}"


def _problem(job: JobRecord, run: JobRun | None, wall: float) -> str:
    if job.through_wall > wall + CLOCK_SKEW_S:
        text = (
            "a clock was ahead, so the job's scheduled runs are skipped until "
            f"{date_and_time(job.through_wall)}"
        )
        return f"{text}; to reset the schedule, rename the job"
    if job.missed:
        return f"scheduled runs skipped since the last run: {job.missed}"
    if run is None:
        return ""
    name = f"its run of {date_and_time(run.tick_wall)} on {run.server}"
    if run.outcome is RunOutcome.RUNNING and 0 < job.next_wall < wall - CLOCK_SKEW_S:
        return f"{name} is still running, and delays the next one"
    return f"{name} did not succeed: {run.reason}" if run.reason else ""
