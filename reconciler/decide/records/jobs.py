"""Records the runs of jobs."""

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
    """One run, for the tick at `tick_wall`.

    `pid` is set once the program was executed, and `log_from` is where its output begins in the log
    of the resource.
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
    """run/jobs/<resource>: no tick up to `through_wall` is ever started again.

    `next_wall` is the next tick (0: the schedule has none). `missed` counts the ticks that were
    skipped since the last run began, up to a limit. `revision` is that of the writer's specs.
    """

    resource: str
    group: str
    schedule: str
    through_wall: float
    next_wall: float = 0.0
    missed: int = 0
    revision: int = 0
    last: JobRun | None = None
