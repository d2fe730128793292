"""Carries out the last step of a recovery (a final action), such as rebooting this server.

Each action is counted before it is taken, and has a timeout.

Monitors request actions through `AgentState.act_on_machine`, and the local loop requests them for
groups. Self-fencing does not use this module, because it must not be limited or delayed.
"""

import asyncio
from contextlib import suppress
from dataclasses import dataclass

from reconciler.decide.actions import ActOnMachine, ForgetMachineActions
from reconciler.decide.device_identity import Known
from reconciler.decide.fencing.identities import known
from reconciler.decide.local.machine_actions import (
    IN_ORDER,
    MachineAction,
    has_announced,
    machine_obstacle,
    needed_by_the_rest,
    needs_drill,
    shares_drain,
    why_withdrawn,
)
from reconciler.decide.records import Departure, OperationKind, Phase, Requester
from reconciler.decide.servers.drain import groups_on
from reconciler.decide.servers.handover import awaits_handover
from reconciler.decide.snapshot import PastAction
from reconciler.loops.asking import ask
from reconciler.loops.fence import required_guid
from reconciler.loops.state import AgentState
from reconciler.ports.machine import ResetRefused
from reconciler.ports.power import FenceError, Power
from reconciler.ports.store import Put, StoreError, Transaction, Unchanged

LEAVE_S = 20.0
"""The timeout for evacuating groups. After it the action is taken, whatever still runs."""

EVENTS_LEAVE_S = 0.5
"""The time allowed for events to reach the store, so that the reason can be read later."""

MAJORITY_WAIT_S = 5.0
"""How long an action waits for the other servers' majority, so that a stall does not cancel it."""

ANNOUNCE_S = 5.0
"""How long the store may take to accept an announcement, as in an election."""

_POLL_S = 0.1
_RETRY_S = 2.0
_REMEMBERED = 50


@dataclass(slots=True)
class _Attempt:
    """The action in progress. `groups` ran on this server when it began, or requested it."""

    groups: tuple[str, ...] = ()
    monitor: str = ""
    objection: str = ""
    has_drained: bool = False


