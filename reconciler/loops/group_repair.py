"""Prepares the local restart of a group's resources: counts it, and stops what must start again."""

from reconciler.loops.group_slots import GroupSlots
from reconciler.loops.group_stop import GroupStop
from reconciler.loops.resource_slot import ResourceSlot
from reconciler.loops.restart_budget import RestartBudget
from reconciler.loops.start_order import is_storage, with_dependents
from reconciler.loops.state import AgentState
from reconciler.ports.driver import Observation, ResourceError, ResourceState
from specs.resource import Resource


class GroupRepair:
    """The steps of a repair. It starts nothing; the `GroupRunner` then starts what is missing."""

    def __init__(self, state: AgentState, here: GroupSlots, stop: GroupStop) -> None:
        self._state, self._here, self._stop = state, here, stop
        self.restarts = RestartBudget(state, here.group)
        self.stale: list[str] = []  # could not be stopped before the repair of their storage

    def begin_epoch(self) -> None:
        self.restarts.clear()
        self.stale = []

    async def disk_problems(self, resource: Resource, found: ResourceState) -> tuple[str, ...]:
        """Check the system disk right after a mirror failure; the periodic check may be late."""
        if found in (ResourceState.ACTIVE, ResourceState.UNKNOWN) or resource.spec.mirror() is None:
            return ()
        known = self._state.readiness.disk_problems if self._state.readiness else ()
        check = self._state.check_system_disk
        return known or (await check() if check else ())

    def count(self, slot: ResourceSlot, seen: Observation, disks: tuple[str, ...]) -> str:
        """Count the repair of a resource. Return why the group fails instead, or ""."""
        if slot.is_mere_drift(seen.state):
            slot.repairs += 1
        elif disks:
            # A restart would make this side the only current one, and could strand the group here.
            return f"{slot.name} is {seen.state.value}, and {disks[0]}"
        elif self.restarts.take(slot.name):
            slot.restarts += 1
        else:
            reason = f": {seen.reason}" if seen.reason else ""
            return f"{slot.name} is {seen.state.value} and has no restarts left{reason}"
        return ""

    async def stop_deviant(self, slot: ResourceSlot, found: ResourceState, epoch: int) -> None:
        """Stop what is left of a resource that is about to be repaired."""
        if is_storage(slot.resource):
            await self._stop_users(slot.name, epoch)
        if found is not ResourceState.INACTIVE:
            await slot.deactivate(epoch)

    async def _stop_users(self, storage: str, epoch: int) -> None:
        """Stop the resources that use storage which is about to be repaired.

        They would write to the empty mount point, and keep those files open below the new mount.
        """
        slots = self._here.slots
        users = [
            name
            for name in with_dependents([storage], self._here.running())
            if name != storage and slots[name].is_up
            if slots[name].state is not ResourceState.INACTIVE  # it is left stopped on purpose
        ]
        if users:
            try:
                await self._stop.deactivate(users, epoch)
            except ResourceError:
                # Its stop script may be on that storage, which is no reason to reset the server.
                self.stale = [name for name in users if name in slots]

    async def stop_as_asked(self, resource: str | None, reason: str, epoch: int) -> None:
        """Stop a resource and its dependents for a restart, or all if `resource` is None."""
        named = list(self._here.slots)
        if resource is not None:
            named = with_dependents([resource], self._here.running())
        names = sorted(name for name in named if name in self._here.slots)
        if not self.restarts.take(resource):
            return  # another failure has used the last restart meanwhile
        self._state.events.emit(
            "resources_restarted", group=self._here.group, resources=names, reason=reason
        )
        await self._stop.deactivate(names, epoch)
