"""Defines the records of scheduled jobs and their runs."""

from enum import StrEnum

from reconciler.decide.records.base import Record


class RunOutcome(StrEnum):
    """The outcome of a job's run.

    INTERRUPTED means that its end was not observed: the group was stopped, or its server was lost.
    """

    RUNNING = "running"
    SUCCEEDED = "succeeded"
    FAILED = "failed"
    INTERRUPTED = "interrupted"


class JobRun(Record):
    """One run of a job, scheduled for the time `tick_wall`.

    `pid` is set once the program has started. `log_from` is the position in the resource's log at
    which the run's output begins.
    """

    tick_wall: float
    server: str
    epoch: int
    started_wall: float
    outcome: RunOutcome = RunOutcome.RUNNING
    pid: int | None = None
    log_from: int = 0
    ended_wall: float = 0.0
    exit_code: int | None = None
    reason: str = ""
    output: str = ""


class JobRecord(Record):
    """The scheduling state of a job (run/jobs/<resource>).

    No run that was scheduled at or before `through_wall` is ever started again. `next_wall` is the
    next scheduled time, or 0 if there is none. `missed` counts the runs that were skipped since the
    last run began, up to a limit. `revision` is the revision of the specs that the writer used.
    """

    resource: str
    group: str
    schedule: str
    through_wall: float
    next_wall: float = 0.0
    missed: int = 0
    revision: int = 0
    last: JobRun | None = None
