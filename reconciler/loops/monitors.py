"""Runs the monitors of this server, and takes the steps of their recovery.

There is one task for each monitor: probes never overlap, and one that hangs delays no other.
`decide.local.monitor_recovery` chooses each step, which is stored in the status before it is taken.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping

from reconciler.decide.records import MonitorState, MonitorStatus
from reconciler.decide.roles.derived import localised
from reconciler.decide.snapshot import Specs
from reconciler.loops.group_runner import GroupRunner
from reconciler.loops.monitor import MonitorRun
from reconciler.loops.recovery_script import RunScript
from reconciler.loops.state import AgentState
from reconciler.ports.probes import Sample
from specs.monitor import Monitor

POLL_INTERVAL_S = 1.0
BATCH, BATCH_GAP_S = 10, 0.2
"""Monitors begin in batches: hundreds of probes at once would use up a service's connections."""

TakeSample = Callable[[Monitor, Specs], Awaitable[Sample]]
"""Makes one probe on this server. Raises `ProbeUnavailable` or `HostError`."""


class MonitorLoop:
    """Starts and ends the tasks of monitors as the specs change."""

    def __init__(
        self,
        state: AgentState,
        runners: Callable[[], Mapping[str, GroupRunner]],
        take_sample: TakeSample,
        is_stored: Callable[[MonitorStatus], bool],
        run_script: RunScript,
    ) -> None:
        self._state, self._runners = state, runners
        self._take_sample, self._is_stored = take_sample, is_stored
        self._run_script = run_script
        self._tasks: dict[str, tuple[Monitor, asyncio.Task[None]]] = {}
        self._runs: dict[str, MonitorRun] = {}

    async def run(self) -> None:
        """Keep a task running for each monitor. An error in one does not affect the others."""
        # Wait for the counters of an earlier agent of this server, which continue.
        await self._state.cache.status_synced.wait()
        try:
            while True:
                self._follow_specs()
                await self._state.clock.sleep(self._state.next_look(POLL_INTERVAL_S))
        finally:
            tasks = [task for _, task in self._tasks.values()]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    def _follow_specs(self) -> None:
        specs = self._state.specs
        if specs is None:
            return
        me = self._state.me
        wanted = {
            name: localised(specs, monitor, me)
            for name, monitor in specs.monitors.items()
            if (
                me not in specs.witnesses
                if monitor.spec.servers is None
                else me in monitor.spec.servers
            )
        }
        for name, (monitor, task) in tuple(self._tasks.items()):
            if wanted.get(name) != monitor or task.done():
                task.cancel()
                del self._tasks[name], self._runs[name]
                self._state.monitors.pop(name, None) if name not in wanted else None
        for number, name in enumerate(sorted(wanted.keys() - self._tasks.keys())):
            offset_s = number // BATCH * BATCH_GAP_S % wanted[name].spec.interval
            self._tasks[name] = (wanted[name], self._start(name, wanted[name], offset_s))
        self._state.monitors_known = True

    def _start(self, name: str, monitor: Monitor, offset_s: float) -> "asyncio.Task[None]":
        known = self._state.monitors.get(name)
        stored = self._state.cache.monitor_status.get((self._state.me, name))
        run = self._runs[name] = MonitorRun(
            monitor,
            self._state,
            self._runners,
            self._take_sample,
            self._is_stored,
            known or stored,
            self._run_script,
            self._runs,
            offset_s,
        )
        return asyncio.create_task(self._guarded(name, run), name=f"monitor {name}")

    async def _guarded(self, name: str, run: MonitorRun) -> None:
        try:
            await run.run()
        except Exception as error:  # noqa: BLE001 - one monitor must not end the agent
            self._state.events.emit("monitor_broke", monitor=name, error=repr(error)[:500])
            status = self._state.monitors.get(name)
            if status is not None:
                update = {
                    "state": MonitorState.UNKNOWN,
                    "reason": "the monitor had an internal error; see the event monitor_broke",
                }
                self._state.monitors[name] = status.model_copy(update=update)
            await self._state.clock.sleep(self._state.jitter(60.0))
