"""Runs this server's instance of a promotable resource: its monitor, its role, and its changes.

Invariants: no two actions of the resource agent overlap; an instance whose promotion did not
clearly succeed is stopped; an instance that is primary without the group's grant is demoted.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial

from reconciler.decide.ownership.waits import runs
from reconciler.decide.records.roles import InstanceRole, Intent, Stage
from reconciler.decide.roles.by_hand import is_settled
from reconciler.decide.roles.changes import Notice, is_promotion_unfinished
from reconciler.decide.roles.election import elects, why_promotion_is_unsafe
from reconciler.decide.roles.first_primary import why_not_first
from reconciler.decide.roles.instances import (
    primaries,
    score,
    why_unpromotable,
)
from reconciler.decide.roles.unchecked import is_check_due, unchecked
from reconciler.decide.servers.first_start import has_run
from reconciler.decide.servers.membership import session_proven
from reconciler.decide.servers.other_managers import armed_claim
from reconciler.decide.servers.pause import pause_of_group, pause_revision
from reconciler.decide.snapshot import Snapshot
from reconciler.loops.divergence import Divergence
from reconciler.loops.election import ElectionFacts
from reconciler.loops.first_primary import FirstPrimary
from reconciler.loops.joining import join
from reconciler.loops.role_changes import RoleChanges, Step
from reconciler.loops.state import AgentState
from reconciler.ports.driver import Permit, PermitExpired, ResourceError, ResourceState
from reconciler.ports.host import HostError
from reconciler.ports.roles import Promotes
from specs.instances import ALL_PRIMARY, plain_name
from specs.resource import Resource

ELECTION_MONITOR_S = 1.0
"""The monitor interval while there is no primary, because some agents elect one in the monitor."""
TICK_S = 0.25
MAX_UNSTORED = 3
"""How many promotions in a row are repeated because their attributes could not be stored."""


class Instance:
    """The state that the drivers of the instance and of the primary role share.

    `resource` and `driver` are those with which the instance was last started. `needs_restart` says
    why it must be restarted although it may run; with `has_failed`, that counts as a failure.
    `turn` is held for each start, stop, promotion and demotion.
    """

    def __init__(
        self, state: AgentState, resource: Resource, driver: Promotes, may_wait: Callable[[], bool]
    ) -> None:
        self._state, self._may_wait = state, may_wait
        self.resource, self.driver = resource, driver
        self.group, self.name = plain_name(resource.spec.group), plain_name(resource.metadata.name)
        self.role, self.was_primary = InstanceRole.UNKNOWN, False
        self.permit: Permit | None = None  # set while the instance is started
        self.epoch = self.checked_pause = 0
        self.needs_restart, self.has_failed = "", False
        self.notice: Notice | None = None
        self.turn, self._busy = asyncio.Lock(), asyncio.Lock()
        self.changes = RoleChanges(
            state, self.group, lambda: self.role, self._notify, self._has_restarted
        )
        self._divergence = Divergence(state, self.group, self.name)
        self.election = ElectionFacts(state, self.group, self.name)
        self.first = FirstPrimary(state, self.group, self.name)
        self._may_be_promoting, self._unstored = False, 0
        self._news = asyncio.Event()
        self._checked_at = self._joined_at = self._probed_at = float("-inf")

    async def changed(self) -> None:
        await self._news.wait()

    def _tell(self) -> None:
        news, self._news = self._news, asyncio.Event()
        news.set()
        self._state.wake()

    def set_role(self, role: InstanceRole) -> None:
        if role is InstanceRole.UNKNOWN or role is self.role:
            return
        self.was_primary = role.is_primary or (self.was_primary and not role.is_running)
        self.election.role_has_changed(self.role)
        self.role = role
        self._tell()

    def restart(self, reason: str, *, failed: bool) -> None:
        if not self.needs_restart:
            self.needs_restart, self.has_failed = reason, failed
            self._tell()

    def _has_restarted(self) -> bool:
        return self.resource.spec.elects_among_replicas and not self.election.has_followed

    def _always(self) -> Permit:
        return Permit(self.epoch, lambda: True)

    async def check(self, permit: Permit | None = None) -> InstanceRole:
        """Run the monitor, and return its result. With a permit, it is a periodic check."""
        async with self._busy:
            # Agents take a monitor without an interval for a probe, which may reset their score.
            is_started = permit is not None or self.permit is not None
            if (before := self._state.snapshot()) is not None:
                self._divergence.restore(before)
            had_rival = self._divergence.has_rival(before)
            began = self._state.clock.now()
            role = await self.driver.check_role(permit or self._always(), periodic=is_started)
            if self.resource.spec.runs != ALL_PRIMARY:
                await self.first.note(role)
            if role is InstanceRole.REPLICA:
                self._divergence.set_possible(is_possible=had_rival)
            elif role is InstanceRole.PRIMARY and self.may_have_diverged:
                await self._mark_diverged()  # before the role is reported, and wins a grant
            elif role is InstanceRole.PRIMARY and self.role is not role:
                await self._mark_switchover()
            elif role is InstanceRole.PRIMARY and (snapshot := self._state.snapshot()):
                await self._divergence.note_still_primary(snapshot, began)
            elif role is InstanceRole.FAILED_PRIMARY and self.role is InstanceRole.REPLICA:
                await self._mark_switchover()  # it was promoted, and crashed, since the last one
            if before is not None:
                await self._divergence.note_check(before, role)
            if role is InstanceRole.REPLICA:
                self.election.note_start(await self.driver.start_id())
            self._checked_at = self._state.clock.now() if permit else float("-inf")
            self.set_role(role)
        return role

    @property
    def may_have_diverged(self) -> bool:
        return self._divergence.is_possible

    async def save_rivalry(self, snapshot: Snapshot) -> bool:
        """Store `may_have_diverged`, or a later agent would take a promotion for one by hand."""
        return await self._divergence.save(snapshot)

    async def _mark_diverged(self) -> None:
        if (snapshot := self._state.snapshot()) is not None:
            await self._divergence.note_promotion(snapshot)

    async def _mark_switchover(self) -> None:
        snapshot = self._state.snapshot()
        if snapshot is not None and self._was_paused(snapshot):
            await self._divergence.note_switchover(
                snapshot, is_first_look=self.role is InstanceRole.UNKNOWN
            )

    def _is_left_alone(self, snapshot: Snapshot) -> bool:
        return bool(pause_of_group(snapshot, self.group) or armed_claim(snapshot, self.group))

    def _was_paused(self, snapshot: Snapshot) -> bool:
        """Return whether the group is paused, or was until after the last monitor action."""
        if self.checked_pause or snapshot.me in unchecked(snapshot, self.group):
            return True
        return pause_of_group(snapshot, self.group) is not None

    async def depose(self, snapshot: Snapshot) -> None:
        """Demote a primary that was promoted by hand, with `turn` held. Raises `ResourceError`."""
        self._state.events.emit("unowned_primary_found", group=self.group, resource=self.name)
        await self._divergence.note_promotion(snapshot)
        # Not `end_role`: its monitor action would score the instance as a primary again.
        drop_score = partial(self._divergence.drop_score, snapshot)
        if not await self.demote(Intent(demote=(self._state.me,)), drop_score):
            await self._stop_as_primary()

    # -- steps ----------------------------------------------------------------------------------

    @asynccontextmanager
    async def step(
        self, operation: str, intent: Intent, permit: Permit | None = None
    ) -> AsyncIterator[Notice | None]:
        """Run an action between its notifications. Without a permit, it waits only while it may."""

        def may_wait() -> bool:
            if permit is not None:
                permit.check()
                return True
            snapshot = self._state.snapshot()
            return snapshot is not None and session_proven(snapshot) and self._may_wait()

        notify_s = (await self.driver.role_timing()).notify_s
        step = Step(operation, intent, notify_s, may_wait)
        async with self.changes.step(step) as notice, self._told(notice):
            yield notice

    @asynccontextmanager
    async def _told(self, notice: Notice | None) -> AsyncIterator[None]:
        async with self._busy:
            self.notice = notice
            try:
                yield
            finally:
                self.notice = None

    async def _notify(self, notice: Notice) -> bool:
        """Run a notification. Return False if the resource agent got cached attributes."""
        async with self._told(notice):
            if self.role is InstanceRole.STOPPED:
                return True
            failed_reads = self._state.failed_attribute_reads[self.name]
            try:
                await self.driver.run_action("notify", self._always())
            except ResourceError as error:  # as under Pacemaker, that changes nothing
                self._state.events.emit(
                    "notification_action_failed",
                    group=self.group,
                    resource=self.name,
                    reason=str(error),
                )
            if notice.stage is Stage.PRE:
                # Before a promotion, PAF has just read the position, possibly from a new process.
                self.election.note_start(await self.driver.start_id())
            if notice.stage is Stage.POST and notice.operation in ("start", "promote"):
                self._checked_at = float("-inf")  # the monitor sets the new scores
                self._joined_at = self._state.clock.now()
            return self._state.failed_attribute_reads[self.name] == failed_reads

    @property
    def is_promotion_unfinished(self) -> bool:
        """Return whether this primary's promotion was interrupted, and must be repeated."""
        snapshot = self._state.snapshot() if self.role is InstanceRole.PRIMARY else None
        return snapshot is not None and is_promotion_unfinished(snapshot, self.group)

    async def promote(self, permit: Permit, *, is_forced: bool = False) -> None:
        """Promote the instance, with `turn` held. Raises `ResourceError` or `PermitExpired`."""
        me, began = self._state.me, self._state.clock.now()
        is_repeat = self.is_promotion_unfinished
        async with self.step("promote", Intent(promote=(me,)), permit) as notice:
            roles = notice.roles if notice else {}
            rivals = [name for name, role in roles.items() if role is InstanceRole.PRIMARY]
            is_single = self.resource.spec.runs != ALL_PRIMARY
            if is_single and notice and (left := set(rivals) - {me, *notice.intent.demote}):
                raise PermitExpired(f"the instance on {min(left)} is still a primary")
            if (snapshot := self._state.snapshot()) is None:
                raise PermitExpired("the cluster's state is unknown")
            if why := why_not_first(snapshot, self.group, me, is_forced=is_forced):
                raise PermitExpired(why)  # a primary was found during the notifications
            why = why_promotion_is_unsafe(
                snapshot, self.group, roles, has_restarted=self._has_restarted()
            )
            if why and notice and not is_repeat:  # a primary has already won its election
                raise ResourceError(why, retry=False)
            failed_writes = self._state.failed_attribute_writes[self.name]
            try:
                await self.driver.run_action("promote", permit, self._list_processes)
            except BaseException:  # also a cancellation: the promotion may still complete
                self._may_be_promoting = True
                self.restart("its promotion did not succeed", failed=not is_single)
                raise
            if is_single:
                self.set_role(InstanceRole.PRIMARY)
            else:  # `galera` also reports a success when it finds no cluster to join
                self.set_role(await self._definite_role(permit))
            if is_single and notice:
                self._require_stored(failed_writes)
        self._checked_at = float("-inf")
        if self.is_promotion_unfinished:
            raise PermitExpired("the replicas have not been notified of the promotion")
        if not is_single and self.role is not InstanceRole.PRIMARY:
            return
        if (snapshot := self._state.snapshot()) is not None:
            await self._divergence.end_switchover(snapshot)
            await self._divergence.note_check(snapshot, self.role)
        took = round((self._state.clock.now() - began) * 1000, 1)
        self._state.events.emit(
            "instance_promoted", group=self.group, resource=self.name, duration_ms=took
        )

    def _require_stored(self, failed_writes: int) -> None:
        """Raise if a write has failed since that count. The Redis agent would ignore it."""
        if self._state.failed_attribute_writes[self.name] == failed_writes:
            self._unstored = 0
            return
        why = "the resource agent could not store its attributes"
        if self._unstored < MAX_UNSTORED:
            self._unstored += 1
            raise PermitExpired(why)
        self._unstored = 0
        raise ResourceError(why, retry=False)

    async def announce(self, permit: Permit) -> None:
        """Send the notifications of a promotion for a primary that ran before the cluster did.

        A Redis replica that has started without seeing it connects only then.
        """
        async with self.step("promote", Intent(promote=(self._state.me,)), permit):
            pass

    async def _definite_role(self, permit: Permit) -> InstanceRole:
        while (role := await self.driver.check_role(permit, periodic=True)) is InstanceRole.UNKNOWN:
            permit.check()
            await self._state.clock.sleep(TICK_S)
        return role

    async def _list_processes(self) -> None:
        """Put the promotion's own supervisor on the kill list: some agents start a daemon in it."""
        with suppress(HostError):  # the periodic update repeats this, and reports the error
            await self._state.send_kill_list()

    async def demote(
        self, intent: Intent, first: Callable[[], Awaitable[None]] | None = None
    ) -> bool:
        """Demote the instance, with `turn` held. Return whether the monitor confirms it.

        `first` runs between the notification and the action.
        """
        me, began = self._state.me, self._state.clock.now()
        if self.role is not InstanceRole.PRIMARY:
            self.restart("it has failed as primary", failed=True)
            if self.may_recover():
                intent = Intent(demote=(me,), stop=(me,), start=(me,), promote=(me,))
        try:
            async with self.step("demote", intent):
                if first is not None:
                    await first()
                await self.driver.run_action("demote", self._always())
                self.set_role(await self.driver.check_role(self._always(), periodic=False))
        except ResourceError as error:
            self._state.events.emit(
                "demotion_failed", group=self.group, resource=self.name, reason=str(error)
            )
            return False
        if self.role not in (InstanceRole.REPLICA, InstanceRole.STOPPED):
            return False
        if self.role is InstanceRole.STOPPED:
            self.restart("its agent stops it in order to demote it", failed=False)
        self.was_primary = False
        took = round((self._state.clock.now() - began) * 1000, 1)
        self._state.events.emit(
            "instance_demoted", group=self.group, resource=self.name, duration_ms=took
        )
        return True

    async def stop(self, epoch: int, *, restarts: bool) -> None:
        """Stop the instance, with `turn` held. Raises `ResourceError`."""
        me = (self._state.me,)
        async with self.step("stop", Intent(stop=me, start=me if restarts else ())):
            await self.driver.deactivate(epoch)
            self.set_role(InstanceRole.STOPPED)
            self.was_primary = self._may_be_promoting = False

    def may_recover(self) -> bool:
        """Return whether a crashed primary may be recovered in place, in order to demote it.

        The agent may start it as a primary for that, so this server must still own the group.
        """
        snapshot = self._state.snapshot()
        if snapshot is None or not session_proven(snapshot) or not runs(snapshot, self.group):
            return False
        return snapshot.ownerships[self.group].record.owner == snapshot.me

    def may_demote(self, role: InstanceRole) -> bool:
        """Return whether there is a primary to demote. Agents refuse to stop one."""
        has_crashed = self.was_primary and role in (InstanceRole.STOPPED, InstanceRole.FAILED)
        return role is InstanceRole.PRIMARY or (
            (role.is_primary or has_crashed) and self._may_wait()
        )

    async def end_role(self, intent: Intent, *, is_unsure: bool = False) -> None:
        """Make sure that the instance is no primary, with `turn` held. Raises `ResourceError`.

        `is_unsure` means that a promotion may still be under way, whatever the monitor says.
        """
        role = await self.check()
        is_unsure = is_unsure or self._may_be_promoting
        if role is InstanceRole.REPLICA and not is_unsure:
            return
        if role is InstanceRole.STOPPED and not self.was_primary and not is_unsure:
            return
        is_demoted = self.may_demote(role) and await self.demote(intent)
        if not is_demoted or self._may_be_promoting:
            await self._stop_as_primary()

    async def _stop_as_primary(self) -> None:
        self.restart("it was stopped to end its primary role", failed=False)
        await self.stop(self.epoch, restarts=True)

    # -- watching -------------------------------------------------------------------------------

    async def watch(self, permit: Permit, holds_role: Callable[[], bool]) -> None:
        """Monitor the instance and correct its role, until cancelled."""
        every_s = await self._monitor_s()
        while True:
            await self._state.clock.sleep(self._state.next_look(TICK_S))
            if self.turn.locked() or not permit.is_valid():
                continue
            if (snapshot := self._state.snapshot()) is None:
                continue
            self._note_rival(snapshot)
            await self._divergence.save(snapshot)
            await self._divergence.watch_switchover(snapshot)
            if await self.election.review(snapshot, self.role, self.driver):
                snapshot = self._state.snapshot() or snapshot
            is_led = bool(primaries(snapshot, self.group)) or self.changes.is_under_way
            is_led = is_led and not self._awaits_scores(snapshot, every_s)
            is_contested = self.role is InstanceRole.PRIMARY and self._divergence.is_contested
            if is_contested or is_check_due(snapshot, self.group):
                is_led = False
            if self.resource.spec.runs == ALL_PRIMARY:  # a replica gets its score in the monitor
                is_led = self.role is not InstanceRole.REPLICA
            if (pause := pause_revision(snapshot, self.group)) != self.checked_pause:
                # `resume` rewrites the pause and waits for this. Otherwise the owner could promote
                # its instance beside one that was promoted by hand since the last monitor.
                if await self.check(permit) is not InstanceRole.UNKNOWN:
                    self.checked_pause = pause
                    self._state.wake()
            elif snapshot.now - self._checked_at >= (every_s if is_led else ELECTION_MONITOR_S):
                await self.check(permit)
            elif not self.needs_restart and not self._is_left_alone(snapshot):
                async with self.turn:
                    with suppress(PermitExpired):
                        await self._correct(snapshot, permit, holds_role=holds_role())

    async def probe_in_pause(self, snapshot: Snapshot) -> None:
        """Monitor an instance that the cluster has not started, because an operator may have.

        That is so after a reboot in maintenance mode.
        """
        pause, every_s = pause_revision(snapshot, self.group), await self._monitor_s()
        role = InstanceRole.UNKNOWN
        is_contested = self.role is InstanceRole.PRIMARY and self._divergence.is_contested
        if is_contested or is_check_due(snapshot, self.group):
            every_s = ELECTION_MONITOR_S
        if pause != self.checked_pause or snapshot.now - self._probed_at >= every_s:
            role, self._probed_at = await self.check(), self._state.clock.now()
        await self._divergence.watch_switchover(self._state.snapshot() or snapshot, self.role)
        if role is not InstanceRole.UNKNOWN and pause != self.checked_pause:
            self.checked_pause = pause
            self._state.wake()

    async def _monitor_s(self) -> float:
        return (await self.driver.role_timing()).monitor_s

    def _note_rival(self, snapshot: Snapshot) -> None:
        if self.role is not InstanceRole.REPLICA:
            return
        if self._was_paused(snapshot):
            self._divergence.set_possible(is_possible=False)
        elif self._divergence.has_rival(snapshot):
            self._divergence.set_possible(is_possible=True)

    def _awaits_scores(self, snapshot: Snapshot, every_s: float) -> bool:
        """Return whether this new primary has no successor yet, for at most one monitor interval.

        Its monitor scores only replicas that are connected, and they connect a moment later.
        """
        if self.role is not InstanceRole.PRIMARY or snapshot.now - self._joined_at >= every_s:
            return False
        others = (name for name in snapshot.specs.servers_of(self.group) if name != snapshot.me)
        return all(why_unpromotable(snapshot, self.group, name) for name in others)

    async def _correct(self, snapshot: Snapshot, permit: Permit, *, holds_role: bool) -> None:
        me, points = self._state.me, score(snapshot, self.group, self._state.me)
        is_primary = self.role is InstanceRole.PRIMARY
        try:
            if self.resource.spec.runs == ALL_PRIMARY:
                if points is not None and points >= 0 and self.role is InstanceRole.REPLICA:
                    await join(self._state, self, snapshot, permit)
                elif points is not None and points < 0 and is_primary:
                    await self.end_role(Intent(demote=(me,)))
            elif is_primary and not holds_role and self._divergence.is_switchover(snapshot):
                return  # the group follows it, or its mark ends beside a primary that stays
            elif is_primary and not holds_role and _is_usurped(snapshot, self.group, self.name):
                await self.depose(snapshot)
            else:
                if is_primary and holds_role and self._has_settled(snapshot):
                    await self._divergence.end_switchover(snapshot)
                if is_primary and holds_role and elects(snapshot, self.group):
                    await self.changes.note_primary()
                await self._divergence.review(snapshot, self.role, await self._monitor_s())
        except ResourceError as error:
            self.needs_restart, self.has_failed = str(error), True
            self._tell()

    def _has_settled(self, snapshot: Snapshot) -> bool:
        """Return whether the group runs here, where the last switchover by hand has led back to."""
        return runs(snapshot, self.group) and is_settled(snapshot, self.group)

    async def is_up(self) -> bool:
        """Return whether the instance is started and healthy."""
        if self.permit is None or self.needs_restart or not self.role.is_running:
            return False
        return (await self.driver.observe()).state is ResourceState.ACTIVE


def _is_usurped(snapshot: Snapshot, group: str, resource: str) -> bool:
    """Return whether a primary here must be demoted. One that ran before the cluster is kept."""
    stored = snapshot.ownerships.get(group)
    release = snapshot.releases.get(group)
    if stored is None or not has_run(snapshot, group, resource):
        return False
    is_released = release is not None and release.record.epoch >= stored.record.epoch
    return stored.record.owner != snapshot.me or is_released
