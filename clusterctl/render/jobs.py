"""Prints the table of jobs in `status`."""

from clusterctl.text.style import Style
from clusterctl.text.table import age, clean, since, table
from clusterctl.views.jobs import last_run
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records.jobs import JobRun, RunOutcome

_MARKS = {RunOutcome.SUCCEEDED: "done", RunOutcome.INTERRUPTED: "warning"}
_OUTPUT_WIDTH = 60


def job_lines(records: StoredRecords, wall: float, style: Style) -> list[str]:
    """Return the lines of the job table, preceded by an empty line.

    No lines if there are no jobs.
    """
    rows = []
    for name, job in sorted(records.jobs.items()):
        due = f"in {age(job.next_wall - wall)}" if job.next_wall > wall else "due"
        run = _cells(last_run(job, records), wall, style)
        rows.append((name, due if job.next_wall else "never", *run))
    headers = ("JOB", "NEXT", "LAST RUN", "AGO", "ON", "EXIT", "OUTPUT")
    return ["", *table(headers, rows)] if rows else []


def _cells(run: JobRun | None, wall: float, style: Style) -> tuple[str, ...]:
    if run is None:
        return ("-",) * 5
    return (
        style.mark(_MARKS.get(run.outcome, run.outcome), run.outcome),
        since(run.started_wall, wall),
        run.server,
        "-" if run.exit_code is None else str(run.exit_code),
        clean(run.output.strip().rpartition("\n")[2])[:_OUTPUT_WIDTH],
    )
