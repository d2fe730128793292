"""The two drivers of a promotable resource: that of its instance, and that of the primary role."""

import asyncio
from collections.abc import Callable
from dataclasses import replace

from reconciler.decide.ownership.departures import heads_for, in_transit
from reconciler.decide.records.roles import InstanceRole, Intent
from reconciler.decide.roles.by_hand import marked, why_passed_over
from reconciler.decide.roles.derived import RoleSpec
from reconciler.decide.roles.first_primary import (
    awaits_checks,
    found_on,
    why_admin_chooses,
    why_not_first,
)
from reconciler.decide.roles.instances import DIVERGED, primaries, why_unpromotable
from reconciler.decide.roles.unchecked import doubted
from reconciler.decide.snapshot import Snapshot
from reconciler.first_of import first_of
from reconciler.loops.instance import ELECTION_MONITOR_S, Instance
from reconciler.loops.state import AgentState
from reconciler.patience import report
from reconciler.ports.driver import (
    KeepsUp,
    Kills,
    Observation,
    Permit,
    PermitExpired,
    ResourceError,
    ResourceState,
)
from reconciler.ports.host import HostError
from reconciler.ports.roles import Promotes
from specs.instances import PRIMARY_REPLICA
from specs.resource import DriftRule, Resource

POLL_S = 0.05
ELIGIBLE_WITHIN_S = 60.0
"""How long a promotion waits for a score, or for another primary to be demoted."""
_AT_ONCE = DriftRule(0.0, "a restart that the role requires")


def _require_role(state: AgentState, group: str, name: str) -> None:
    """Raise `PermitExpired` if the role has left the specs, because a wait for it cannot end."""
    resource = state.specs.resources_of(group).get(name) if state.specs else None
    if resource is None or not isinstance(resource.spec, RoleSpec):
        raise PermitExpired(f"{name} is no longer a primary-replica resource of group {group}")


class _NoMigration:
    async def migrate(self, epoch: int, to: str, tell: Callable[[str], None]) -> bool:  # noqa: ARG002
        return False

    async def adapt(self, new: Resource, permit: Permit) -> bool:  # noqa: ARG002
        return False


