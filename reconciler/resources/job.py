"""Runs a command on a schedule, on the server that owns the job's group.

Each job has a supervisor process (a runner), which runs either the job's latest command or an idle
placeholder program. A run is therefore frozen, killed and adopted like every other program of the
group. While its scheduler runs, the job is active even without a runner, because a run that cannot
start must not fail the group.
"""

import asyncio
from contextlib import suppress
from typing import Annotated, Any, ClassVar, Literal

from pydantic import Field

from reconciler.decide.local.jobs import next_step, rescheduled
from reconciler.decide.records.jobs import JobRecord, JobRun, RunOutcome
from reconciler.decide.records.readiness import LackCode
from reconciler.decide.wall_time import date_and_time
from reconciler.plugin import Place, StartLevel, type_field
from reconciler.ports.driver import Observation, Permit, PermitExpired, ResourceState
from reconciler.ports.host import HostError, RunnerState, StopPlan, Workload
from reconciler.ports.inventory import Need, StartCheck
from reconciler.ports.jobs import JobRecords
from reconciler.resources._checks import refuse_newer
from reconciler.resources._program import Program, ended
from reconciler.resources._stopping import (
    stop_runner,
)
from specs.declaration import live_field
from specs.program import DEFAULT_PATH, Command, ExitCodes
from specs.scalars import Duration, format_duration
from specs.schedule import Schedule

POLL_INTERVAL_S = 1.0
MAX_SLEEP_S = 30.0
LOOK_S, LONGEST_SLEEP_S = POLL_INTERVAL_S, MAX_SLEEP_S  # released names
"""The longest sleep before the scheduler reads the clock again.

The wall clock may be adjusted while a job waits for its next scheduled time.
"""

GRACE_SHARE = 0.6
OUTPUT_LIMIT = 2000
IDLE = Workload(("true",), {"PATH": DEFAULT_PATH})


class Job(Program):
    """A command that runs on a schedule, on the server that runs its group.

    Each scheduled time (tick) runs at most once in the whole cluster, because it is recorded in the
    store before the command starts. A run that fails, or that a stop or a crash interrupts, is
    shown in `status` and not repeated. It never makes the group fail or move.

    No run starts while the previous one is still running, the group is offline or paused, or the
    store is unreachable. Afterwards the most recent missed tick is run if it is at most `catchUp`
    old. Earlier ones are skipped.

    A job starts after the other resources of its group, and stops before them: a run gets SIGTERM,
    and is killed after 60 % of `stopTimeout`. The command finds `CLUSTER_GROUP`,
    `CLUSTER_RESOURCE`, `CLUSTER_SERVER`, `CLUSTER_EPOCH` and `CLUSTER_TICK` (seconds since 1970) in
    its environment.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Resource
    metadata: {name: web-report}
    spec:
      group: web
      type: job
      schedule: Mon..Fri 02:30
      command: [python3, /srv/report.py]
    ```
    """

    level: ClassVar[StartLevel] = StartLevel.JOB

    type: Literal["job"] = type_field("job", impact="resource")
    schedule: Schedule = live_field(
        "Schedule in the syntax of systemd's OnCalendar=. Times are in UTC unless a time zone is "
        "given.",
        example="Mon..Fri 02:30 Europe/Berlin",
    )
    command: Command = live_field(
        "Program and arguments. They are not passed through a shell.",
        example=["python3", "/srv/report.py"],
    )
    user: Annotated[str, Field(min_length=1)] | None = live_field(
        "User, by name or number, that the command runs as.",
        default=None,
        example="postgres",
        default_text="the agent's user",
    )
    catch_up: Annotated[Duration, Field(ge=1)] = live_field(
        "Maximum delay after its scheduled time at which a missed run is still started.",
        default=3600.0,
    )
    timeout: Annotated[Duration, Field(ge=1)] | None = live_field(
        "Timeout for one run. A run that exceeds it is killed and counts as failed.",
        default=None,
        example="30m",
        default_text="no limit",
    )
    success_exit_codes: ExitCodes = live_field("Exit codes that mean success.", default=(0,))

    async def observe(self, place: Place) -> Observation:
        view = await place.host.runners.observe(place.name)
        if place.jobs is not None and place.jobs.kept_at is not None:
            return Observation(ResourceState.ACTIVE, epoch=place.jobs.kept_at)
        if view.state is RunnerState.ABSENT:
            return Observation(ResourceState.INACTIVE)
        return Observation(ResourceState.ACTIVE, epoch=view.epoch)

    async def readiness(self, place: Place) -> StartCheck:
        user = [Need(LackCode.USER, self.user, compared=True)] if self.user else []
        program = self._needs_program(self.command[0])
        return await place.look_for(Need(LackCode.DIRECTORY, self.cwd), program, *user)

    async def activate(self, place: Place, permit: Permit) -> None:
        epoch = (await self.observe(place)).epoch
        refuse_newer(epoch, permit.epoch)
        if epoch != permit.epoch:
            permit.check()
            await self.deactivate(place, permit.epoch)
            await place.host.runners.start(place.name, IDLE, permit)

    async def deactivate(self, place: Place, epoch: int) -> None:
        plan = StopPlan(grace_s=self.stop_timeout * GRACE_SHARE)
        await stop_runner(place, place.host.runners, epoch, plan)

    async def changed(self, place: Place) -> None:
        await place.host.runners.changed(place.name)

    async def keep(self, place: Place, permit: Permit) -> None:
        if place.jobs is None:
            return
        place.jobs.kept_at = permit.epoch
        try:
            await _Scheduler(self, place, place.jobs, permit).run()
        finally:
            place.jobs.kept_at = None


