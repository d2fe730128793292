"""Carries out the agent's decisions: runs local groups, writes to the store, starts actions.

Two tasks do this. `LocalLoop` decides about local groups, which must never wait for the store.
`CoordinationLoop` decides what is written.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import fields, replace
from types import MappingProxyType
from typing import Any

from reconciler.decide.actions import (
    ActOnMachine,
    Decision,
    Effect,
    ForgetMachineActions,
    LocalWant,
    Reason,
    ResetSelf,
    StretchDeadline,
    Write,
)
from reconciler.decide.decide import decide, decide_in_steps, decide_locally
from reconciler.decide.local.quiet import follows_calmly, is_quiet
from reconciler.decide.memo import with_memo
from reconciler.decide.owner_index import OwnerIndex
from reconciler.decide.records import OLDEST_SCHEMA, Coordinator
from reconciler.decide.servers.expiry import must_hold
from reconciler.decide.servers.membership import common_schema
from reconciler.decide.servers.promises import needs_self_fencing
from reconciler.decide.settled import Settled
from reconciler.decide.snapshot import Snapshot
from reconciler.loops.state import AgentState
from reconciler.ports.machine import ResetRefused
from reconciler.ports.store import (
    CommitResult,
    Delete,
    Indeterminate,
    Put,
    StoreError,
    Transaction,
    Unchanged,
)

ObeyMachine = Callable[[ActOnMachine | ForgetMachineActions], Awaitable[None]]
"""See `loops.machine.MachineActions.obey`."""

ANNOUNCEMENT_S = 1.0
"""The delay between the announcement of a reset and the reset, where a delay is safe."""

POLL_INTERVAL_S = 1.0
QUIET_S = 5.0
"""A decision is made again after this time, even if none of its inputs has changed."""
RESET_AGAIN_S = 5.0
COMMIT_TIMEOUT_S = 2.0

GROUPS_AT_ONCE = 50
"""Groups are planned in batches of this size, so that other loops can run in between."""
SLICE_S = 0.005
BETWEEN_SLICES_S = 0.001
MAX_REST_S = 0.05


class Quiet:
    """Caches a loop's last decision until an input changes or the last lease renewal is too old."""

    def __init__(self, state: AgentState) -> None:
        self._state = state
        self._inputs: object = None
        self._until = float("-inf")

    def lasts(self) -> bool:
        """Return whether the cached decision is valid. If not, the caller must decide at once."""
        before, self._inputs = self._inputs, self._state.calm_inputs()
        if before is None or before != self._inputs:
            self._until = float("-inf")
        return self._state.clock.now() < self._until

    def note(self, snapshot: Snapshot, decision: Decision) -> None:
        if is_quiet(snapshot, decision):
            self._until = snapshot.now + QUIET_S


