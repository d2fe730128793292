"""Takes a group's resources off this server: by a stop, a live migration, or by letting go."""

import asyncio

from reconciler.decide.actions import LocalWant, Want
from reconciler.decide.local.rights import STATUS_UNREAD
from reconciler.loops.group_adoption import let_go
from reconciler.loops.group_freeze import GroupFreeze
from reconciler.loops.group_slots import GroupSlots
from reconciler.loops.group_start import GroupStart
from reconciler.loops.state import AgentState
from reconciler.ports.driver import PermitExpired, ResourceError


class GroupStop:
    """The steps of a stop. The `GroupRunner` orders them, and reports their result."""

    def __init__(
        self, state: AgentState, here: GroupSlots, start: GroupStart, freeze: GroupFreeze
    ) -> None:
        self._state, self._here, self._start, self._freeze = state, here, start, freeze
        self.left: tuple[str, ...] = ()  # never ran, and could not be stopped
        self.is_migrating, self.migrated_to = False, ""

    def begin_epoch(self) -> None:
        self.left, self.migrated_to = (), ""

    def drop_epoch(self, epoch: int) -> bool:
        """Record on disk that this server has abandoned the epoch, and return True if saved.

        If saving fails, as on a full disk, it is retried later. The group is not released until
        then.
        """
        try:
            self._state.drop_epoch(self._here.group, epoch)
        except OSError as error:
            reason = f"cannot record on disk that this server abandoned epoch {epoch}: {error}"
            self._state.events.emit("group_stop_failed", group=self._here.group, reason=reason)
            return False
        return True

    async def migrate(self, want: LocalWant) -> None:
        """Live-migrate the group to its next server, if all its resources support that."""
        slots = list(self._here.slots.values())
        if not (want.migrate_to and slots and all(slot.is_up for slot in slots)):
            return
        self.is_migrating = True
        try:
            arrived = await asyncio.gather(
                *(slot.migrate(want.epoch, want.migrate_to) for slot in slots)
            )
        finally:
            self.is_migrating = False
        self.migrated_to = want.migrate_to if all(arrived) else ""

    async def let_go(self, epoch: int) -> None:
        """Give the resources up without stopping them. Raises `ResourceError`."""
        here = self._here
        here.hold({n: r for n, r in here.specified().items() if not r.spec.why_not_adoptable()})
        # One that was added during the release cannot run without the cluster.
        bound = [n for n, slot in here.slots.items() if slot.resource.spec.why_not_adoptable()]
        await self.deactivate(bound, epoch)
        await let_go(self._state, here, epoch)

    async def deactivate(self, names: list[str], epoch: int) -> None:
        """Stop these resources in order. Raises `ResourceError` if one does not stop."""
        await self._freeze.end()
        group = self._state.specs.groups.get(self._here.group) if self._state.specs else None
        retries = group.spec.deactivation_retries if group else 0
        held = self._here.slots.keys() & names
        try:
            await self._here.deactivate(names, epoch, retries)
        finally:  # some may have stopped, although another has not
            stopped = held - self._here.slots.keys()
            self.left = tuple(name for name in self.left if name not in stopped)

    async def deactivate_all(self, want: LocalWant, names: set[str]) -> None:
        """Stop these resources. Raises `ResourceError` if a resource does not stop.

        A failed stop may be ignored for a resource that never ran. Such a resource must not block
        the stop of the others, and no other server starts it. A group is never released in this way
        if the resource has a final action. A group that is to run gets `PermitExpired` while it is
        unknown whether the resource ran.
        """
        proven = self._start.proven(self._here.specified(), want)  # the specs may change meanwhile
        while left := names & set(self._here.slots):
            try:
                await self.deactivate(sorted(left), want.epoch)
            except ResourceError:
                if want.want is Want.STOP or not self.is_untried(want):
                    raise
                if not (self._start.came_up or self._state.cache.status_synced.is_set()):
                    # As after a reboot, only the unread status tells what has run.
                    if want.want is Want.RUN:
                        raise PermitExpired(STATUS_UNREAD) from None
                    raise
                if not (proven or self._start.proven(self._here.specified(), want)):
                    raise
                if want.want is Want.RELEASE and self._here.stop_actions():
                    raise
                stuck = self._here.unstopped
                self._here.leave(stuck)
                self.left = tuple(sorted({*self.left, *stuck}))

    def is_untried(self, want: LocalWant) -> bool:
        """Return whether none of the resources whose stop failed ever ran, here or elsewhere."""
        slots = self._here.slots
        known = {name: slots[name].resource for name in self._here.unstopped if name in slots}
        return bool(known) and not self._start.proven(known, want)
