"""Tracks the resources of one group that run, or may run, here, and stops them in order."""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from typing import Any

from reconciler.loops.failed_storage import kill_without_storage
from reconciler.loops.resource_slot import ResourceSlot
from reconciler.loops.start_order import stop_levels
from reconciler.loops.state import AgentState
from reconciler.ports.driver import Driver, KeepsUp, Permit, ResourceError, ResourceState
from specs import resource_recovery
from specs.resource import Resource, ResourceSpec

MakeDriver = Callable[[Resource], Driver]


class GroupSlots:
    """Tracks the resources of one group on this server, with one `ResourceSlot` for each.

    `slots` holds the resources that are or may be running. `rested` holds the resources that were
    observed to be stopped. `unstopped` names the resources whose last stop failed.
    """

    def __init__(
        self,
        group: str,
        state: AgentState,
        make_driver: MakeDriver,
        adopted: Mapping[str, Resource] | None,
    ) -> None:
        self.group, self._state, self._make = group, state, make_driver
        self.slots = {n: self._slot(resource) for n, resource in (adopted or {}).items()}
        self._is_list_lost = adopted is not None and not adopted  # its file is damaged
        self._adopted = dict(self.slots)
        self.rested: dict[str, ResourceSlot] = {}
        self.unstopped: tuple[str, ...] = ()

    def _slot(self, resource: Resource) -> ResourceSlot:
        return ResourceSlot(resource, self._make(resource), self._state)

    def unmanageable(self) -> str:
        """Explain why a resource that an earlier agent started cannot be stopped; "" if none."""
        specs = self._state.specs
        names = specs.resources_of(self.group) if specs and self._is_list_lost else self._adopted
        return next(filter(None, map(self._why_unmanageable, names)), "")

    @property
    def has_lost_its_list(self) -> bool:
        """Whether any resource may have been started here, because the saved list is damaged."""
        return self._is_list_lost

    def note_all_stopped(self) -> None:
        self._is_list_lost = False

    def _why_unmanageable(self, name: str) -> str:
        specs = self._state.specs
        resource = specs.resources.get(name) if specs else None
        is_adopted = name in self._adopted and self.slots.get(name) is self._adopted[name]
        may_run = is_adopted or self._is_list_lost
        if resource is None or not may_run or not resource.spec.why_type_is_unusable:
            return ""
        return (
            f"{name} is not managed, because the {resource.spec.why_type_is_unusable}; repair the "
            f"package on {self._state.me}, and run `systemctl restart clusterctl-agent` there"
        )

    def hold(self, resources: Mapping[str, Resource]) -> None:
        """Treat these resources as possibly running from now on."""
        for name, resource in resources.items():
            if name not in self.slots:
                self.slots[name] = self._slot(resource)
                self.rested.pop(name, None)

    async def look_at(self, waiting: Mapping[str, Resource]) -> None:
        """Check the state of resources that wait for their dependencies; usually they are stopped.

        Usually they are not running.
        """
        for name, resource in waiting.items():
            slot = self.slots.get(name) or self.rested.get(name) or self._slot(resource)
            if slot.state is ResourceState.UNKNOWN:
                seen = await slot.observe()
                if name not in self.slots and seen.state is ResourceState.INACTIVE:
                    self.rested[name] = slot

    def specified(self) -> Mapping[str, Resource]:
        """Return the group's resources in the newest specs."""
        return self._state.specs.resources_of(self.group) if self._state.specs else {}

    def running(self) -> dict[str, Resource]:
        return {name: slot.resource for name, slot in self.slots.items()}

    def is_up(self, name: str) -> bool:
        slot = self.slots.get(name)
        return slot is not None and slot.is_up

    async def adapt(
        self, resources: Mapping[str, Resource], names: Iterable[str], permit: Permit
    ) -> list[str]:
        """Apply new specs to running resources without a restart, where their types support it.

        Return the names of the resources that need a restart instead. Raises `PermitExpired`.
        """
        left = []
        for name in names:
            slot = self.slots[name]
            is_known = name in resources and slot.is_up
            if is_known and await slot.driver.adapt(resources[name], permit):
                self._state.events.emit("resource_reloaded", group=self.group, resource=name)
            else:
                left.append(name)
        return left

    async def take_over(self, resources: Mapping[str, Resource], gone: list[str]) -> None:
        """Switch to the new specs for the resources that need no restart.

        These resources keep running, and are adopted in the same way as after an agent restart.
        Stopped resources that were deleted are forgotten.
        """
        if specs := self._state.specs:
            for name in self.rested.keys() - {*specs.resources_of(self.group), *self.unstopped}:
                del self.rested[name]
        for name, slot in list(self.slots.items()):
            if name not in gone and slot.resource.spec != resources[name].spec:
                await slot.driver.close()
                new = self._slot(resources[name])
                new.take_counts(slot)
                self.slots[name] = new

    def current(self, name: str) -> ResourceSpec:
        """Return a resource's newest spec, whose recovery settings apply even while it stops."""
        newest = self.specified().get(name)
        return (newest or (self.slots.get(name) or self.rested[name]).resource).spec

    def stop_actions(self) -> tuple[str, ...]:
        """Return the final actions that the resources whose last stop failed ask for."""
        policies = (self.current(name).on_stop_failure for name in self.unstopped)
        return tuple(sorted({one.final_action for one in policies if one and one.final_action}))

    async def deactivate(self, names: list[str], epoch: int, retries: int) -> None:
        """Stop these resources in reverse start order. `retries` is the group's setting.

        Raises `ResourceError` if one does not stop.
        """
        running, self.unstopped = self.running(), ()
        try:
            order = stop_levels(running)
        except ResourceError:
            # Old and new specs together may contain a cycle. That must not prevent the stop.
            order = [tuple(sorted(running))]
        for level in order:
            chosen = [name for name in level if name in names]
            results = await asyncio.gather(
                *(self._stop(name, epoch, retries) for name in chosen), return_exceptions=True
            )
            for name, result in zip(chosen, results, strict=True):
                if result is None:
                    self.rested[name] = self.slots.pop(name)
            left = [n for n, r in zip(chosen, results, strict=True) if r is not None]
            self.unstopped = tuple(left)
            for result in results:
                if isinstance(result, BaseException):
                    raise result

    async def _stop(self, name: str, epoch: int, retries: int) -> None:
        if problem := self._why_unmanageable(name):
            raise ResourceError(problem)  # only its type can tell that it has stopped
        limit = asyncio.ensure_future(
            kill_without_storage(name, self.slots, epoch, self._state.clock)
        )
        try:
            await self.slots[name].stop(epoch, self.current(name).stop_retries(retries))
        finally:
            limit.cancel()
            await asyncio.gather(limit, return_exceptions=True)

    async def resume_upkeep(self, permit: Permit) -> None:
        """Restart the background tasks that a failed stop has ended."""
        for slot in list(self.slots.values()):
            if slot.is_up and isinstance(slot.driver, KeepsUp):
                await slot.driver.keep_up(permit)

    def leave(self, names: Iterable[str]) -> None:
        """Treat these resources as stopped, without having confirmed that they are."""
        for name in names:
            self.rested[name] = self.slots.pop(name)

    def remember(
        self, resources: Mapping[str, Resource], epoch: int, came_up: Mapping[str, str]
    ) -> None:
        """Save the list of started resources to disk for the next agent. Raises `ResourceError`."""
        dumped = {name: _for_older_agents(resource) for name, resource in resources.items()}
        try:
            policy = self._state.store_loss[self.group] = self._state.policy_of(self.group)
            started = {"epoch": epoch, "resources": dumped, "on_store_loss": policy}
            started |= {"came_up": dict(came_up), "half_stopped": self._half_stopped()}
            self._state.local_state.save_started(self.group, started)
        except OSError as error:
            raise ResourceError(f"cannot save the list of started resources: {error}") from error

    def mark_half_stopped(self, names: Iterable[str]) -> None:
        """Report that these resources may have stopped in part, also after an agent restart."""
        for name in self.slots.keys() & names:
            self.slots[name].may_be_half_stopped = True
        saved = self._state.local_state
        with suppress(OSError):  # a message is no reason to fail a running group
            if started := saved.started_groups().get(self.group):
                saved.save_started(self.group, {**started, "half_stopped": self._half_stopped()})

    def _half_stopped(self) -> list[str]:
        return sorted(name for name, slot in self.slots.items() if slot.may_be_half_stopped)

    def shown(self, known: Mapping[str, Resource]) -> list[ResourceSlot]:
        """Return the resources to list in the group's status, sorted by name.

        The list has all resources that may be running, and the stopped resources that are still in
        the specs.
        """
        rested = {name: slot for name, slot in self.rested.items() if name in known}
        return [slot for _, slot in sorted({**rested, **self.slots}.items())]

    async def close(self) -> None:
        """End the resources' background tasks without stopping the resources."""
        for slot in self.slots.values():
            await slot.driver.close()


_NEWER_FIELDS = {
    "runs",
    "notify",
    "promote_timeout",
    "move_if_cut_off",
    "check_parameters",
    "quick_migration",
    "instance_name",
}


def _for_older_agents(resource: Resource) -> dict[str, Any]:
    """Dump a resource without the unused fields that an agent would refuse after a downgrade."""
    spec, fields = resource.spec, type(resource.spec).model_fields
    newer = fields.keys() & (_NEWER_FIELDS | resource_recovery.FIELDS)
    unused = {name for name in newer if getattr(spec, name) == fields[name].default}
    return resource.model_dump(mode="json", by_alias=True, exclude={"spec": unused})