class LocalLoop:
    """Passes each local group's desired state to its `GroupRunner`, and resets the machine."""

    def __init__(
        self,
        state: AgentState,
        set_wants: Callable[[Mapping[str, LocalWant]], None],
        act_on_machine: ObeyMachine | None = None,
    ) -> None:
        self._state, self._set_wants, self._act = state, set_wants, act_on_machine
        self._acting: asyncio.Task[None] | None = None
        self._wake = state.new_wake()
        self._quiet = Quiet(state)
        self._owners = OwnerIndex()
        self._refused_at = float("-inf")
        self.prepare: Callable[[Mapping[str, str]], None] = lambda _: None

    async def run(self) -> None:
        while True:
            self._wake.clear()
            snapshot = None if self._quiet.lasts() else self._state.snapshot()
            if snapshot is not None:
                snapshot = with_memo(snapshot)
                self._owners.follow(snapshot)
                decision = decide_locally(snapshot)
                fences_itself = snapshot.peers.self_fencing
                if fences_itself is not None and needs_self_fencing(snapshot) != fences_itself:
                    self._state.peers.set_self_fencing(not fences_itself)
                if must_hold(snapshot) != snapshot.peers.holds:
                    self._state.peers.hold(not snapshot.peers.holds)
                else:
                    self._quiet.note(snapshot, decision)
                self._set_wants(decision.local)
                self.prepare(decision.prepare)
                took_s = self._state.clock.now() - snapshot.now
                for effect in decision.effects:
                    if isinstance(effect, ResetSelf):
                        if await self._reset(effect):
                            break  # the other effects are as outdated as the cancelled reset
                    elif isinstance(effect, StretchDeadline):
                        self._state.peers.stretch(effect.hold, effect.until)
                    elif isinstance(effect, ActOnMachine | ForgetMachineActions):
                        self._begin(effect)
                await rest_after(self._state, took_s)
            await until_next_look(self._state, self._wake, POLL_INTERVAL_S / 4)

    def _begin(self, effect: ActOnMachine | ForgetMachineActions) -> None:
        """Start a final action, such as a reboot, on this machine; at most one runs at once.

        The action runs as a separate task, because it needs this loop to evacuate the groups.
        """
        if self._acting is None or self._acting.done():
            self._acting = asyncio.create_task(self._obeyed(effect))

    async def _obeyed(self, effect: ActOnMachine | ForgetMachineActions) -> None:
        try:
            if self._act is not None:
                await self._act(effect)
        except Exception as error:  # noqa: BLE001 - the other groups still need this agent
            self._state.events.emit("effect_failed", effect="machine", error=repr(error))

    async def _reset(self, effect: ResetSelf) -> bool:
        """Reset the machine, or return True if the reset was cancelled.

        A refused reset is retried later instead of blocking here, because this loop also serves
        other groups.
        """
        state = self._state
        since_refusal_s = state.clock.now() - self._refused_at
        if since_refusal_s < RESET_AGAIN_S:
            return False
        self._announce(effect)
        # A server that is off cannot report later, so each power-off waits for the store.
        is_retry = since_refusal_s < 2 * RESET_AGAIN_S and not effect.power_off
        waits = effect.tell_first and not is_retry
        order = await self._after_reporting(effect) if waits else effect
        # A new power-off needs its own wait for the store, so it is left to the next decision.
        if order is None or (order.power_off and not effect.power_off):
            state.events.emit("machine_reset_cancelled", reason=effect.reason)
            return True
        reason = order.reason
        if (reason, order.power_off) != (effect.reason, effect.power_off):
            self._announce(order)  # without another wait, which could repeat without end
        try:
            if order.power_off:
                with suppress(ResetRefused):  # the reset ends the resource too
                    await state.machine.power_off(reason)
                    return False
            await state.machine.reset(reason)
        except ResetRefused as error:
            self._refused_at = state.clock.now()
            state.events.emit("machine_reset_refused", reason=reason, error=str(error))
        return False

    def _announce(self, order: ResetSelf) -> None:
        self._state.events.emit(
            "machine_powers_off" if order.power_off else "machine_reset", reason=order.reason
        )

    async def _after_reporting(self, effect: ResetSelf) -> ResetSelf | None:
        """Give the event time to reach the store, and return the order that still holds, if any.

        The server might never boot to report it. The stop is retried meanwhile, and can succeed.
        """
        await self._state.clock.sleep(ANNOUNCEMENT_S)
        if (snapshot := self._state.snapshot()) is None:
            return effect
        orders = [one for one in decide_locally(snapshot).effects if isinstance(one, ResetSelf)]
        return effect if effect in orders else next(iter(orders), None)


