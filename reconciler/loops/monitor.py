"""Runs one monitor on this server: schedules its probes and takes its recovery steps."""

import asyncio
import hashlib
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from types import MappingProxyType

from reconciler.decide.local.machine_actions import MachineAction
from reconciler.decide.local.monitor_recovery import Step, groups_of, judge, obstacles_to
from reconciler.decide.obstacle import Obstacle
from reconciler.decide.records import (
    MonitorState,
    MonitorStatus,
    OperationKind,
    Phase,
    Requester,
)
from reconciler.decide.records.maintenance import CLUSTER, ProcedureState, ProcedureStep
from reconciler.decide.snapshot import Snapshot, Specs
from reconciler.loops.act import wait_for
from reconciler.loops.asking import ask
from reconciler.loops.group_runner import GroupRunner
from reconciler.loops.recovery_script import RunScript, run_script, until_restarted
from reconciler.loops.state import AgentState
from reconciler.ports.host import HostError
from reconciler.ports.probes import ProbeUnavailable, Sample
from specs.instances import plain_name
from specs.monitor import DELAY_WARNING, Monitor
from specs.scalars import format_duration

POLL_INTERVAL_S = 1.0
GRACE_S = 15.0
"""Extra time beyond the probe's own timeout, which the probe process enforces."""

STORE_WAIT_S = 5.0
REPUBLISH_S = 60.0
"""How often a status that differs only in its times is stored."""

WOKEN_GAP_S = 0.25
"""The minimum time between two probes, however many events trigger one."""


