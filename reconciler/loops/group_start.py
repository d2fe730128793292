"""Starts the resources of one group in order, and decides what happens if one of them cannot start.

A resource that has never started successfully is retried while the others run (see `partial_runs`).
If a resource that ran before can no longer start, the group fails on this server, so that another
server takes over.
"""

import asyncio
from collections.abc import Callable, Collection, Mapping

from reconciler.decide.actions import LocalWant
from reconciler.decide.local.ordering import OrderError
from reconciler.decide.local.partial_runs import Rest, rest_without
from reconciler.decide.ownership.final_actions import has_final_action
from reconciler.decide.records import GroupStatus
from reconciler.decide.snapshot import resource_digest
from reconciler.loops.group_slots import GroupSlots
from reconciler.loops.resource_slot import ResourceSlot
from reconciler.loops.start_order import (
    is_storage,
    levels,
    ordered,
    prerequisites,
    with_dependents,
)
from reconciler.loops.start_retries import StartRetries
from reconciler.loops.state import AgentState
from reconciler.ports.driver import Permit, PermitExpired, Refreshes, ResourceError, ResourceState
from specs.resource import Resource

MAX_UNKNOWN_S = 60.0
"""About how long a restart waits for a prerequisite that cannot be observed."""


class StartFailed(ResourceError):
    """The group cannot run, because this resource with an `onStartFailure` could not start."""

    def __init__(self, resource: str, error: ResourceError) -> None:
        super().__init__(str(error), retry=error.retry, everywhere=error.everywhere)
        self.resource = resource


