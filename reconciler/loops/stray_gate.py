"""Holds back the start of a group while a stray instance of it may run."""

from collections.abc import Iterable

from reconciler.decide.local.elsewhere import has_run
from reconciler.decide.local.strays import blocking_stray, standby_reports
from reconciler.loops.group_slots import GroupSlots
from reconciler.loops.state import AgentState
from reconciler.ports.driver import PermitExpired, ResourceState

CHECK_TIMEOUT_S = 60.0
"""How long a start waits for a server that does not finish its check."""


class StrayGate:
    """The gate of one group on its owner. `reason` tells why it is closed."""

    def __init__(self, state: AgentState, here: GroupSlots) -> None:
        self._state, self._here = state, here
        self._deadline: float | None = None
        self.reason = ""

    def reset(self) -> None:
        self.reason, self._deadline = "", None

    async def require_open(self, resources: Iterable[str]) -> None:
        """Raise `PermitExpired` if one of the resources needs a start that must wait."""
        missing = [name for name in resources if not self._here.is_up(name)]
        reason = self._obstacle(missing) if missing else ""
        if not reason or await self._are_adopted(missing):
            self.reset()
            return
        if reason != self.reason:
            self.reason = reason
            self._state.wake()
        raise PermitExpired(reason)

    def _obstacle(self, missing: list[str]) -> str:
        state, group = self._state, self._here.group
        if state.strays is None or (snapshot := state.snapshot()) is None:
            return ""
        if not any(has_run(snapshot, group, name) for name in missing):
            return ""  # the types check a first start themselves, and may adopt what runs
        reports = [*standby_reports(snapshot, group), *([] if self._here.slots else [state.strays])]
        if reason := blocking_stray(snapshot, group, reports):
            return reason
        self._deadline = self._deadline or snapshot.now + CHECK_TIMEOUT_S
        pending = [report.server for report in reports if group in report.pending]
        if pending and snapshot.now < self._deadline:
            return f"waiting for {', '.join(pending)} to check for stray instances"
        if pending:
            state.events.emit("stray_check_skipped", group=group, servers=pending)
        return ""

    async def _are_adopted(self, names: list[str]) -> bool:
        """Return whether all of them are active already, as after a restart of the agent."""
        for name in names:
            slot = self._here.slots.get(name)
            if slot is None or (await slot.driver.observe()).state is not ResourceState.ACTIVE:
                return False
        return True