class InstanceDriver(_NoMigration):
    """Starts and stops an instance, with its notifications. A primary is demoted before a stop.

    `restarts` tells whether a stop is part of a restart. `holds_role` tells whether this server
    has started the group's primary role.
    """

    def __init__(
        self,
        state: AgentState,
        instance: Instance,
        resource: Resource,
        driver: Promotes,
        restarts: Callable[[], bool],
        holds_role: Callable[[], bool],
    ) -> None:
        self._state, self._instance, self._resource, self._driver = (
            state,
            instance,
            resource,
            driver,
        )
        self._restarts, self._holds_role = restarts, holds_role
        self._watching: asyncio.Task[None] | None = None
        self._seen_restart = ""

    @property
    def role(self) -> InstanceRole:
        return self._instance.role

    @property
    def has_followed(self) -> bool:
        return self._instance.election.has_followed

    async def observe(self) -> Observation:
        instance, found = self._instance, await self._driver.observe()
        self._seen_restart = reason = instance.needs_restart
        if not reason or instance.permit is None:
            return found
        state = ResourceState.FAILED if instance.has_failed else ResourceState.PARTIAL
        return replace(found, state=state, reason=reason, drift_rule=_AT_ONCE)

    async def prepare(self) -> None:
        await self._driver.prepare()

    async def activate(self, permit: Permit) -> None:
        instance = self._instance
        async with instance.turn:
            self._take_over(permit.epoch)
            found = await self._driver.observe()
            if found.state is ResourceState.ACTIVE and found.epoch == permit.epoch:
                await self._driver.activate(permit)
            else:
                await self._start(permit)
                instance.needs_restart = ""
            if not instance.role.is_running:
                await instance.check()
            self._watch(permit)

    async def _start(self, permit: Permit) -> None:
        instance, role = self._instance, await self._probe(permit)
        if role is InstanceRole.PRIMARY and instance.first.is_open:
            # Nothing starts, and the others must keep seeing the primary meanwhile.
            await self._driver.activate(permit)
            return
        await self._clear_crash(role, permit.epoch)
        instance.set_role(InstanceRole.STOPPED)
        async with instance.step("start", Intent(start=(self._state.me,)), permit):
            await self._driver.activate(permit)
            role = await self._driver.check_role(permit, periodic=False)
            instance.set_role(role if role.is_running else InstanceRole.FAILED)

    async def _probe(self, permit: Permit) -> InstanceRole:
        """Return the role before a start. Before the first promotion, it must be in the store."""
        instance = self._instance
        while instance.resource.spec.runs == PRIMARY_REPLICA:
            role, first = await instance.check(), instance.first
            is_stored = role is not InstanceRole.UNKNOWN and first.is_stored
            # A crashed replica reports its role only once it has been recovered.
            if not first.is_open or is_stored or role is InstanceRole.FAILED:
                return role
            permit.check()
            _require_role(self._state, instance.group, instance.name)
            await self._state.clock.sleep(ELECTION_MONITOR_S)
        return InstanceRole.UNKNOWN

    async def _clear_crash(self, role: InstanceRole, epoch: int) -> None:
        """Recover an instance that crashed with its server. Raises `ResourceError` if stale."""
        instance = self._instance
        if role is InstanceRole.FAILED:
            await instance.stop(epoch, restarts=True)  # agents recover a replica in this stop
        if role is not InstanceRole.FAILED_PRIMARY:
            return
        if not instance.may_recover() or not await instance.demote(Intent()):
            text = "it has crashed as a primary, and its agent cannot start it as a replica"
            # Until another server is promoted, this one may have the only copy of its last writes.
            advice = "only if another server has taken over, copy its data from the present primary"
            raise ResourceError(f"{text}; {advice}", retry=False)

    def _take_over(self, epoch: int) -> None:
        instance = self._instance
        instance.resource, instance.driver = self._resource, self._driver
        instance.epoch = max(instance.epoch, epoch)

    async def keep_up(self, permit: Permit) -> None:
        self._take_over(permit.epoch)
        if isinstance(self._driver, KeepsUp):
            await self._driver.keep_up(permit)
        self._watch(permit)

    def _watch(self, permit: Permit) -> None:
        self._instance.permit = permit
        if self._watching is None:
            self._watching = asyncio.create_task(self._instance.watch(permit, self._holds_role))
            self._watching.add_done_callback(self._ended)

    def _ended(self, task: "asyncio.Task[None]") -> None:
        if not task.cancelled():
            self._instance.restart(f"its monitor has ended: {task.exception()!r}", failed=True)

    async def deactivate(self, epoch: int) -> None:
        instance, me = self._instance, (self._state.me,)
        await self._end_watch()
        async with instance.turn:
            self._take_over(epoch)
            instance.permit = None
            is_started = (await self._driver.observe()).state is not ResourceState.INACTIVE
            role = await instance.check()
            if not is_started and not role.is_running:
                await self._driver.deactivate(epoch)
            else:
                again = me if self._restarts() or role is InstanceRole.FAILED else ()
                if instance.may_demote(role):
                    await instance.demote(Intent(demote=me, stop=me, start=again))
                await instance.stop(epoch, restarts=bool(again))
            instance.needs_restart = ""

    async def kill(self, epoch: int) -> None:
        if isinstance(self._driver, Kills):
            await self._driver.kill(epoch)

    async def changed(self) -> None:
        while self._instance.needs_restart == self._seen_restart:
            inner = asyncio.ensure_future(self._driver.changed())
            await first_of(inner, self._instance.changed())
            if inner.done() and not inner.cancelled():
                return

    async def _end_watch(self) -> None:
        watching, self._watching = self._watching, None
        if watching is not None:
            watching.cancel()
            await asyncio.wait([watching])

    async def close(self) -> None:
        await self._end_watch()
        await self._driver.close()