class MonitorRun:
    """Runs one monitor.

    `earlier` is the monitor's last known status on this server; its counters are kept if the spec
    is unchanged. `others` are all monitors that run on this server. `offset_s` is added to the
    start delay.
    """

    def __init__(
        self,
        monitor: Monitor,
        state: AgentState,
        runners: Callable[[], Mapping[str, GroupRunner]],
        take_sample: Callable[[Monitor, Specs], Awaitable[Sample]],
        is_stored: Callable[[MonitorStatus], bool],
        earlier: MonitorStatus | None,
        run_script: RunScript,
        others: Mapping[str, "MonitorRun"] = MappingProxyType({}),
        offset_s: float = 0.0,
    ) -> None:
        self.name, self._monitor, self._spec = monitor.metadata.name, monitor, monitor.spec
        self._state, self._runners = state, runners
        self._take_sample, self._is_stored = take_sample, is_stored
        self._run_script = run_script
        self._others, self.members = others, self._spec.members()
        self._delay_s = self._spec.start_delay + offset_s
        self._not_before = state.clock.now() + self._delay_s
        self.probed_at = self._stepped_at = float("-inf")
        self._grace_began: float | None = None
        self._served_since: float | None = None  # the start after which a probe was healthy
        self._is_woken = False
        self._alarm = asyncio.Event()
        self._reported_waiting = ""
        digest = _digest(monitor)
        fresh = MonitorStatus(
            monitor=self.name,
            server=state.me,
            type=self._spec.type,
            target=self._spec.target,
            spec=digest,
            revision=state.specs.revision if state.specs else 0,
            since_wall=state.clock.wall(),
        )
        if earlier is not None and earlier.spec == digest:
            # A step that was under way ended with the earlier agent, but it stays counted.
            self.status = earlier.model_copy(update=_IDLE)
        else:
            self.status = fresh
        self._publish(self.status)

    async def run(self) -> None:
        """Run the monitor's probes one after the other. Never returns."""
        due, is_early, was_failing = 0.0, False, False
        while True:
            since = await self._until_due()
            began, self._is_woken = self._state.clock.now(), False
            stalls = self._state.stalls()
            sample = self._with_grace(self._with_start(await self._sample(), since), began)
            took = self._state.clock.now() - began
            # Ignore a probe that overlaps a start, a stop or a freeze, or failed during a stall.
            frozen = self._state.peers.view().was_frozen(began)
            frozen |= sample.healthy is not True and self._state.stalls() != stalls
            # Events must not use up the retries: a lasting failure counts once in each interval.
            if not (is_early and was_failing and sample.healthy is False):
                due = began + self._spec.interval
                if since == self._online_since() and not frozen and not self._is_stale(sample):
                    self.probed_at, was_failing = began, sample.healthy is False
                    await self._take_in(sample, took)
            is_early = await self._pause(sample, began, due, since)

    def wake(self) -> None:
        """Probe soon, without waiting for the end of the interval."""
        self._is_woken = True
        self._alarm.set()

    # -- when --------------------------------------------------------------------------------

    async def _until_due(self) -> float:
        """Wait until the monitor may start probing.

        That is after the start delay and, for an active monitor, once the group or resource that it
        is tied to is online here. Return the time at which that group or resource came online.
        """
        clock = self._state.clock
        while True:
            since = self._online_since()
            if since is None:
                self._grace_began = None
                self._note_offline()
                await clock.sleep(self._state.next_look(POLL_INTERVAL_S))
                continue
            due = max(self._not_before, since + self._delay_s)
            if clock.now() >= due:
                return since
            await clock.sleep(min(due - clock.now(), POLL_INTERVAL_S))

    async def _pause(self, sample: Sample, began: float, until: float, since: float) -> bool:
        """Wait until the next probe is due, or the monitor's group or resource stops or restarts.

        Return True if an event ended the wait early.
        """
        clock = self._state.clock
        watch = asyncio.create_task(self._watch(sample.changed)) if sample.changed else None
        try:
            while clock.now() < until and self._online_since() == since:
                if self._is_woken:
                    await clock.sleep(max(0.0, min(began + WOKEN_GAP_S, until) - clock.now()))
                    return clock.now() < until
                self._alarm.clear()
                look_s = self._state.next_look(POLL_INTERVAL_S)
                await wait_for(self._state, self._alarm, min(until - clock.now(), look_s))
        finally:
            if watch is not None:
                watch.cancel()
        return False

    async def _watch(self, changed: Callable[[], Awaitable[object]]) -> None:
        with suppress(ProbeUnavailable, HostError):  # the interval still brings the next probe
            await changed()
            self.wake()

    def _online_since(self) -> float | None:
        """Return the monotonic time since which this monitor may probe, or None if it may not."""
        companion = self._spec.companion
        if companion is None:
            return float("-inf")
        runner = self._runner_of(companion)
        if runner is None or not runner.is_settled:
            return None
        kind, _, name = companion.partition("/")
        if kind == "resource" and not runner.runs(name):
            return None
        return runner.settled_at

    def _runner_of(self, text: str) -> GroupRunner | None:
        kind, _, name = text.partition("/")
        if kind == "resource" and self._state.specs is not None:
            resource = self._state.specs.resources.get(name)
            name = resource.spec.group if resource else ""
        return self._runners().get(name)

    def _note_offline(self) -> None:
        """Report the monitor as OFFLINE, unless its group is only being restarted locally."""
        runner = self._runner_of(self._spec.companion or "")
        if runner is not None and runner.phase is Phase.ONLINE:
            return
        if self.status.state is not MonitorState.OFFLINE:
            update = {
                "state": MonitorState.OFFLINE,
                "failures": 0,
                "healthy": 0,
                "warning": False,
                "result": "",
                "waiting": "",
                "reason": f"{self._spec.companion} is not online on this server",
                "since_wall": self._state.clock.wall(),
            }
            self._publish(self.status.model_copy(update=update))

    # -- what --------------------------------------------------------------------------------

    async def _sample(self) -> Sample:
        specs = self._state.specs
        if specs is None:
            return Sample(None, "this server has not read the cluster's specs yet")
        probe = asyncio.ensure_future(self._take_sample(self._monitor, specs))
        limit = asyncio.ensure_future(self._state.clock.sleep(self._spec.timeout + GRACE_S))
        try:
            await asyncio.wait({probe, limit}, return_when=asyncio.FIRST_COMPLETED)
            if not probe.done():
                return Sample(None, "the probe did not finish within its timeout")
            return probe.result()
        except (ProbeUnavailable, HostError) as error:
            return Sample(None, str(error))
        finally:
            for task in (probe, limit):
                task.cancel()
            await asyncio.gather(probe, limit, return_exceptions=True)

    def _with_start(self, sample: Sample, since: float) -> Sample:
        """Apply the startup grace period to a failed probe, as the target may be starting."""
        if sample.healthy:
            self._served_since = since
        elif sample.start_grace_s and self._served_since != since:
            return replace(sample, grace_s=sample.start_grace_s)
        return sample

    def _with_grace(self, sample: Sample, now: float) -> Sample:
        """Report a possibly transient failure as unknown until its grace period is over."""
        if not sample.grace_s:
            self._grace_began = None
            return sample
        if self._grace_began is None:
            self._grace_began = now
        if now - self._grace_began >= sample.grace_s:
            return sample
        reason = (
            f"{sample.reason}; this counts as a failure after {format_duration(sample.grace_s)}"
        )
        return replace(sample, healthy=None, reason=reason)

    def _is_stale(self, sample: Sample) -> bool:
        """Return whether a combined monitor's failure is based on outdated results.

        A member monitor's result is outdated if it has not probed since the last recovery step.
        """
        members = (self._others[name] for name in self.members if name in self._others)
        return sample.healthy is False and any(
            member.status.state in _FAULTS and member.probed_at < self._stepped_at
            for member in members
        )

    async def _take_in(self, sample: Sample, took: float) -> None:
        snapshot = self._state.snapshot()
        if snapshot is None:
            return
        before = self.status
        wall = self._state.clock.wall()
        obstacles = {} if sample.healthy else self._obstacles(snapshot)
        if sample.skip_restarts:
            obstacles[Step.RESTART] = _NO_RESTART
        judged, step = judge(before, self._spec, sample.healthy, obstacles, wall)
        seen = {
            "result": sample.result,
            "reason": sample.reason,
            "output": sample.output,
            "warning": bool(sample.healthy) and sample.warning,
            "probed_wall": wall,
            "took_ms": round(took * 1000, 1),
        }
        new = judged.model_copy(update=seen)
        self._report(before, new, sample, took)
        self._publish(new)
        if step is not None:
            await self._take(step, groups_of(snapshot, self._spec))
            self._stepped_at, self._grace_began = self._state.clock.now(), None

    def _obstacles(self, snapshot: Snapshot) -> dict[Step, Obstacle]:
        runners = self._runners()
        mine = [runners[g] for g in groups_of(snapshot, self._spec) if g in runners]
        kind, _, name = self._spec.target.partition("/")
        left = all(one.restarts_left_for(name if kind == "resource" else None) > 0 for one in mine)
        return obstacles_to(
            snapshot,
            self._spec,
            restarts_left=left,
            final_wall=self.status.final_wall,
            monitor=self.name,
        )

    def _report(
        self, before: MonitorStatus, new: MonitorStatus, sample: Sample, took: float
    ) -> None:
        took_ms, limit_ms = round(took * 1000, 1), round(self._spec.timeout * 1000, 1)
        if not self._spec.delay_warning:
            self._emit(
                "monitor_timed", healthy=sample.healthy, duration_ms=took_ms, timeout_ms=limit_ms
            )
        if sample.healthy is None:
            self._emit("monitor_probe_unknown", reason=sample.reason)
            return
        slow_s = self._spec.timeout * (self._spec.delay_warning or DELAY_WARNING)
        if sample.healthy and took >= slow_s:
            self._emit("monitor_delayed", duration_ms=took_ms, timeout_ms=limit_ms)
        if new.state is not before.state:
            match new.state:
                case MonitorState.SUSPECT:
                    self._emit("monitor_suspected", reason=sample.reason)
                case MonitorState.FAULTY | MonitorState.PARKED if before.state not in _FAULTS:
                    self._emit("monitor_faulted", reason=sample.reason)
                case MonitorState.HEALTHY if before.state not in _QUIET:
                    self._emit("monitor_recovered", reason=sample.reason)
        if new.warning and (not before.warning or new.result != before.result):
            self._emit("monitor_warned", reason=sample.reason)
        elif before.warning and not new.warning:
            self._emit("monitor_warning_ended", reason=sample.reason)
        if new.waiting and new.waiting != self._reported_waiting:
            self._emit("recovery_waits", reason=new.waiting)
        self._reported_waiting = new.waiting

    def _emit(self, name: str, **fields: object) -> None:
        """Emit an event that names the monitor and its target."""
        self._state.events.emit(name, monitor=self.name, target=self._spec.target, **fields)

    # -- recovery ----------------------------------------------------------------------------

    async def _take(self, step: Step, groups: tuple[str, ...]) -> None:
        """Take a step of the recovery.

        The step is first counted in the store, so that agent crashes cannot cause it to be repeated
        forever.
        """
        if step in _LOCKING:
            held = {"recovering": step.value, "recovering_groups": groups}
            self._publish(self.status.model_copy(update=held))
        counted = self.status
        if not await self._stored(counted):
            self._emit(
                "recovery_waits",
                reason="cannot record this recovery step in the store",
            )
            self._publish(self.status.model_copy(update=_IDLE))
            return
        reason = counted.reason or "it failed"
        why = reason if step is Step.FINAL else f"monitor {self.name}: {reason}"
        if step is Step.FINAL and self._spec.recovery.final_action == "none":
            self._emit("monitor_parked", action="none")
            return
        self._emit(
            "recovery_started",
            step=step.value,
            groups=list(groups),
            scripts=counted.scripts,
            restarts=counted.restarts,
            failovers=counted.failovers,
            reason=counted.reason,
        )
        if self._spec.companion is None:
            self._not_before = self._state.clock.now() + self._spec.start_delay
        if step is Step.SCRIPT:
            await self._repair(counted)
        for group in groups:
            await self._do(step, group, why)
        if step is Step.RESTART:
            await until_restarted(self._state, self._runners, counted, self._spec)
        self._publish(self.status.model_copy(update=_IDLE))
        if step is Step.FINAL:
            action = self._spec.recovery.final_action
            self._emit("monitor_parked", action=action)
            if action in set(MachineAction):
                reason = f"monitor {self.name}: {why}"
                await self._state.act_on_machine(action, reason, "", self.name)

    async def _repair(self, counted: MonitorStatus) -> None:
        said = await run_script(self._state, self._run_script, counted, self._spec)
        lines = said.output.strip().splitlines()
        reason = f"{said.reason}; its last words: {lines[-1][:200]}" if lines else said.reason
        event = "recovery_script_ended" if said.healthy else "recovery_script_failed"
        self._emit(event, reason=reason)

    async def _do(self, step: Step, group: str, why: str) -> None:
        runner = self._runners().get(group)
        if step is Step.FINAL:
            if self._spec.recovery.final_action == "stop-group":
                await self._stop_group(group, why)
            return
        if runner is None or step is Step.SCRIPT:
            return
        if step is Step.RESTART:
            kind, _, name = self._spec.target.partition("/")
            runner.restart(name if kind == "resource" else None, why)
        else:
            runner.fail(why)

    async def _stop_group(self, group: str, why: str) -> None:
        """Request a stop of the group in the same way as an operator.

        The stop is visible in the status, and `clusterctl start` undoes it.
        """
        name = (Requester.MONITOR, f"{self.name} on {self._state.me}")
        await ask(self._state, OperationKind.STOP, f"group/{plain_name(group)}", name, why)

    async def _stored(self, status: MonitorStatus) -> bool:
        end = self._state.clock.now() + STORE_WAIT_S
        while not self._is_stored(status):
            if self._state.clock.now() >= end:
                return False
            await self._state.clock.sleep(0.01)
        return True

    def _is_awaited(self) -> bool:
        """Return whether a rolling update may be waiting for a fresh probe result."""
        stored = self._state.cache.maps["procedures"].get(CLUSTER)
        if stored is None or stored.record.state is not ProcedureState.RUNNING:
            return False
        return stored.record.step in (ProcedureStep.CHECK, ProcedureStep.DRAIN)

    def _publish(self, new: MonitorStatus) -> None:
        """Publish the monitor's status. A change of timestamps alone is stored less often."""
        self.status = new
        shown = self._state.monitors.get(self.name)
        times = {"probed_wall": new.probed_wall, "took_ms": new.took_ms, "output": new.output}
        if shown is not None and shown.model_copy(update={**times, "reason": new.reason}) == new:
            quiet = new.state is MonitorState.HEALTHY or shown.reason == new.reason
            gap_s = POLL_INTERVAL_S if self._is_awaited() else REPUBLISH_S
            if quiet and abs(new.probed_wall - shown.probed_wall) < gap_s:
                return
        self._state.monitors[self.name] = new
        self._state.wake()
        if shown is not None and shown.state is not new.state:
            for other in self._others.values():
                if self.name in other.members:
                    other.wake()


_FAULTS = (MonitorState.FAULTY, MonitorState.PARKED)
_QUIET = (MonitorState.UNKNOWN, MonitorState.OFFLINE)
_LOCKING = (Step.SCRIPT, Step.RESTART)
_NO_RESTART = Obstacle("a restart cannot fix this kind of failure", passes=False)
_IDLE: dict[str, object] = {"recovering": "", "recovering_groups": ()}


def _digest(monitor: Monitor) -> str:
    """Return a digest of the monitor's spec. The counters are reset when it changes."""
    unused = set(monitor.spec.added_fields - monitor.spec.model_fields_set)
    text = monitor.spec.model_dump_json(by_alias=True, exclude=unused)
    return hashlib.sha256(text.encode()).hexdigest()[:16]