class CoordinationLoop:
    """Commits the writes of this server's decisions, and starts their side effects."""

    def __init__(
        self, state: AgentState, start_effects: Callable[[Sequence[Effect]], None]
    ) -> None:
        self._state, self._start_effects = state, start_effects
        self._settled = Settled()
        self._quiet = Quiet(state)
        self._wake = state.new_wake()

    async def run(self) -> None:
        while True:
            self._wake.clear()
            snapshot = None if self._quiet.lasts() else self._state.snapshot()
            if snapshot is None:
                await until_next_look(self._state, self._wake, POLL_INTERVAL_S)
                continue
            if len(snapshot.specs.groups) <= GROUPS_AT_ONCE:
                decision = decide(snapshot)
            else:
                snapshot = _detached(snapshot)
                decision = await self._decide_in_slices(snapshot)
            self._start_effects(decision.effects)
            if decision.own_writes or decision.writes or decision.take_coordinator:
                if await self._write(snapshot, decision):
                    continue
                await self._state.clock.sleep(self._state.jitter(0.05))
                continue
            if follows_calmly(snapshot):
                self._quiet.note(snapshot, decision)
            await rest_after(self._state, self._state.clock.now() - snapshot.now)
            until = self._state.next_look(POLL_INTERVAL_S)
            if decision.wake_at is not None:
                until = min(until, max(0.0, decision.wake_at - self._state.clock.now()))
            await wait_for(self._state, self._wake, until)

    async def _decide_in_slices(self, snapshot: Snapshot) -> Decision:
        """Compute a decision in small steps, and return it.

        Lease renewals and answers to liveness challenges can run between the steps. Fences are
        started and challenges written during the first step, while the snapshot is current. The
        other writes are conditional on their inputs, so a delay does no harm.
        """
        clock, steps = self._state.clock, decide_in_steps(snapshot, self._settled)
        done, pause_at = Decision(), clock.now() + SLICE_S
        while True:
            try:
                urgent = next(steps)
            except StopIteration as end:
                whole: Decision = end.value
                effects = tuple(each for each in whole.effects if each not in done.effects)
                own = whole.own_writes[len(done.own_writes) :]
                return replace(whole, effects=effects, own_writes=own)
            if clock.now() < pause_at:
                continue
            if done is not urgent:
                done = urgent
                self._start_effects(urgent.effects)
                if not await self._write(snapshot, urgent):
                    await clock.sleep(self._state.jitter(0.05))
                    self._wake.set()
            await clock.sleep(BETWEEN_SLICES_S)
            pause_at = clock.now() + SLICE_S

    async def _write(self, snapshot: Snapshot, decision: Decision) -> bool:
        """Commit the writes, and return True if all were stored.

        If not, the caller backs off before it decides again.
        """
        ok = True
        keep = self._state.on_decision(snapshot, decision)
        transactions: list[tuple[Transaction, tuple[Reason, ...], tuple[Effect, ...]]] = [
            (self._own(snapshot, write), _reasons((write,)), ()) for write in decision.own_writes
        ]
        if decision.writes or decision.take_coordinator:
            reasons = decision.reasons + _reasons(decision.writes)
            shared = self._shared(snapshot, decision)
            transactions.append((shared, reasons, decision.after_commit))
        for transaction, reasons, after in transactions:
            try:
                result = await self._commit(transaction, reasons)
            except Indeterminate as error:
                self._state.events.emit("store_write_unknown", error=str(error))
                # If this write was stored, nobody else starts its effects. Starting them twice does
                # less harm than never: a server could stay switched off.
                self._start_effects(after)
                await self._state.cache.reread()
                result = None
            if result is None or not result.succeeded:
                ok = False
                continue
            self._start_effects(after)
            keep(reasons)
        return ok

    def _own(self, snapshot: Snapshot, write: Write) -> Transaction:
        compares = (Unchanged(write.key, write.expected), *_depends(write))
        operation = self._operation(snapshot, write)
        return Transaction(compares, (operation,), _guard((operation,)))

    def _shared(self, snapshot: Snapshot, decision: Decision) -> Transaction:
        """Return one transaction with all writes of the coordinator.

        The transaction requires the coordinator key and the current fence request to be unchanged.
        It therefore fails on a server that is being fenced or is no longer the coordinator.
        """
        keys, slot, holder = self._state.keys, snapshot.fence_slot, snapshot.coordinator
        life = snapshot.store_life
        compares: dict[str, int] = {
            keys.coordinator: holder.mod_revision if holder else 0,
            keys.fence_slot: slot.mod_revision if slot else 0,
            keys.store_life: life.mod_revision if life else 0,
        }
        own = snapshot.own_session
        compares[keys.session(snapshot.me)] = own.mod_revision if own else 0
        operations: list[Put | Delete] = []
        if decision.take_coordinator and own is not None:
            record = Coordinator(
                schema=OLDEST_SCHEMA,
                nonce=self._state.nonce(),
                server=snapshot.me,
                incarnation=own.incarnation,
            )
            operations.append(Put(keys.coordinator, record.to_bytes(), own.lease))
        for write in decision.writes:
            compares[write.key] = write.expected
            compares.update({c.key: c.mod_revision for c in _depends(write)})
            operations.append(self._operation(snapshot, write))
        unchanged = tuple(Unchanged(key, revision) for key, revision in sorted(compares.items()))
        return Transaction(unchanged, tuple(operations), _guard(operations))

    def _operation(self, snapshot: Snapshot, write: Write) -> Put | Delete:
        if write.record is None:
            return Delete(write.key)
        # A new nonce, not that of the record before: another coordinator could derive the same
        # bytes, and we would mistake its write for ours and start the effects too.
        schema = common_schema(snapshot)
        record = write.record.model_copy(
            update={"nonce": self._state.nonce(), "schema_number": schema}
        )
        return Put(write.key, record.to_bytes())

    async def _commit(
        self, transaction: Transaction, reasons: Sequence[Reason]
    ) -> CommitResult | None:
        """Commit a transaction and return its result, or None if it definitely failed.

        Raises `Indeterminate` if the outcome is unknown.
        """
        state = self._state
        try:
            result = await state.store.commit(transaction, timeout_s=COMMIT_TIMEOUT_S)
        except Indeterminate:
            raise
        except StoreError as error:
            state.events.emit("store_write_failed", error=str(error))
            return None
        if not result.succeeded:
            # The values found are newer than our cache: take them over before deciding again.
            for key, item in result.found.items():
                state.cache.put(key, item, result.revision)
            return result
        for operation in transaction.operations:
            value = operation.value if isinstance(operation, Put) else None
            state.cache.apply_own(operation.key, value, result.revision)
        for reason in reasons:
            state.announce(reason)
        state.wake()
        return result


