"""Delays the start of a group while an instance that the cluster did not start may be running."""

from collections.abc import Iterable

from reconciler.decide.local.strays import blocking_stray, standby_reports, suspects
from reconciler.decide.records.strays import StrayReport
from reconciler.decide.servers.first_start import has_run
from reconciler.loops.group_slots import GroupSlots
from reconciler.loops.state import AgentState
from reconciler.ports.driver import PermitExpired, ResourceState

CHECK_TIMEOUT_S = 60.0
"""How long a group's start waits for a newly started agent's first check for stray instances."""
OVERRIDE_S = 60.0
"""How long `clusterctl clear` lets a blocked start proceed. This also covers its retries."""
GRACE_S = 10.0
"""A start that is blocked for longer than this needs an operator, and is rechecked less often."""
SLOW_POLL_S = 1.0


class StrayGate:
    """Blocks one group's start on its owner while a stray instance may run elsewhere.

    `reason` says why the start is blocked. `hold` repeats that reason if the block is long-lasting
    and `clusterctl clear` would override it.
    """

    def __init__(self, state: AgentState, here: GroupSlots) -> None:
        self._state, self._here = state, here
        self._since: float | None = None
        self._is_paused = self._after_pause = False
        self._overridden_until = float("-inf")
        self.reason = self.hold = ""

    def reset(self, *, paused: bool = False, cleared: bool = False) -> None:
        """Reset the check that blocks a start because of stray instances.

        `clusterctl clear` overrides only a block that the operator could have seen.
        """
        if cleared and self.hold:
            self._overridden_until = self._state.clock.now() + OVERRIDE_S
        self._is_paused = paused
        if paused:
            self._after_pause, self._overridden_until = True, float("-inf")
        self.reason, self.hold, self._since = "", "", None

    async def require_open(self, resources: Iterable[str]) -> None:
        """Raise `PermitExpired` if a possible stray instance blocks starting these resources."""
        missing = [name for name in resources if not self._here.is_up(name)]
        now = self._state.clock.now()
        self._since = now if self._since is None else self._since
        waited_s = now - self._since
        reason, is_doubt = await self._obstacle(missing, waited_s) if missing else ("", False)
        if not reason or await self._are_adopted(missing):
            self._after_pause = False
            self.reset(paused=self._is_paused)  # a pause may have begun meanwhile
            return
        hold = reason if is_doubt and waited_s >= GRACE_S else ""
        if (reason, hold) != (self.reason, self.hold):
            self.reason, self.hold = reason, hold
            self._state.wake()
        if waited_s >= GRACE_S:
            await self._state.clock.sleep(SLOW_POLL_S)
        raise PermitExpired(reason)

    async def _obstacle(self, missing: list[str], waited_s: float) -> tuple[str, bool]:
        """Return why the group's start must wait, and whether the stray is only suspected."""
        state, group = self._state, self._here.group
        if state.strays is None or (snapshot := state.snapshot()) is None:
            return "", False
        if not (known := [name for name in missing if has_run(snapshot, group, name)]):
            return "", False  # the types check a first start themselves, and may adopt what runs
        others = list(standby_reports(snapshot, group, after_pause=self._after_pause))
        reports = [*others, *([] if self._here.slots else [state.strays])]
        if reason := blocking_stray(snapshot, group, reports):
            return reason, False
        doubts = await self._doubts(others, known)
        pending = [report.server for report in reports if group in report.pending]
        if snapshot.now >= self._overridden_until:
            if doubts:
                return "; ".join(doubts.values()), True
            if pending and waited_s < CHECK_TIMEOUT_S:
                return f"waiting for {', '.join(pending)} to check for stray instances", False
        if skipped := sorted({*pending, *doubts}):
            state.events.emit("stray_check_skipped", group=group, servers=skipped)
        return "", False

    async def _doubts(self, reports: list[StrayReport], missing: list[str]) -> dict[str, str]:
        """Return the standby servers that may be running the group, each with the reason."""
        doubts = {
            report.server: f"{report.server} may still run a stray instance after maintenance"
            for report in reports
            if self._here.group in report.unverified
        }
        finds = self._state.finds_instance
        for name, server in suspects(reports, missing, after_pause=self._after_pause):
            # A check of shared state gives the same answer here, and says nothing about a server.
            if finds is None or not await finds(name):
                doubts[server] = f"{name} appears to run on {server}, and must stop there first"
        return doubts

    async def _are_adopted(self, names: list[str]) -> bool:
        """Return whether all named resources are already active, as after an agent restart."""
        for name in names:
            slot = self._here.slots.get(name)
            if slot is None or (await slot.driver.observe()).state is not ResourceState.ACTIVE:
                return False
        return True
