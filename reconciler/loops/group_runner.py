"""Drives one group on this server to its desired state.

It starts the resources in order, keeps them up, and stops them in reverse order. It holds the
group's phase and epoch; the steps are in `GroupStart`, `GroupRepair` and `GroupStop`.

The runner never decides whether the group may run: each activation asks `may_activate` again, right
before its irreversible step. The runner reports what it sees as a `LocalGroup` and a `GroupStatus`.
"""

import asyncio
from collections.abc import Mapping
from typing import Any

from reconciler.decide.actions import LocalWant, Want
from reconciler.decide.local.rights import may_activate
from reconciler.decide.ownership.retry import pause_after
from reconciler.decide.records import GroupStatus, Phase
from reconciler.decide.servers.other_managers import armed_claim
from reconciler.decide.snapshot import LocalGroup
from reconciler.decide.wall_time import clock_time
from reconciler.loops.act import wait_for
from reconciler.loops.group_adoption import adopt
from reconciler.loops.group_freeze import GroupFreeze
from reconciler.loops.group_pause import GroupPause
from reconciler.loops.group_repair import GroupRepair
from reconciler.loops.group_slots import GroupSlots, MakeDriver
from reconciler.loops.group_start import GroupStart, StartFailed
from reconciler.loops.group_stop import GroupStop
from reconciler.loops.instance_specs import pinned, require_no_twin
from reconciler.loops.other_managers import claim_now
from reconciler.loops.resource_slot import UNKNOWN_PAUSE_S, ResourceSlot, first_change
from reconciler.loops.start_order import wanted, why_unwanted, with_dependents
from reconciler.loops.state import AgentState
from reconciler.loops.stray_gate import StrayGate
from reconciler.ports.driver import Permit, PermitExpired, ResourceError, ResourceState
from specs.diff import disturbs
from specs.instances import is_instance
from specs.resource import Resource

PERMIT_RETRY_S = 0.2
STOP_RETRY_S = 0.5
SETTLING_S = 5.0
"""How long an instance must have run before the next one restarts with a changed spec."""

FROZEN = "the group is frozen until the store confirms that this server still owns it"