async def rest_after(state: AgentState, took_s: float) -> None:
    """Sleep after a round of work in a large cluster, so that changes are batched.

    Otherwise every group start would trigger a new pass over all groups, at real-time priority.
    """
    if took_s and state.specs and len(state.specs.groups) > GROUPS_AT_ONCE:
        await state.clock.sleep(min(4 * took_s, MAX_REST_S))


async def wait_for(state: AgentState, event: asyncio.Event, seconds: float) -> None:
    """Wait until `event` is set, for at most `seconds`. The timeout sets the event."""
    if event.is_set():
        return
    forget = state.clock.after(seconds, event.set)
    try:
        await event.wait()
    finally:
        forget()


async def until_next_look(state: AgentState, event: asyncio.Event, period_s: float) -> None:
    """Wait until the event is set, or until the agent's next periodic check is due."""
    await wait_for(state, event, state.next_look(period_s))


def _detached(snapshot: Snapshot) -> Snapshot:
    """Return the snapshot with copies of its tables, which other loops change in place."""
    tables: dict[str, Any] = {
        each.name: table.copy()
        for each in fields(snapshot)
        if isinstance(table := getattr(snapshot, each.name), MappingProxyType)
    }
    return replace(snapshot, **tables)


def _depends(write: Write) -> tuple[Unchanged, ...]:
    return tuple(Unchanged(key, revision) for key, revision in write.depends)


def _guard(operations: Sequence[Put | Delete]) -> str | None:
    """Return the key to read back to learn whether an unanswered transaction was committed.

    Every put carries a nonce for that purpose. A transaction without any put is tried only once.
    """
    return next((op.key for op in operations if isinstance(op, Put)), None)


def _reasons(writes: Sequence[Write]) -> tuple[Reason, ...]:
    return tuple(write.reason for write in writes if write.reason is not None)