class GroupStart:
    """Starts the resources of one group, and tracks which of them came up.

    `came_up` maps each resource that came up at this epoch to the digest of its spec. `was_online`
    is set once everything that had to start at this epoch has done so.
    """

    def __init__(
        self, state: AgentState, here: GroupSlots, permit: Callable[[int], Permit]
    ) -> None:
        self._state, self._here, self._permit = state, here, permit
        self.retries = StartRetries(state)
        self.came_up: dict[str, str] = {}
        self.was_online = False
        self._survivors: set[str] = set()
        self._earlier: GroupStatus | None = None
        self._has_read_earlier = False

    def begin_epoch(self) -> None:
        self.retries.clear()
        self.came_up.clear()
        self.was_online = False

    def adopt(self, came_up: Mapping[str, str]) -> None:
        """Restore the list of successfully started resources after a restart of the agent."""
        self.came_up = dict(came_up)
        self.was_online = bool(came_up)

    def history(self, epoch: int) -> dict[str, str]:
        """Return `came_up`, plus what an earlier agent of this server reported for this epoch.

        A stop deletes the local state's copy, but one during a store outage keeps the epoch.
        """
        return self._reported_earlier(epoch) | self.came_up

    def _reported_earlier(self, epoch: int) -> dict[str, str]:
        cache = self._state.cache
        if not self._has_read_earlier and cache.status_synced.is_set():
            self._earlier = cache.group_status.get((self._state.me, self._here.group))
            self._has_read_earlier = True
        earlier = self._earlier
        return earlier.proven if earlier and earlier.epoch == epoch else {}

    def note_up(self, names: Collection[str], resources: Mapping[str, Resource]) -> None:
        for name in names:
            self.came_up[name] = resource_digest(resources[name])
        self.retries.forget(names)

    def has_run(self, name: str) -> bool:
        """Return whether the resource started successfully at this epoch.

        Agents of older versions did not record which resources started.
        """
        return name in self.came_up or not self.came_up

    def proven(self, resources: Mapping[str, Resource], want: LocalWant) -> frozenset[str]:
        """Return the resources that have ever started with their current spec, on any server."""
        if want.proven is None and not self.was_online:
            return frozenset(resources)  # granted by an older coordinator, which does not say
        digests = {*self.history(want.epoch).values(), *(want.proven or ())}
        return frozenset(n for n, r in resources.items() if resource_digest(r) in digests)

    async def find_survivors(self, resources: Mapping[str, Resource], want: LocalWant) -> None:
        """Find resources that kept running across an agent restart, if new storage was added.

        The new storage could otherwise block them. Their recorded state is not changed, so that a
        start still adopts them.
        """
        self._survivors = set()
        slots = self._here.slots
        unseen = [n for n in self.came_up if n in slots and slots[n].state is ResourceState.UNKNOWN]
        new = resources.keys() - self.proven(resources, want) if unseen else set()
        if any(is_storage(resources[name]) for name in new):
            for name in unseen:
                if (await slots[name].driver.observe()).state is ResourceState.ACTIVE:
                    self._survivors.add(name)

    def beside(
        self, missing: Collection[str], resources: Mapping[str, Resource], want: LocalWant
    ) -> frozenset[str]:
        """Return the missing resources that can start in the background while the others run.

        These are the newly added resources and their dependents.
        """
        if not self.was_online:
            return frozenset()
        proven = self.proven(resources, want)
        new = {name for name in missing if name not in proven or name in self.retries}
        if not new:
            return frozenset()
        rest = self._rest(new, resources, proven)
        return rest.waits if self._may_go_on(new, rest, proven, want) else frozenset()

    def held_back(self, resources: Mapping[str, Resource], want: LocalWant) -> frozenset[str]:
        """Return the resources that are waiting for a retry, together with their dependents."""
        resting = self.retries.resting()
        if not resting:
            return frozenset()
        return self._rest(resting, resources, self.proven(resources, want)).waits

    async def start(
        self, names: Collection[str], resources: Mapping[str, Resource], want: LocalWant
    ) -> None:
        """Start these resources in order.

        Raises `PermitExpired`, or `ResourceError` if the group cannot run without one that failed.
        """
        proven = self.proven(resources, want)
        had_read_earlier = self._has_read_earlier
        out = set(self.retries.resting())
        running = resources.keys() - set(names)
        for level in levels(resources):
            waits = self._rest(out, resources, proven).waits if out else frozenset()
            chosen = [name for name in level if name in names and name not in waits]
            if chosen and running:
                held = await self._postpone(chosen, running, resources, want)
                chosen, out = [name for name in chosen if name not in held], out | held
            if not chosen:
                continue
            failed = await self._activate({n: resources[n] for n in chosen}, want.epoch)
            self.note_up([name for name in chosen if name not in failed], resources)
            if not failed:
                continue
            out |= set(failed)
            # The earlier agent's status may have been read only since this start began.
            if not had_read_earlier:
                proven |= self.proven(resources, want) & self._reported_earlier(want.epoch).keys()
            vital = [name for name in failed if self._is_vital(name, proven)]
            if vital or not self._may_go_on(out, self._rest(out, resources, proven), proven, want):
                if own := vital or [n for n in failed if resources[n].spec.on_start_failure]:
                    raise StartFailed(own[0], failed[own[0]])
                raise next(iter(failed.values()))
            for name, error in failed.items():
                self.retries.add(resources[name], str(error).removeprefix(f"{name}: "))
        if out:
            waits = self._rest(out, resources, proven).waits
            await self._here.look_at({name: resources[name] for name in sorted(waits)})

    def _is_vital(self, name: str, proven: frozenset[str]) -> bool:
        """Return whether the resource's final action forbids running without it.

        A resource that is added to a running group never stops that group.
        """
        snapshot = self._state.snapshot()
        is_added = self.was_online and name not in proven
        return (
            not is_added
            and snapshot is not None
            and has_final_action(snapshot, self._here.group, name)
        )

    async def _postpone(
        self,
        chosen: Collection[str],
        running: Collection[str],
        resources: Mapping[str, Resource],
        want: LocalWant,
    ) -> set[str]:
        """Postpone each resource in `chosen` that has an unverified dependency.

        Return the names of the postponed resources. Without this, a program could start on the
        empty mount point of its file system. Raises `PermitExpired` if a prerequisite must be
        repaired first, and `ResourceError` if its state has been unknown for so long that another
        server should take over.
        """
        held: set[str] = set()
        proven = self.proven(resources, want)
        for needed in sorted(prerequisites(chosen, resources).intersection(running)):
            slot = self._here.slots.get(needed)
            if slot is None or await self._is_usable(slot, want.epoch):
                continue
            reason = f"{needed} must start first, but is not known to be active"
            for name in with_dependents([needed], resources):
                if name in chosen and name not in held:
                    held.add(name)
                    backoff_s = self.retries.add(resources[name], reason)
                    if backoff_s > MAX_UNKNOWN_S and name in proven and not slot.is_left:
                        raise ResourceError(f"{name}: {reason}")
        if held:
            # Their dependents start with them; an overdue retry would keep waking the runner.
            self.retries.forget(self._rest(held, resources, proven).waits - held)
        return held

    async def _is_usable(self, slot: ResourceSlot, epoch: int) -> bool:
        """Check a prerequisite resource again, and return whether dependents may start on it.

        Raises `PermitExpired` if it has gone down unnoticed.
        """
        if slot.is_left:
            return not is_storage(slot.resource)
        if not slot.is_up:
            return True  # `partial_runs` decides what may run without it
        driver = slot.driver
        runs = not isinstance(driver, Refreshes) or await driver.refresh(self._permit(epoch))
        # The slot keeps its state, so that the runner reports and counts the deviation.
        state = (await driver.observe()).state
        if state not in (ResourceState.ACTIVE, ResourceState.UNKNOWN):
            name = slot.resource.metadata.name
            raise PermitExpired(f"{name} must start first, but is not known to be active")
        return runs and state is ResourceState.ACTIVE

    def _rest(
        self, missing: Collection[str], resources: Mapping[str, Resource], proven: frozenset[str]
    ) -> Rest:
        known = set(missing) & set(resources)
        within = {name: ordered(r).within(set(resources)) for name, r in resources.items()}
        storage = {name for name, resource in resources.items() if is_storage(resource)}
        running = self._survivors | set(filter(self._here.is_up, resources))
        try:
            return rest_without(known, within, proven, storage, running)
        except OrderError as error:
            raise ResourceError(str(error), retry=False) from error

    def _may_go_on(
        self, missing: Collection[str], rest: Rest, proven: frozenset[str], want: LocalWant
    ) -> bool:
        """Return whether the group may run without the missing resources.

        A newly added resource that fails must not stop the resources that ran without it. Any other
        resource may be missing only after every server has failed to start the whole group.
        """
        if want.partial and rest.serves:
            return True
        # What was online before these were added is useful without them, even if only an address.
        are_added = self.was_online and self.came_up.keys().isdisjoint(missing)
        serves = proven - rest.waits if are_added else proven & rest.serves
        return not proven & set(missing) and bool(serves)

    async def _activate(
        self, resources: Mapping[str, Resource], epoch: int
    ) -> dict[str, ResourceError]:
        """Start these resources in parallel, and return the errors. Raises `PermitExpired`."""
        self._here.hold(resources)
        specs, permit = self._state.specs, self._permit(epoch)
        group = specs.groups.get(self._here.group) if specs else None
        retries = group.spec.activation_retries if group else 0
        slots = self._here.slots
        results = await asyncio.gather(
            *(
                slots[n].activate(permit, r.spec.start_retries(retries))
                for n, r in resources.items()
            ),
            return_exceptions=True,
        )
        ended = zip(resources, results, strict=True)
        failed = {name: error for name, error in ended if isinstance(error, ResourceError)}
        # A lost permit is not a failure of a resource, so it is raised first, like unexpected
        # errors.
        others = [r for r in results if isinstance(r, BaseException)]
        for error in sorted(others, key=lambda e: not isinstance(e, PermitExpired)):
            if not isinstance(error, ResourceError):
                raise error
        return failed
