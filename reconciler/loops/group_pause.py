"""Observes the resources of a group in maintenance mode, without changing them."""

from collections.abc import Callable

from reconciler.decide.records import Phase
from reconciler.loops.group_freeze import GroupFreeze
from reconciler.loops.group_slots import GroupSlots
from reconciler.ports.driver import KeepsUp, Permit, ResourceState


class GroupPause:
    """The maintenance mode of a local group. While `is_on`, its resources are only observed."""

    def __init__(
        self, here: GroupSlots, freeze: GroupFreeze, permit: Callable[[int], Permit]
    ) -> None:
        self._here, self._freeze, self._permit = here, freeze, permit
        self.is_on = False

    async def look(self, epoch: int) -> bool:
        """Observe every resource, and return whether all are active.

        An active resource is not started again after the pause, even if it was started by hand. Its
        background tasks are started here if needed, because the agent may have restarted during the
        pause.
        """
        slots = list(self._here.slots.values())
        for slot in slots:
            if (await self._freeze.look_at(slot)).state is ResourceState.ACTIVE:
                slot.end_drift(epoch, repaired=False)
                if isinstance(slot.driver, KeepsUp):
                    await slot.driver.keep_up(self._permit(epoch))
        return all(slot.state is ResourceState.ACTIVE for slot in slots)

    def reasons(self, phase: Phase) -> list[str]:
        """Return a message for each resource that is not in its desired state."""
        if not self.is_on:
            return []
        if problem := self._here.unmanageable():
            return [problem]
        if phase is not Phase.ONLINE and not self._here.slots:
            return ["no resource of the group is running, and none is started in maintenance mode"]
        return [
            f"{name} is {slot.state.value}, and is left unchanged in maintenance mode"
            for name, slot in sorted(self._here.slots.items())
            if slot.state is not ResourceState.ACTIVE and not slot.is_left
        ]