class MachineActions:
    """Takes final recovery actions, such as rebooting this server, one at a time."""

    def __init__(self, state: AgentState, power: Power) -> None:
        self._state, self._power = state, power
        self._task: asyncio.Task[None] | None = None
        self._attempt = _Attempt()
        self._is_going = False
        self._reported: set[tuple[str, str]] = set()
        state.act_on_machine = self.take

    async def run(self) -> None:
        """Abandon the action in progress when the agent stops.

        Its drain stays, because a shutdown of the machine may be relying on the same one.
        """
        try:
            await asyncio.Event().wait()
        finally:
            if self._task is not None:
                self._task.cancel()

    async def obey(self, effect: ActOnMachine | ForgetMachineActions) -> None:
        """Take the final action that was decided, or report once why it is not allowed."""
        if isinstance(effect, ForgetMachineActions):
            left = tuple(a for a in self._state.machine_actions if a.wall > effect.through_wall)
            self._remember(left)
        elif effect.obstacle:
            if (effect.key, effect.obstacle) not in self._reported:
                self._reported.add((effect.key, effect.obstacle))
                self._state.events.emit(
                    "machine_action_suppressed", action=effect.action, reason=effect.obstacle
                )
        else:
            await self.take(effect.action, effect.reason, effect.key, group=effect.group)

    async def take(
        self, action: str, reason: str, key: str = "", monitor: str = "", group: str = ""
    ) -> None:
        """Take a final action, such as a reboot, on this server, for a `monitor` or a `group`.

        Return at once if the action is refused, or if another action is in progress. Cancelling
        this call withdraws the action, unless the machine has already been told to stop.
        """
        while self._task is not None and not self._task.done():
            if not self._attempt.objection:
                return
            await asyncio.wait((self._task,))  # it only has to end its drain
            if self._is_going:
                return
            if (now := self._state.snapshot()) and (why := machine_obstacle(now, action)):
                self._suppress(MachineAction(action), why)
                return
        now = self._state.snapshot()
        groups = tuple(groups_on(now, self._state.me)) if now else ()
        groups += (group,) if group else ()
        attempt = self._attempt = _Attempt(groups, monitor)
        # A task of its own, so that a withdrawn action still ends its drain.
        self._task = asyncio.create_task(self._take(MachineAction(action), reason, key))
        try:
            await asyncio.shield(self._task)
        except asyncio.CancelledError:
            attempt.objection = "the monitor that requested it was changed or deleted"
            raise

    async def _take(self, action: MachineAction, reason: str, key: str) -> None:
        state = self._state
        try:
            past = PastAction(action.value, reason, state.clock.wall(), key)
            if not self._remember((*state.machine_actions, past)[-_REMEMBERED:]):
                return  # an action that is not counted could be repeated forever
            state.events.emit("machine_action_taken", action=action.value, reason=reason)
            try:
                why = await self._depart(action, reason)
            except Exception as error:  # noqa: BLE001 - the caller may no longer be waiting
                why = repr(error)
                state.events.emit("effect_failed", effect="machine", error=why)
            if why and self._attempt.has_drained:
                await self._stay(action, why)
        finally:
            # Unless the server is going down, the coordination loop now deletes its announcement.
            state.departing = self._is_going
            state.wake()

    async def _depart(self, action: MachineAction, reason: str) -> str:
        """Take the action, or return why the server stays."""
        state = self._state
        leave_until = state.clock.now() + LEAVE_S
        if not await self._announce():
            return self._suppress(action, "cannot announce the final action in the store")
        if action in IN_ORDER and not self._objection():
            await self._evacuate(reason, leave_until)
        await state.clock.sleep(EVENTS_LEAVE_S)
        if why := await self._why_stay(action):
            return self._suppress(action, why)
        if action is MachineAction.POWER_CYCLE and (why := await self._cycle()):
            return self._suppress(action, why)
        if action is MachineAction.STOP_AGENT and self._runs_something():
            return self._suppress(action, "groups are still running on this server")
        if not await self._end(action, reason):
            return "the server could not be reset"
        self._is_going = True
        return ""

    async def _why_stay(self, action: MachineAction) -> str:
        need = await self._lasting_need(action)
        return self._objection() or need

    def _suppress(self, action: MachineAction, why: str) -> str:
        self._state.events.emit("machine_action_suppressed", action=action.value, reason=why)
        return why

    def _objection(self) -> str:
        """Explain why the action in progress has been withdrawn; "" if it has not."""
        attempt, now = self._attempt, self._state.snapshot()
        if now and not attempt.objection:
            attempt.objection = why_withdrawn(now, attempt.groups, attempt.monitor)
        return attempt.objection

    async def _announce(self) -> bool:
        """Store that this server is about to go; return whether that record has come back in time.

        Records arrive in order, so every earlier announcement is known by then.
        """
        state, is_written = self._state, False
        state.departing = True
        key, nonce = state.keys.departure(state.me), state.nonce()
        end = state.clock.now() + ANNOUNCE_S
        while state.clock.now() < end:
            own, now = state.own_session, state.snapshot()
            stored = now.departures.get(state.me) if now else None
            if now and stored is not None and stored.record.nonce == nonce:
                return has_announced(now, state.me)
            if own and now and not is_written:
                # With the compare, a retry cannot move this server's turn behind another's.
                unchanged = Unchanged(key, stored.mod_revision if stored else 0)
                record = Departure(server=state.me, incarnation=own.incarnation, nonce=nonce)
                write = Transaction((unchanged,), (Put(key, record.to_bytes(), own.lease),), key)
                with suppress(StoreError):
                    is_written = (await state.store.commit(write, timeout_s=1.0)).succeeded
            await state.clock.sleep(_POLL_S)
        return False

    def _remember(self, actions: tuple[PastAction, ...]) -> bool:
        try:
            self._state.remember_actions(actions)
        except OSError as error:
            self._state.events.emit(
                "machine_action_suppressed",
                action="",
                reason=f"cannot save the count of final actions: {error}",
            )
            return False
        self._state.wake()
        return True

    async def _evacuate(self, reason: str, end: float) -> None:
        """Drain this server until its next reboot, as a graceful shutdown does.

        The server accepts no new groups, and its groups move to other servers. In a pair, the other
        server takes the spare vote.
        """
        state = self._state
        name = (Requester.FINAL_ACTION, state.me)
        self._attempt.has_drained = True
        await ask(state, OperationKind.DRAIN, f"server/{state.me}", name, reason, state.boot_id)
        while (self._runs_something() or self._awaits_spare()) and state.clock.now() < end:
            if self._objection():
                return
            await state.clock.sleep(_POLL_S)

    async def _lasting_need(self, action: MachineAction) -> str:
        """Explain why the other servers need this one; "" if they do not, or only for a moment."""
        state = self._state
        end = state.clock.now() + MAJORITY_WAIT_S
        while now := state.snapshot():
            why = needed_by_the_rest(now) or needs_drill(now, action)
            if not why or state.clock.now() >= end or self._objection():
                return why
            await state.clock.sleep(_POLL_S)
        return ""

    async def _stay(self, action: MachineAction, reason: str) -> None:
        """End the evacuation's drain, unless it is shared. The store may be electing a leader."""
        state = self._state
        name, end = (Requester.FINAL_ACTION, state.me), state.clock.now() + LEAVE_S
        request = (OperationKind.UNDRAIN, f"server/{state.me}", name, reason, state.boot_id)
        while not ((now := state.snapshot()) and shares_drain(now)):
            if await ask(state, *request):
                return
            if state.clock.now() >= end:
                break
            await state.clock.sleep(_RETRY_S)
        why = f"still marked as shutting down; if that is wrong: clusterctl undrain {state.me}"
        self._suppress(action, why)

    def _awaits_spare(self) -> bool:
        snapshot = self._state.snapshot()
        return snapshot is not None and awaits_handover(snapshot)

    def _runs_something(self) -> bool:
        return any(group.phase is not Phase.OFFLINE for group in self._state.local_groups.values())

    async def _end(self, action: MachineAction, reason: str) -> bool:
        """Stop the machine or the agent, as `action` requires; return whether it is stopping.

        If that fails, the machine is reset, because it must not keep running.
        """
        state, machine = self._state, self._state.machine
        if action is MachineAction.STOP_AGENT:
            state.ended.set()
            return True
        try:
            if action in (MachineAction.SHUTDOWN, MachineAction.POWER_OFF):
                await machine.power_off(reason)
                return True
            if action is MachineAction.CRASH:
                await machine.crash(reason)
                return True
        except ResetRefused as error:
            state.events.emit("machine_reset_refused", reason=reason, error=str(error))
        state.events.emit("machine_reset", reason=reason)
        try:
            await machine.reset(reason)
        except ResetRefused as error:
            state.events.emit("machine_reset_refused", reason=reason, error=str(error))
            return False
        return True

    async def _cycle(self) -> str:
        """Power-cycle this server with its own fence devices, using the first one that works.

        A device can take long to fail. Return why the server must stay after that; "" if it goes.
        """
        specs, snapshot = self._state.specs, self._state.snapshot()
        whose = known(snapshot, self._state.me) if snapshot else Known()
        server = specs.servers.get(self._state.me) if specs else None
        fencing = server.spec.fencing if server else None
        for level in fencing.levels if fencing else ():
            try:
                guid = required_guid(self._power, level, whose)
                await self._power.device(level, guid).power_cycle()
            except FenceError as error:
                self._state.events.emit("power_cycle_failed", error=str(error))
            else:
                break
            if why := await self._why_stay(MachineAction.POWER_CYCLE):
                return why
        return ""