class _Scheduler:
    """Schedules one job during one epoch.

    All its state is in the job's record and in the runner, so a restarted agent can continue.
    """

    def __init__(self, job: Job, place: Place, records: JobRecords, permit: Permit) -> None:
        self._job, self._place, self._records, self._permit = job, place, records, permit
        self._runners, self._clock = place.host.runners, place.clock
        self._pid: int | None = None  # of the run that was started here
        self._problem = ""  # why that run failed, if its exit code does not tell

    async def run(self) -> None:
        while True:
            try:
                pause_s = await self._step()
            except HostError as error:
                name, pause_s = self._place.name, MAX_SLEEP_S
                self._place.events.emit("resource_upkeep_failed", resource=name, reason=str(error))
            await self._clock.sleep(pause_s)

    async def _step(self) -> float:
        """Perform the next scheduling step. Return the seconds to sleep afterwards."""
        place, schedule, wall = self._place, self._job.schedule, self._clock.wall()
        record = self._records.read(place.name)
        if record is None or (record.schedule, record.group) != (schedule, place.group):
            known = record or JobRecord(resource=place.name, group="", schedule="", through_wall=0)
            new = rescheduled(known, schedule, wall)
            return 0.0 if await self._store(record, new, group=place.group) else POLL_INTERVAL_S
        if record.last is not None and record.last.outcome is RunOutcome.RUNNING:
            return 0.0 if await self._follow(record, record.last) else POLL_INTERVAL_S
        oldest = max(wall - self._job.catch_up, self._records.restored_wall())
        step = next_step(record, wall, oldest)
        if step is None:
            left_s = record.next_wall - wall
            return left_s if 0 < left_s < MAX_SLEEP_S else MAX_SLEEP_S
        if not self._permit.is_valid() or self._records.is_paused(place.group):
            return POLL_INTERVAL_S
        last = record.last if step.tick is None else self._new_run(step.tick)
        if not await self._store(record, step.record, last=last):
            return POLL_INTERVAL_S
        if step.skipped:
            self._emit("job_missed", ticks=step.skipped)
        if step.tick is not None:
            await self._start(step.tick)
        return 0.0

    def _new_run(self, tick: float) -> JobRun:
        self._pid, self._problem = None, ""
        return JobRun(
            tick_wall=tick,
            server=self._place.server,
            epoch=self._permit.epoch,
            started_wall=self._clock.wall(),
            log_from=len(self._log()),
        )

    async def _start(self, tick: float) -> None:
        name, epoch = self._place.name, self._permit.epoch
        self._emit("job_started", tick=date_and_time(tick))
        try:
            await self._runners.stop(name, epoch, StopPlan(grace_s=0.0))
            await self._runners.start(name, self._workload(tick), self._permit)
        except (HostError, PermitExpired) as error:
            self._problem = f"the command could not be started: {error}"
            with suppress(HostError, PermitExpired):  # then the next agent starts the job anew
                await self._runners.start(name, IDLE, self._permit)
        else:
            self._pid = (await self._runners.observe(name)).pid

    async def _follow(self, record: JobRecord, run: JobRun) -> bool:
        """Wait briefly for a running job to finish, or store the result of a finished run.

        Return False if the store refused the write.
        """
        name, limit = self._place.name, self._job.timeout
        view = await self._runners.observe(name)
        pid = run.pid or self._pid
        is_ours = run.epoch == view.epoch and pid is not None and pid == view.pid
        if view.state is RunnerState.LOST:
            await self._runners.kill(name, self._permit.epoch)
        if view.state is not RunnerState.RUNNING:
            return await self._finish(record, run, view.exit_code if is_ours else None)
        is_late = limit is not None and self._clock.wall() >= run.started_wall + limit
        if is_late and run.epoch == view.epoch and not self._records.is_paused(record.group):
            self._problem = f"the command was killed after {format_duration(limit or 0.0)}"
            await self._runners.kill(name, self._permit.epoch)
        if is_ours and run.pid is None:
            return await self._store(record, record, last=run.model_copy(update={"pid": pid}))
        with suppress(TimeoutError):
            async with asyncio.timeout(POLL_INTERVAL_S):
                await self._runners.changed(name, RunnerState.RUNNING)
        return True

    async def _finish(self, record: JobRecord, run: JobRun, code: int | None) -> bool:
        outcome, reason = RunOutcome.FAILED, self._problem or f"the command {ended(code)}"
        if code in self._job.success_exit_codes:
            outcome, reason = RunOutcome.SUCCEEDED, ""
        elif code is None and not self._problem:
            outcome, reason = RunOutcome.INTERRUPTED, f"the result on {run.server} is unknown"
        log = self._log() if run.epoch == self._permit.epoch else ""
        is_rotated = len(log) < run.log_from
        output = (log if is_rotated else log[run.log_from :])[-OUTPUT_LIMIT:]
        end = {"outcome": outcome, "reason": reason, "exit_code": code, "output": output}
        last = run.model_copy(update={**end, "ended_wall": self._clock.wall()})
        if not await self._store(record, record, last=last):
            return False
        if reason:
            self._emit("job_failed", reason=reason, output=output)
        else:
            self._emit(
                "job_succeeded", duration_ms=round((last.ended_wall - run.started_wall) * 1000)
            )
        return True

    def _workload(self, tick: float) -> Workload:
        job, place = self._job, self._place
        cluster = {
            "CLUSTER_TICK": f"{tick:.0f}",
            "CLUSTER_EPOCH": str(self._permit.epoch),
            "CLUSTER_SERVER": place.server,
            "CLUSTER_GROUP": place.group,
            "CLUSTER_RESOURCE": place.name,
        }
        environment = {"PATH": DEFAULT_PATH, **job.env, **cluster}
        return Workload(job.command, environment, job.cwd, job.user, log_limit_bytes=job.log_limit)

    def _log(self) -> str:
        return self._runners.log_tail(self._place.name, 2 * self._job.log_limit)

    async def _store(self, old: JobRecord | None, new: JobRecord, **changes: Any) -> bool:
        return await self._records.replace(old, new.model_copy(update=changes), self._permit.epoch)

    def _emit(self, name: str, **fields: object) -> None:
        place = self._place
        place.events.emit(name, group=place.group, resource=place.name, **fields)