class GroupRunner:
    """Starts, watches and stops one group on this server.

    `slots` tracks the group's resources; see `GroupSlots`.
    """

    def __init__(
        self,
        group: str,
        state: AgentState,
        make_driver: MakeDriver,
        adopted: Mapping[str, Resource] | None = None,
        epoch: int = 0,
        came_up: Mapping[str, str] | None = None,
    ) -> None:
        self.group, self._state = group, state
        self._epoch = self._begun = epoch  # a stop also moves `_epoch` on, without any start
        self._want: LocalWant | None = None
        self._revision = 0
        self._kick = asyncio.Event()
        self._resumed = asyncio.Event()  # set while the group is not paused
        self._unstartable: str | None = None
        self._stop_actions: tuple[str, ...] = ()
        self.failure, self.stuck = "", ""
        self._fails_everywhere = False
        self._failed_spec, self._stuck_untried, self._stop_tries = "", False, 0
        self._unwanted: list[str] = []  # why resources stay stopped with another one
        self._is_outdated = False
        self._awaits_permit = False
        self._has_started = bool(adopted)  # any resource, in this boot
        self._is_unused = adopted is None  # a damaged list of started resources is empty
        self._asked: tuple[str | None, str] | None = None
        self._settled, self._settled_at = False, state.clock.now()
        self._freeze = GroupFreeze(group, state)
        self._here = GroupSlots(group, state, make_driver, adopted)
        self._start = GroupStart(state, self._here, self.permit)
        self._start.adopt(came_up or {})
        self._stop = GroupStop(state, self._here, self._start, self._freeze)
        self._repair = GroupRepair(state, self._here, self._stop)
        self._pause = GroupPause(self._here, self._freeze, self.permit)
        self._gate = StrayGate(state, self._here)
        self._later: tuple[str, ...] = ()  # new resources that start while the others run
        self._beside: asyncio.Task[None] | None = None  # the task that starts them
        self._alarm = asyncio.Event()  # that task is done, or a retry is due
        self._remembered: dict[str, str] = {}
        self.phase = Phase.STARTING if self.slots else Phase.OFFLINE
        self.since_wall = state.clock.wall()
        self.start_ms: float | None = None
        self.stop_ms: float | None = None
        self._found: dict[str, Any] = {}
        self._reported: GroupStatus | None = None
        self._publish()

    @property
    def slots(self) -> dict[str, ResourceSlot]:
        return self._here.slots

    # -- the desired state --------------------------------------------------------------------

    def want(self, want: LocalWant) -> None:
        """Set the desired state. Called at each decision; only a change wakes the runner."""
        revision = self._state.specs.revision if self._state.specs else 0
        if want != self._want or revision != self._revision:
            cleared = self._want is not None and want.cleared > self._want.cleared
            if cleared:
                self._start.retries.clear()
            self._stop_tries = 0
            self._gate.reset(paused=want.paused, cleared=cleared)
            self._want, self._revision = want, revision
            (self._resumed.clear if self._is_paused() else self._resumed.set)()
            self._kick.set()

    @property
    def wanted(self) -> Want | None:
        return self._want.want if self._want else None

    @property
    def is_settled(self) -> bool:
        """Whether all desired resources were started and none has failed since `settled_at`.

        It is False while an operator or a package upgrade seems to be working on a resource.
        """
        settled = self._settled and self.phase is Phase.ONLINE and not self.failure
        worked_on = any(slot.is_worked_on for slot in self.slots.values())
        return settled and not self._freeze.is_on and not worked_on

    @property
    def settled_at(self) -> float:
        """The time since which all resources have been running without a failure or a freeze."""
        return max(self._settled_at, self._freeze.thawed_at)

    def restart(self, resource: str | None, reason: str) -> bool:
        """Restart a resource and its dependents, or the whole group if `resource` is None.

        Monitors call this to recover. It counts against `restarts`. Return False if no
        restarts are left, or if the group or the resource is not fully started on this server.
        """
        if not self.is_settled or (resource is not None and not self.runs(resource)):
            return False
        if self.restarts_left_for(resource) <= 0:
            return False
        self._asked, self._settled = (resource, reason), False
        self._kick.set()
        return True

    def runs(self, resource: str) -> bool:
        """Return whether the resource has started on this server and is not waiting for a retry."""
        return resource in self.slots and resource not in self._start.retries

    def fail(self, reason: str) -> bool:
        """Mark the group as failed at this epoch, as a step of a monitor's recovery.

        Return False, and do nothing, if the group is not fully started.
        """
        if not self.is_settled or self._is_paused():
            return False
        self._fail(reason)
        return True

    async def run(self) -> None:
        """Keep the group in its desired state. Never returns.

        A stop request interrupts a start or a migration; nothing interrupts a stop.
        """
        while True:
            want = self._want
            self._kick.clear()
            if want is None:
                await self._kick.wait()
                continue
            task = asyncio.create_task(self._reach(want))
            try:
                await self._until_done_or_replaced(task, want)
            finally:
                if not task.done():
                    task.cancel()
                await asyncio.gather(task, return_exceptions=True)
            if not task.cancelled() and (error := task.exception()) is not None:
                raise error
            if want != self._want:
                continue
            if want.want is Want.RUN or self._is_over(want):
                await self._kick.wait()
            else:
                pause = max(STOP_RETRY_S, pause_after(self._stop_tries) / 2)
                await wait_for(self._state, self._kick, self._state.jitter(pause))

    def _is_over(self, want: LocalWant) -> bool:
        """Return whether the requested stop is already complete."""
        dropped = self._state.dropped.get(self.group, 0) >= want.epoch
        given_up = want.want is not Want.RELEASE or dropped
        return given_up and self.phase is Phase.OFFLINE

    async def _until_done_or_replaced(self, task: "asyncio.Task[None]", want: LocalWant) -> None:
        while not task.done():
            kick = asyncio.ensure_future(self._kick.wait())
            await asyncio.wait({task, kick}, return_when=asyncio.FIRST_COMPLETED)
            kick.cancel()
            self._kick.clear()
            new = self._want
            replaced = new is not None and (new.want is not Want.RUN or new.epoch != want.epoch)
            if want.want is Want.RUN and replaced:
                return
            if self._stop.is_migrating and new is not None and new.migrate_to != want.migrate_to:
                return  # a stop of the group was requested instead

    async def _reach(self, want: LocalWant) -> None:
        if want.want is Want.RUN:
            await self._run_at(want)
        else:
            await self._stop_at(want)

    # -- running -----------------------------------------------------------------------------

    def permit(self, epoch: int) -> Permit:
        return Permit(epoch, lambda: self._why_not(epoch) is None)

    def _why_not(self, epoch: int) -> str | None:
        want, snapshot = self._want, self._state.snapshot()
        if snapshot is None or want is None or want.want is not Want.RUN or want.epoch != epoch:
            return "the group is not currently assigned to run on this server"
        return may_activate(snapshot, self.group, epoch)

    async def _run_at(self, want: LocalWant) -> None:
        self._awaits_permit = self._is_unused = False
        while self._want is not None and self._want.want is Want.RUN:
            try:
                if self._epoch != want.epoch or (self._begun != want.epoch and not self.failure):
                    await self._begin_epoch(want)
                if self.stuck:
                    await self._withdraw_stop(want)
                if self.failure:
                    return
                await self._freeze.until_thawed()
                if self._is_paused():
                    await self._only_watch()
                    continue
                if self._awaits_permit and self._why_not(want.epoch) is None:
                    self._awaits_permit = False
                    await self._recheck()
                    continue
                # Remember which request was brought up: a newer one ends the watch below.
                current, revision = self._want, self._revision
                await self._bring_up(current)
                if stale := [name for name in self._repair.stale if name in self.slots]:
                    self._repair.stale, self._settled = [], False
                    users = with_dependents(stale, self._here.running())
                    await self._stop.deactivate(users, want.epoch)
                    continue
                await self._watch_and_start(current, revision)
            except PermitExpired as error:
                why = self._why_not(want.epoch)
                self._state.events.emit(
                    "activation_waits", group=self.group, epoch=want.epoch, reason=why or str(error)
                )
                if why and not self._awaits_permit:
                    self._publish()
                self._awaits_permit = True
                await self._state.clock.sleep(self._state.jitter(PERMIT_RETRY_S))
            except ResourceError as error:
                resource = error.resource if isinstance(error, StartFailed) else None
                self._fail(str(error), everywhere=error.everywhere, unstartable=resource)
                return

    async def _withdraw_stop(self, want: LocalWant) -> None:
        """Go on after a failed stop that is no longer wanted.

        If `stuck` remained, the next stop would reset the server without being tried.
        """
        self.stuck, was_stopping = "", self.phase is Phase.STOPPING
        resumed = Phase.FAILED if self.failure else Phase.STARTING
        self._set_phase(resumed if was_stopping else self.phase)
        if self.failure or not was_stopping:
            return
        unstopped = [name for name in self._here.unstopped if self._here.is_up(name)]
        # A restart could fail the group, or wait for the store.
        self._here.mark_half_stopped(unstopped)
        await self._here.resume_upkeep(self.permit(want.epoch))
        if self._is_paused() and not await claim_now(self._state, self.group):
            # Its status must name the resources that have stopped.
            self._here.hold(wanted(self._here.specified(), want.stopped_resources))
        for name in unstopped:
            if await self._deviates(name):
                return

    def _is_paused(self) -> bool:
        """Return whether the group is only observed: in maintenance mode, or for lack of a type."""
        return (self._want is not None and self._want.paused) or bool(self._here.unmanageable())

    async def _only_watch(self) -> None:
        """Observe a paused group, and report manual changes to it.

        The group is checked once more after the pause ends, so that the agent does not repair what
        an operator has already fixed.
        """
        self._pause.is_on = True
        try:
            while True:
                is_last = not self._is_paused()
                is_whole = await self._pause.look(self._epoch) and not self._here.unmanageable()
                if is_whole and not self._settled:
                    self._settled_at = self._state.clock.now()
                self._settled, self._asked = is_whole, None
                is_adopted = self.phase is Phase.STARTING and self._start.was_online
                self._set_phase(Phase.ONLINE if is_adopted else self.phase)
                if is_last:
                    return
                await self._state.clock.sleep(PERMIT_RETRY_S)
                if self._is_paused():
                    await first_change(self.slots, (self._resumed,), self._state)
        finally:
            self._pause.is_on = False
            self._publish()

    async def _begin_epoch(self, want: LocalWant) -> None:
        """Stop everything that an older epoch left here, before the new epoch starts anything.

        If this stop fails, the failure is reported for the new epoch, because the old epoch's
        status is no longer evaluated.
        """
        if self.slots:
            try:
                await self._stop.deactivate(list(self.slots), want.epoch)
            except ResourceError:
                self._epoch = want.epoch
                raise
        self._repair.begin_epoch()
        self._asked = None
        self._here.rested.clear()
        self._start.begin_epoch()
        self.failure = self.stuck = ""
        self._is_outdated = False
        self._stop.begin_epoch()
        self._epoch = self._begun = want.epoch
        self._set_phase(Phase.STARTING)

    async def _bring_up(self, want: LocalWant) -> None:
        """Stop resources that are no longer desired, then start the missing ones in order."""
        specs = self._state.specs
        if specs is None or self.group not in specs.groups:
            # The grant arrived before the specs. An unknown group must not count as one that is up.
            raise PermitExpired("this server has not read the group's specs yet")
        if claim := await claim_now(self._state, self.group):
            raise PermitExpired(str(claim))
        resources = wanted(self._here.specified(), want.stopped_resources)
        older = pinned(resources, self._here.running(), self._start.came_up.__contains__)
        resources, self._is_outdated = resources | older, bool(older)
        self._unwanted = why_unwanted(self._here.specified(), want.stopped_resources)
        if want.adopts:
            await self._adopt(resources, want.epoch)
        await self._gate.require_open(resources)
        known = {**resources, **self._here.rested}
        self._here.hold({n: r for n, r in self._here.specified().items() if n not in known})
        changed = [
            name
            for name, slot in self.slots.items()
            if name not in resources or disturbs(slot.resource, resources[name])
        ]
        gone = await self._here.adapt(resources, changed, self.permit(want.epoch))
        await self._here.take_over(resources, gone)
        self._start.retries.keep(resources)
        if gone:
            # No other resource can have used one that never came up, so its dependents keep
            # running.
            ran = [name for name in gone if self._start.has_run(name)]
            ending = {*gone, *with_dependents(ran, self._here.running())}
            await self._stop.deactivate_all(want, ending)
        require_no_twin(self._state, resources)
        await self._start.find_survivors(resources, want)
        began = self._state.clock.now()
        missing = [name for name in resources if not self._here.is_up(name)]
        # Somebody may have started one by hand; its overdue retry would keep waking the runner.
        self._start.retries.forget(resources.keys() - set(missing))
        beside = self._start.beside(missing, resources, want)
        first = [name for name in missing if name not in beside]
        if first and (self.phase is not Phase.ONLINE or not self.slots):
            # Also if this epoch was stopped here before: a group that may run must not be reported
            # offline.
            self._set_phase(Phase.STARTING)
        if missing:
            self._remember(resources, want.epoch)
        if first:
            self._has_started = True
            await self._start.start(first, resources, want)
            self._settled_at = self._state.clock.now()
            self.start_ms = (self._settled_at - began) * 1000
            if is_instance(self.group):
                self._state.clock.after(SETTLING_S, self._state.wake)
        self._settled = self._start.was_online = True
        held_back = self._start.held_back(resources, want)
        self._later = tuple(name for name in missing if name in beside - held_back)
        if self._start.came_up != self._remembered:
            self._remember(resources, want.epoch)
        if self.phase is not Phase.ONLINE:
            self._set_phase(Phase.ONLINE)
            self._state.events.emit(
                "group_online",
                group=self.group,
                epoch=want.epoch,
                duration_ms=round(self.start_ms or 0.0, 1),
            )
        self._publish()

    async def _adopt(self, resources: Mapping[str, Resource], epoch: int) -> None:
        """Take over resources that run although this agent has not started them."""
        self._here.hold(resources)
        self._remember(resources, epoch)
        await adopt(self._state, self._here, resources, self.permit(epoch))
        self._has_started = True
        self._start.note_up(resources, resources)

    def _remember(self, resources: Mapping[str, Resource], epoch: int) -> None:
        known = {**self._here.running(), **resources}
        self._here.remember(known, epoch, self._start.came_up)
        self._remembered = dict(self._start.came_up)

    async def _watch_and_start(self, want: LocalWant, revision: int) -> None:
        """Watch the running resources while new resources start in the background.

        The background start is cancelled when this call returns.
        """
        if self._later:
            resources = wanted(self._here.specified(), want.stopped_resources)
            beside = asyncio.create_task(self._start.start(self._later, resources, want))
            beside.add_done_callback(lambda _: self._alarm.set())
            self._beside = beside
        due = self._start.retries.next_in()
        forget = self._state.clock.after(due, self._alarm.set) if due is not None else None
        try:
            await self._watch(want, revision)
        finally:
            if forget is not None:
                forget()
            if self._beside is not None:
                self._beside.cancel()
                await asyncio.gather(self._beside, return_exceptions=True)
            self._beside = None

    def _is_alarmed(self) -> bool:
        """Return whether the background start of new resources has ended, or a start retry is due.

        If the background start failed, its exception is raised.
        """
        if self._beside is not None and self._beside.done():
            ended, self._beside = self._beside, None
            ended.result()
            return True
        return self._beside is None and self._start.retries.next_in() == 0.0

    async def _watch(self, want: LocalWant, revision: int) -> None:
        """Wait until a resource fails or drifts, or the spec or the desired state changes."""

        def is_calm() -> bool:
            same = self._want == want and self._revision == revision
            return same and self._asked is None and self._beside is None

        alarms, changed = (self._kick, self._alarm), list[str]()
        while self._want == want and self._revision == revision:
            self._alarm.clear()
            if self._is_alarmed():
                self._publish()
                return
            if self._asked is not None:
                (resource, reason), self._asked = self._asked, None
                await self._repair.stop_as_asked(resource, reason, self._epoch)
                return
            resting = self._start.retries
            up = {
                n: s for n, s in self.slots.items() if s.is_up or (s.was_left and n not in resting)
            }
            changed = [name for name in changed if name in up]
            changed = changed or await first_change(up, alarms, self._state, is_calm)
            if changed and await self._deviates(changed.pop(0)):
                return

    async def _recheck(self) -> None:
        """Check the running resources again after a wait.

        This prevents starting a resource whose prerequisite failed during the wait.
        """
        for name in [name for name, slot in self.slots.items() if slot.is_up]:
            if self._why_not(self._epoch) is not None or await self._deviates(name):
                return

    async def _deviates(self, name: str) -> bool:
        """Check a resource, and return True if it needs a restart or has made the group fail."""
        slot = self.slots[name]
        observation = await self._freeze.look_at(slot)
        disks = await self._repair.disk_problems(slot.resource, observation.state)
        if self._is_paused():
            return True
        if observation.state is ResourceState.UNKNOWN:
            await self._state.clock.sleep(self._state.jitter(UNKNOWN_PAUSE_S))
        if observation.state is ResourceState.ACTIVE:
            slot.end_drift(self._epoch, repaired=False)
        if observation.state in (ResourceState.ACTIVE, ResourceState.UNKNOWN):
            self._publish()
            return False
        repaired = slot.is_repaired(observation.state)
        self._settled = self._settled and not repaired
        slot.note_drift(observation, self._epoch)
        self._publish()
        if not repaired:
            return False
        if failure := self._repair.count(slot, observation, disks):
            self._fail(failure)
        else:
            await self._repair.stop_deviant(slot, observation.state, self._epoch)
        return True

    @property
    def restarts_left(self) -> int:
        """The number of local restarts that the group's `restarts` limit still allows."""
        return self.restarts_left_for(None)

    def restarts_left_for(self, resource: str | None) -> int:
        return self._repair.restarts.left_for(resource)

    def _fail(
        self, reason: str, *, everywhere: bool = False, unstartable: str | None = None
    ) -> None:
        self.failure, self._fails_everywhere, self._unstartable = reason, everywhere, unstartable
        self._failed_spec = self._state.specs.digest_of(self.group) if self._state.specs else ""
        self._set_phase(Phase.FAILED)
        self._state.events.emit("group_failed", group=self.group, epoch=self._epoch, reason=reason)

    # -- stopping ----------------------------------------------------------------------------

    async def _stop_at(self, want: LocalWant) -> None:
        """Stop the group's resources that were started at the requested epoch or earlier.

        For a RELEASE request, the epoch is first recorded as abandoned, so that it cannot be
        started again.
        """
        if want.want is Want.RELEASE and (problem := self._here.unmanageable()):
            # It could not be released anyway, so the rest of the group keeps serving.
            self._stop_tries += 1
            self.stuck = problem
            self._publish()
            return
        if want.want is Want.RELEASE and not self._stop.drop_epoch(want.epoch):
            return
        if self.phase is Phase.OFFLINE and self._epoch == want.epoch and not self.slots:
            self._publish()
            return
        if want.lets_go:
            await self._let_go(want)
            return
        if self.phase is Phase.ONLINE:
            await self._stop.migrate(want)
        if self.phase is not Phase.STOPPING:
            self._set_phase(Phase.STOPPING)
        # After a restart of the agent, a resource counts as stopped only once it was seen stopped.
        # What this server did not start is not cleaned up if it may be another manager's.
        if self._here.has_lost_its_list or not await claim_now(self._state, self.group):
            self._here.hold(self._here.specified())
        began = self._state.clock.now()
        try:
            await self._stop.deactivate_all(want, set(self.slots))
        except ResourceError as error:
            self.stuck, self._stop_actions = str(error), self._here.stop_actions()
            self._stop_tries += 1
            self._stuck_untried = self._stop.is_untried(want) or not self._has_started
            self._state.events.emit("group_stop_failed", group=self.group, reason=self.stuck)
            self._publish()
            return
        self._end_stop(want.epoch)
        self.stop_ms = (self._state.clock.now() - began) * 1000
        self._here.note_all_stopped()
        self._state.local_state.save_started(self.group, None)
        self._set_phase(Phase.OFFLINE)
        self._state.events.emit(
            "group_stopped",
            group=self.group,
            epoch=want.epoch,
            reason=want.cause.text,
            duration_ms=round(self.stop_ms, 1),
        )

    def _end_stop(self, epoch: int) -> None:
        """Forget what a completed stop has made obsolete. The failure of this epoch remains."""
        self.failure = self.failure if epoch == self._epoch else ""
        self.stuck, self._epoch, self._asked, self._repair.stale = "", epoch, None, []

    async def _let_go(self, want: LocalWant) -> None:
        """Give the group up without stopping it."""
        self._set_phase(Phase.STOPPING)
        try:
            await self._stop.let_go(want.epoch)
        except ResourceError as error:
            self.stuck = str(error)
            self._stop_tries += 1
            self._state.events.emit("group_stop_failed", group=self.group, reason=self.stuck)
            self._publish()
            return
        self._end_stop(want.epoch)
        self._settled = False
        self._here.note_all_stopped()
        self._state.local_state.save_started(self.group, None)
        self._set_phase(Phase.OFFLINE)
        self._state.events.emit(
            "group_left_running", group=self.group, epoch=want.epoch, reason=want.cause.text
        )

    # -- reporting ---------------------------------------------------------------------------

    def _shows_life(self) -> bool:
        quiet = (ResourceState.INACTIVE, ResourceState.UNKNOWN)
        return any(slot.state not in quiet for slot in self.slots.values())

    def _set_phase(self, phase: Phase) -> None:
        if phase is not self.phase:
            self.phase, self.since_wall = phase, self._state.clock.wall()
        self._publish()

    def _publish(self) -> None:
        is_over = self.phase is Phase.OFFLINE and self._begun == self._epoch
        local = LocalGroup(
            self.group,
            self._epoch,
            self.phase,
            self.failure,
            self.stuck,
            self._failed_spec if self.failure else "",
            stuck_untried=bool(self.stuck) and self._stuck_untried,
            unused=self._is_unused and not self._shows_life(),
            lacks_type=bool(self.stuck and self._here.unmanageable()),
            left=self._stop.left,
            fails_everywhere=bool(self.failure) and self._fails_everywhere,
            unstartable=self._unstartable if self.failure else None,
            stop_actions=self._stop_actions if self.stuck else (),
            came_up=tuple(self._start.came_up) if is_over else (),
            migrated_to=self._stop.migrated_to,
            paused=self._pause.is_on,
        )
        if self._state.local_groups.get(self.group) != local:
            self._state.local_groups[self.group] = local
        self._state.wake()

    def _is_settling(self) -> bool:
        is_new = self._state.clock.now() < self._settled_at + SETTLING_S
        return is_new and self.phase is Phase.ONLINE and is_instance(self.group)

    def _why_watched(self) -> list[str]:
        snapshot = self._state.snapshot() if self._pause.is_on else None
        if snapshot is not None and (claim := armed_claim(snapshot, self.group)):
            return [claim.refusal(self.group).text]
        return self._pause.reasons(self.phase)

    def _why_start_waits(self) -> str:
        is_waiting = self._awaits_permit and self.phase is Phase.STARTING
        why = self._why_not(self._epoch) if is_waiting else None
        return f"the start of the group is delayed: {why}" if why else ""

    def status(self) -> GroupStatus:
        """Return what this server reports about the group. The status loop publishes it."""
        left = [slot.left for _, slot in sorted(self.slots.items())] + self._why_watched()
        retries = self._start.retries.status()
        waits = [
            f"{r.resource} cannot start: {r.reason}; next attempt at {clock_time(r.next_wall)}"
            for r in retries
        ]
        waits += [slot.progress or slot.doubt for _, slot in sorted(self.slots.items())]
        waits.append(self._why_start_waits())
        waits += self._unwanted if self.phase is Phase.ONLINE else ()
        still = FROZEN if self._freeze.is_on else self._gate.reason
        reasons = tuple(text for text in (self.failure, self.stuck, still, *left, *waits) if text)
        reasons = tuple(dict.fromkeys(reasons))
        slots = self._here.shown(self._here.specified())
        specs = self._state.specs
        wanted_epoch = self._want.epoch if self._want else 0  # a new runner has none of its own
        found: dict[str, Any] = {
            "epoch": self._epoch,
            "phase": self.phase,
            "reasons": reasons,
            "resources": tuple(slot.facts() for slot in slots),
            "revision": specs.revision if specs else 0,
            "since_wall": self.since_wall,
            "start_ms": self.start_ms,
            "stop_ms": self.stop_ms,
            "retries": retries,
            "proven": self._start.history(self._epoch or wanted_epoch),
            "stuck": self.stuck,
            "stray_hold": self._gate.hold or None,
            "outdated": self._is_outdated or None,
            "settling": self._is_settling() or None,
            "failover": self._state.failovers.get(self.group),
        }
        # This is called at each change on this server, so return the same record while nothing
        # changed.
        if self._reported is None or found != self._found:
            more = {**found, "resources": tuple(slot.status() for slot in slots)}
            self._found = found
            self._reported = GroupStatus(group=self.group, server=self._state.me, **more)
        return self._reported

    async def close(self) -> None:
        """End the background tasks when the agent exits. The services keep running."""
        await self._here.close()