class RoleDriver(_NoMigration):
    """Promotes this server's instance when its group starts, and demotes it when the group stops.

    `instance` returns None if the resource has no instance here. `is_adopted` means that an earlier
    agent started the role, so a promotion may be under way.
    """

    def __init__(
        self,
        state: AgentState,
        group: str,
        name: str,
        instance: Callable[[], Instance | None],
        *,
        is_adopted: bool,
    ) -> None:
        self._state, self._group, self._name, self._instance = state, group, name, instance
        self._is_unsure, self._is_promoted = is_adopted, False
        self._was_promoted = is_adopted
        self._seen: ResourceState | None = None

    async def observe(self) -> Observation:
        instance = self._instance()
        if instance is not None and instance.role is InstanceRole.UNKNOWN:
            await instance.check()
        found = self._observation(instance)
        self._seen = found.state
        return found

    def _observation(self, instance: Instance | None) -> Observation:
        role = instance.role if instance else InstanceRole.STOPPED
        if role is InstanceRole.UNKNOWN:
            return Observation(ResourceState.UNKNOWN, "the monitor has not reported a role")
        if role is InstanceRole.PRIMARY and instance is not None and instance.may_have_diverged:
            return Observation(ResourceState.PARTIAL, DIVERGED)
        if role is InstanceRole.PRIMARY and not self._is_promoted and self._is_marked():
            return Observation(ResourceState.PARTIAL, "it was promoted by hand")
        if role is InstanceRole.PRIMARY and not self._is_promoted and self._is_found():
            return Observation(ResourceState.PARTIAL, "the replicas have not been notified of it")
        if instance is not None and not self._is_promoted and instance.is_promotion_unfinished:
            return Observation(ResourceState.PARTIAL, "its promotion was interrupted")
        if role is InstanceRole.PRIMARY:
            return Observation(ResourceState.ACTIVE)
        if self._is_promoted or role is InstanceRole.FAILED_PRIMARY:
            return Observation(ResourceState.FAILED, f"the instance's role is {role.value}")
        return Observation(ResourceState.INACTIVE)

    def _is_marked(self) -> bool:
        snapshot = self._state.snapshot()
        return snapshot is not None and snapshot.me in marked(snapshot, self._group)

    def _is_found(self) -> bool:
        snapshot = self._state.snapshot()
        return snapshot is not None and snapshot.me in found_on(snapshot, self._group)

    def _has_consent(self, snapshot: Snapshot) -> bool:
        stored = snapshot.ownerships.get(self._group)
        return stored is not None and bool(stored.record.is_forced)

    def _is_forced(self, snapshot: Snapshot) -> bool:
        """Return whether an admin chose this server. That holds for its first promotion only.

        A restarted agent cannot tell whether that has happened, so it applies the consent only to
        a running primary.
        """
        is_primary = (one := self._instance()) is not None and one.role is InstanceRole.PRIMARY
        return self._has_consent(snapshot) and (is_primary or not self._was_promoted)

    def _awaits_checks(self) -> bool:
        if (snapshot := self._state.snapshot()) is None:
            return False
        return awaits_checks(
            snapshot, self._group, snapshot.me, is_forced=self._is_forced(snapshot)
        )

    def _needs_new_consent(self) -> bool:
        """Return whether the admin's consent would end the wait, but may have been used up."""
        if (snapshot := self._state.snapshot()) is None or not self._has_consent(snapshot):
            return False
        return not awaits_checks(snapshot, self._group, snapshot.me, is_forced=True)

    async def prepare(self) -> None:
        """Do nothing, because the instance already runs."""

    async def activate(self, permit: Permit) -> None:
        state, until = self._state, self._state.clock.now() + ELIGIBLE_WITHIN_S
        while True:
            permit.check()
            _require_role(state, self._group, self._name)
            instance = self._instance()
            if instance is None or instance.resource.spec.runs != PRIMARY_REPLICA:
                why, until = "the instance to start", state.clock.now() + ELIGIBLE_WITHIN_S
            elif instance.turn.locked() or not await instance.is_up():
                # The coordinator moves the group if the instance does not come up.
                why, until = "the instance to start", state.clock.now() + ELIGIBLE_WITHIN_S
            elif not (why := await self._promote(instance, permit)):
                self._is_unsure, self._is_promoted, self._was_promoted = False, True, True
                return
            elif self._awaits_checks():  # a timeout would blame this server for another one
                until = state.clock.now() + ELIGIBLE_WITHIN_S
                if self._needs_new_consent():
                    why = "an admin to stop the group and repeat the interrupted forced start"
            if state.clock.now() >= until:
                raise ResourceError(f"timed out while waiting for {why}", retry=False)
            report(f"the promotion waits for {why}")
            await state.clock.sleep(POLL_S)

    async def _promote(self, instance: Instance, permit: Permit) -> str:
        """Promote the instance. Return what that still waits for, or "" once it is primary."""
        async with instance.turn:
            if (own := instance.permit) is None or (snapshot := self._state.snapshot()) is None:
                return "the instance to start"
            others = [name for name in primaries(snapshot, self._group) if name != snapshot.me]
            if instance.may_have_diverged and not others:
                if await instance.check() is InstanceRole.PRIMARY:
                    await instance.depose(snapshot)
                    raise ResourceError(DIVERGED, retry=False)
                if instance.may_have_diverged:
                    return "the monitor to report a replica"
                snapshot = self._state.snapshot() or snapshot  # the monitor may change the score
            is_primary = instance.role is InstanceRole.PRIMARY
            is_forced = self._is_forced(snapshot)
            if why := why_not_first(snapshot, self._group, snapshot.me, is_forced=is_forced):
                return f"another server: {why}"
            if others and (not is_primary or instance.may_have_diverged):
                return f"the instance on {others[0]} to be demoted"
            if not is_primary and (awaited := _awaited(snapshot, self._group, is_forced=is_forced)):
                return awaited
            if not await instance.save_rivalry(self._state.snapshot() or snapshot):
                return "the store to record that no other primary is left"
            try:
                if not await self._state.send_kill_list():
                    return "the heartbeat daemon to confirm its kill list"
            except HostError as error:
                raise ResourceError(
                    f"the instance cannot be put under the dead-man: {error}"
                ) from error
            if self._is_unsure and await instance.check() is InstanceRole.UNKNOWN:
                return "an earlier action to end"
            if is_primary and instance.role is not InstanceRole.PRIMARY:
                return "the instance to start"  # a replica has not passed the checks above
            # After a switchover by hand, the replicas still need the notifications of a promotion.
            # Only a promotion corrects the Redis agent's record of the primary that it probed last.
            had_rival = self._is_marked() or why_admin_chooses(snapshot, self._group)
            is_repeated = (is_primary and had_rival) or instance.is_promotion_unfinished
            if instance.role is InstanceRole.REPLICA or is_repeated:
                both = Permit(own.epoch, lambda: permit.is_valid() and own.is_valid())
                await instance.promote(both, is_forced=is_forced)
            elif is_primary and self._is_found():
                await instance.announce(permit)
            return "" if instance.role is InstanceRole.PRIMARY else "the instance to start"

    async def deactivate(self, epoch: int) -> None:  # noqa: ARG002 - the instance has its own
        if (instance := self._instance()) is not None:
            async with instance.turn:
                await instance.end_role(self._intent(), is_unsure=self._is_unsure)
        self._is_unsure = self._is_promoted = False

    def _intent(self) -> Intent:
        """Return the whole change. Agents recognise a switchover by both of its servers."""
        snapshot, me = self._state.snapshot(), self._state.me
        is_moving = snapshot is not None and self._group in snapshot.specs.groups
        target = (
            heads_for(snapshot, self._group)
            if snapshot and is_moving and in_transit(snapshot, self._group)
            else None
        )
        return Intent(demote=(me,), promote=(target,) if target else ())

    async def changed(self) -> None:
        while self._observation(instance := self._instance()).state is self._seen:
            await (instance.changed() if instance else self._state.clock.sleep(1.0))

    async def close(self) -> None:
        """Do nothing, because the instance has the background tasks."""


def _awaited(snapshot: Snapshot, group: str, *, is_forced: bool) -> str:
    """Return what the promotion of this server's replica waits for, or ""."""
    if unseen := doubted(snapshot, group, snapshot.me, is_forced=is_forced):
        return f"{unseen[0]} to check its instance after maintenance mode"
    if why_passed_over(snapshot, group, snapshot.me, is_forced=is_forced):
        return "the server that was promoted by hand to take over"
    return "a promotion score" if why_unpromotable(snapshot, group, snapshot.me) else ""
