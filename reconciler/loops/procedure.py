"""Takes this server's steps of an update, a reboot or a shutdown (`decide.local.procedure`).

Each step is recorded as begun before it is taken, so that no step is taken twice. An update's
command runs under a supervisor process, so it survives a restart of the agent.
"""

from collections.abc import Awaitable, Callable
from typing import Any

from reconciler.decide.local.procedure import may_begin, own_turn
from reconciler.decide.records.maintenance import (
    CLUSTER,
    CommandResult,
    Procedure,
    ProcedureStep,
    UpdateCommand,
)
from reconciler.decide.snapshot import Stored
from reconciler.loops.act import wait_for
from reconciler.loops.owned_records import NotRead, read_record
from reconciler.loops.state import AgentState
from reconciler.ports.driver import Permit, PermitExpired
from reconciler.ports.host import HostError, Runners, RunnerState, Workload
from reconciler.ports.store import Put, StoreError, Transaction, Unchanged
from reconciler.resources._program import ended
from specs.program import DEFAULT_PATH

POLL_S = 0.5
LAST_WRITES_S = 2.0
"""The time allowed for the last writes to reach all servers before a shutdown may cost quorum."""

ShutDown = Callable[[bool], Awaitable[None]]
"""Shuts this server down gracefully; with True it reboots. Raises `HostError`."""


class ProcedureLoop:
    """Takes this server's steps of the current update, reboot or shutdown.

    Update commands have their own supervisors (`runners`), because the dead-man timer must not kill
    a package manager.
    """

    def __init__(self, state: AgentState, runners: Runners, shut_down: ShutDown) -> None:
        self._state, self._runners, self._shut_down = state, runners, shut_down
        self._wake = state.new_wake()
        self._unlaunched = ""  # the attempt that this agent has announced, but not yet started
        self._problem = ""  # why the step that was begun last could not be taken
        self._is_ending = False

    async def run(self) -> None:
        """Take each step of a procedure that is due on this server. Never returns."""
        state = self._state
        while True:
            self._wake.clear()
            stored = state.cache.maps["procedures"].get(CLUSTER)
            if stored is None or not stored.record.is_open:
                await self._wake.wait()
                continue
            try:
                await self._take_turn()
            except (StoreError, NotRead) as error:
                state.events.emit("store_write_failed", error=str(error))
            except PermitExpired:
                self._problem = "the command was not started: the cluster's state has changed"
            except HostError as error:
                self._problem = str(error)
            await wait_for(state, self._wake, POLL_S)

    async def _take_turn(self) -> None:
        snapshot = self._state.snapshot()
        stored = own_turn(snapshot) if snapshot is not None else None
        if stored is None:
            return
        procedure = stored.record
        if self._state.me not in procedure.begun:
            await self._begin(stored)
        elif self._problem:
            await self._store(stored, result=CommandResult(problem=self._problem))
        elif procedure.step is ProcedureStep.COMMAND and self._unlaunched == _name(procedure):
            await self._launch(procedure)  # the announcement was stored, but its reply was lost
        elif procedure.step is ProcedureStep.COMMAND:
            if (result := await self._result(procedure)) is not None:
                self._state.on_update()
                await self._store(stored, result=result)
        elif set(procedure.begun) >= set(procedure.boots) and not self._is_ending:
            await self._end_server(procedure)

    def _may_begin(self, procedure: Procedure) -> bool:
        """Return whether this step of the update, reboot or shutdown may still begin."""
        snapshot = self._state.snapshot()
        stored = own_turn(snapshot) if snapshot is not None else None
        if snapshot is None or stored is None:
            return False
        now = stored.record
        return (now.id, now.step) == (procedure.id, procedure.step) and may_begin(snapshot, now)

    async def _begin(self, stored: Stored[Procedure]) -> None:
        state, procedure = self._state, stored.record
        if not self._may_begin(procedure):
            return
        self._problem, self._is_ending = "", False
        self._unlaunched = _name(procedure)
        is_stored = await self._store(stored, begun=(*procedure.begun, state.me))
        if is_stored and procedure.step is ProcedureStep.COMMAND:
            await self._launch(procedure)

    async def _launch(self, procedure: Procedure) -> None:
        state = self._state
        _, order = await read_record(state, state.keys.update_command, UpdateCommand)
        self._unlaunched = ""
        if order is None or order.id != procedure.id:
            raise HostError("no administrator has stored a command for this update")
        await self._require_idle()
        environment = {
            "PATH": DEFAULT_PATH,
            "HOME": "/root",
            "LANG": "C.UTF-8",
            "DEBIAN_FRONTEND": "noninteractive",
            "CLUSTER_SERVER": state.me,
        }
        # A package manager that has begun must not be killed.
        permit = Permit(procedure.attempt, lambda: self._may_begin(procedure), for_start_only=True)
        await self._runners.start(_name(procedure), Workload(order.command, environment), permit)

    async def _require_idle(self) -> None:
        """Raise `HostError` while an earlier command runs, such as that of a cancelled update."""
        for name in self._runners.names():
            view = await self._runners.observe(name)
            if view.state is RunnerState.RUNNING:
                raise HostError(f"the command of an earlier update still runs (pid {view.pid})")

    async def _result(self, procedure: Procedure) -> CommandResult | None:
        """Return the result of the update command; None while it is still running."""
        view = await self._runners.observe(_name(procedure))
        if view.state in (RunnerState.RUNNING, RunnerState.STOPPING):
            return None
        problem = "" if view.exit_code == 0 else f"the command {ended(view.exit_code)}"
        return CommandResult(problem=problem, output=self._runners.log_tail(_name(procedure)))

    async def _end_server(self, procedure: Procedure) -> None:
        if not self._may_begin(procedure):
            return
        state = self._state
        await self._require_idle()
        state.events.emit("server_shuts_down", reboot=procedure.reboot, who=procedure.who)
        await state.clock.sleep(LAST_WRITES_S)
        if self._may_begin(procedure):
            self._is_ending = True
            await self._shut_down(procedure.reboot)

    async def _store(self, stored: Stored[Procedure], **changes: Any) -> bool:
        """Update the procedure's record unless it has changed meanwhile. Raises `StoreError`."""
        state, key = self._state, self._state.keys.procedure(CLUSTER)
        value = stored.record.model_copy(update={**changes, "nonce": state.nonce()}).to_bytes()
        compares = (Unchanged(key, stored.mod_revision),)
        result = await state.store.commit(Transaction(compares, (Put(key, value),), guard=key))
        if result.succeeded:
            state.cache.apply_own(key, value, result.revision)
            state.wake()
        return result.succeeded


def _name(procedure: Procedure) -> str:
    return f"update-{procedure.id}-{procedure.attempt}"
