"""Runs the protocol of a pair's spare vote: one decision, then one step, with or without the store.

Probes, fences and store writes run beside this loop, so that none of them delays a step.
"""

import asyncio
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import assert_never

from reconciler.decide.actions import Advice, Reason, Write
from reconciler.decide.pair import history, shot
from reconciler.decide.pair.condition import condition, condition_after_boot
from reconciler.decide.pair.files import Condition, Holder, Orders, Report, Tickets, report_until
from reconciler.decide.pair.from_store import orders_of, record_writes, records_of, specs_in
from reconciler.decide.pair.protocol import PairDecision, decide_pair
from reconciler.decide.pair.steps import (
    Dissolve,
    Retire,
    SaveFork,
    SaveHolder,
    SaveMemory,
    Shoot,
    Sleep,
    Step,
    Take,
    Wake,
)
from reconciler.decide.pair.view import NEVER, Records, View
from reconciler.decide.records.pair import Vote
from reconciler.decide.servers.membership import common_schema
from reconciler.loops.act import wait_for
from reconciler.loops.fence import FenceLoop
from reconciler.loops.pair_fence import PairFence
from reconciler.loops.pair_probes import PairProbes, Reaches
from reconciler.loops.state import AgentState
from reconciler.ports.pair import PairFiles, SpareMember
from reconciler.ports.store import Put, StoreError, Transaction, Unchanged
from specs.cluster import PROFILES

POLL_INTERVAL_S = 0.25
WRITE_TIMEOUT_S = 1.0
WRITE_BACKOFF_S = 0.05
STEP_BACKOFF_S = 0.5
SAVE_BACKOFF_S = 10.0
SAVE_REVISION_EVERY_S = 5.0
TICKET_LENGTH = 12
BOOT_PATIENCE_S = 30.0
"""Servers that get power together do not finish booting together."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PairPorts:
    files: PairFiles
    spare: SpareMember
    reaches: Reaches


class PairLoop:
    """This server's part in a pair. In any other cluster it only waits."""

    def __init__(self, state: AgentState, ports: PairPorts, fences: FenceLoop) -> None:
        self._state, self._files, self._spare = state, ports.files, ports.spare
        self._wake = state.new_wake()
        self._setup = asyncio.Event()
        state.on_spare = self._setup.set
        self._probes = PairProbes(state, ports.spare, ports.reaches, self._wake.set)
        self._fence = PairFence(state, fences, ports.files, self._view, self._wake.set)
        memory = self._files.memory()
        self._memory = memory if memory and memory.boot_id == state.boot_id else None
        self._holder, self._fork = self._files.holder(), self._files.fork()
        self._is_holder_flushed, self._is_holder_saved, self._is_fork_saved = False, True, True
        self._tickets = self._saved_tickets = self._files.tickets() or Tickets()
        self._tickets_saved_at = NEVER
        self._saving: asyncio.Task[None] | None = None
        self._took_at = NEVER
        self._orders: Orders | None = None
        self._records: Records | None = None
        self._read_as_of: object = None
        self._was_unpaired = False
        self._told: object = None
        self._report: Report | None = None
        self._started_at, self._has_alerted = state.clock.now(), False
        self._advised: set[str] = set()  # the commands that alerts have named in this condition
        self._writing: asyncio.Task[bool] | None = None
        self._unannounced: tuple[str, Reason] | None = None  # a holder's ID, and its proof's event
        if self._memory and (orders := self._files.orders()):
            with suppress(ValueError):  # saved by another release; the store will replace them
                self._use_orders(orders)
        state.pair_standing = decide_pair(self._view()).standing

    async def run(self) -> None:
        """Run forever."""
        state = self._state
        try:
            while True:
                self._wake.clear()
                self._setup.clear()
                self._read_store()
                self._announce_proof()
                view = self._probes.with_hearing(self._view())
                decision = decide_pair(view)
                self._tell(view, decision)
                self._alert_after_boot(view)
                self._note_tickets(view)
                step = decision.step or self._flush_step()
                if step is not None and await self._try(decision, step):
                    continue
                is_idle = decision.step is None and decision.record is None and view.fork is None
                if view.memory is None and view.records is not None and is_idle:
                    await self._setup.wait()
                    continue
                self._probes.follow(view)
                self._fence.follow(view)
                self._start_write(decision.record)
                await wait_for(state, self._wake, self._pause(view))
        finally:
            self._probes.close()
            self._fence.close()
            for task in filter(None, (self._writing, self._saving)):
                task.cancel()

    def _note_tickets(self, view: View) -> None:
        """Save the tickets beside the loop. They only reveal forks, so no step waits for them."""
        self._tickets = history.vouched_tickets(view)
        if self._tickets == self._saved_tickets or (self._saving and not self._saving.done()):
            return
        is_new = self._tickets.vouched != self._saved_tickets.vouched
        if is_new or view.now - self._tickets_saved_at >= SAVE_REVISION_EVERY_S:
            self._tickets_saved_at = view.now
            self._saving = asyncio.create_task(self._save_tickets(self._tickets))

    async def _save_tickets(self, tickets: Tickets) -> None:
        try:
            await self._files.save_tickets(tickets)
            self._saved_tickets = tickets
        except OSError:  # the check of the system disk reports this
            await self._state.clock.sleep(SAVE_BACKOFF_S)

    @property
    def _may_get_file_back(self) -> bool:
        """Whether an earlier agent may have removed the holder file without flushing that."""
        return self._holder is None and not self._is_holder_flushed

    def _flush_step(self) -> Step | None:
        """Return a step that changes nothing, but brings the durable files up to date."""
        if self._fork is not None and not self._is_fork_saved:
            return SaveFork(self._fork)
        if self._holder is not None and not self._is_holder_saved:
            return SaveHolder(self._holder)
        return SaveMemory(self._memory) if self._memory and self._may_get_file_back else None

    def _pause(self, view: View) -> float:
        left_s = shot.due_at(view) - view.now
        is_near = shot.is_peer_lost(view) and 0 < left_s < POLL_INTERVAL_S
        return left_s if is_near else self._state.next_look(POLL_INTERVAL_S)

    def _read_store(self) -> None:
        state = self._state
        as_of = state.cache.changes, state.specs and state.specs.revision, state.cache.store_id
        if as_of == self._read_as_of or (snapshot := state.snapshot()) is None:
            return
        self._read_as_of = as_of
        self._records = records = records_of(snapshot, state.keys)
        if records is None:
            return
        self._was_unpaired |= not records.member
        orders = orders_of(snapshot, records) if records.member else None
        if orders != self._orders:
            self._orders = orders
            try:
                self._files.save_orders(orders)
            except OSError as error:
                state.events.emit("pair_step_failed", step="SaveOrders", error=str(error))
                with suppress(OSError):  # the next agent must not fence by outdated orders
                    self._files.save_orders(None)

    def _use_orders(self, orders: Orders) -> None:
        self._state.saved_specs, self._orders = specs_in(orders), orders

    def _view(self) -> View:
        state, memory, orders = self._state, self._memory, self._orders
        specs = state.fence_specs
        state.stalls()
        return View(
            now=state.clock.now(),
            me=state.me,
            boot_id=state.boot_id,
            random=state.nonce()[:TICKET_LENGTH],
            timing=specs.timing if specs else PROFILES["default"],
            peers=state.peers.view(),
            memory=memory,
            holder=self._holder,
            fork=self._fork,
            orders=orders if orders and memory and orders.member == memory.member else None,
            records=self._records,
            proof=self._fence.proof,
            spare=self._probes.spare,
            findings=self._probes.findings,
            attempts=self._fence.attempts,
            asleep=self._holder is not None and self._spare.is_asleep(),
            store_at=state.proof_at,
            read_only_at=state.read_only_at,
            store_full_at=state.store_full_at,
            quiet_since=max(self._probes.quiet_since, state.stood_still_at),
            heard_since=self._probes.heard_since,
            read_off_at=state.read_off_at.get(memory.peer if memory else "", NEVER),
            took_at=self._took_at,
            rehearses=self._probes.rehearses,
            was_unpaired=self._was_unpaired,
            is_fork_set_aside=self._is_fork_set_aside(),
            tickets=self._tickets,
            revision=state.cache.revision,
        )

    def _is_fork_set_aside(self) -> bool:
        with suppress(OSError):
            return self._fork is not None and self._is_fork_saved and self._files.fork() is None
        return False

    # -- telling others -------------------------------------------------------------------------

    def _tell(self, view: View, decision: PairDecision) -> None:
        state, standing = self._state, decision.standing
        told = decision.word.encode() if decision.word else "", standing.keeps
        # Also outside a pair: the daemon may have outlived the files of a former one.
        if told != self._told:
            self._told = told
            state.peers.tell_pair(told[0], keeps=told[1])
        if standing != state.pair_standing:
            state.pair_standing = standing
            state.wake()
        report = self._report_of(view)
        if report == self._report:
            return
        before, self._report = self._report, report
        # A condition may need an operator only after a while, or need another command later.
        # Each command is advised once, because a member that keeps crashing alternates two.
        command = report.next_command if report else ""
        if not (before and report and command and before.condition is report.condition):
            self._advised.clear()
        if report and command and command not in self._advised:
            self._advised.add(command)
            if report.condition is not Condition.FORKED:
                self._alert(report.peer, Advice(report.text, command))
        with suppress(OSError):  # commands then say that the agent does not answer
            self._files.publish(report)

    def _alert_after_boot(self, view: View) -> None:
        """Report once that this server still waits for the store. It has no `Report` until then."""
        if self._has_alerted or view.memory is not None or view.records is not None:
            return
        # A store that answers, but whose records cannot be read, is another problem.
        if view.now - max(self._started_at, self._state.cache.fresh_at) < BOOT_PATIENCE_S:
            return
        self._has_alerted = True
        if (peer := self._spare.planned_peer()) is not None:
            self._alert(peer, condition_after_boot(view.me, peer, view.holder, view.fork)[1])

    def _alert(self, peer: str, advice: Advice) -> None:
        self._state.events.emit(
            "pair_blocked", server=peer, reason=advice.text, next_command=advice.next_command
        )

    def _report_of(self, view: View) -> Report | None:
        if (memory := view.memory) is None:
            return None
        if not self._probes.has_seen_spare:
            return self._report
        found, advice = condition(view, memory)
        return Report(
            server=view.me,
            peer=memory.peer,
            peer_boot=memory.peer_boot,
            condition=found,
            text=advice.text,
            next_command=advice.next_command,
            reply=self._fence.reply,
            has_store=view.has_store,
            store_answers=view.only_reads_store or view.finds_store_full,
            until=report_until(view.now),
        )

    def _start_write(self, vote: Vote | None) -> None:
        own = self._records.own if self._records else None
        if vote is None or (self._writing is not None and not self._writing.done()):
            return
        if self._memory and self._may_get_file_back:
            return  # a holder file that the store does not list would look like a fork
        if own is None or own.record.model_copy(update={"nonce": ""}) != vote:
            self._writing = asyncio.create_task(self._write(vote))

    async def _write(self, vote: Vote, *, always: bool = False) -> bool:
        """Store this server's record, and return whether that succeeded."""
        state, is_stored = self._state, False
        if (snapshot := state.snapshot()) is not None:
            writes = record_writes(snapshot, state.keys, vote, self._holder, always=always)
            self._announce_proof()  # an earlier attempt may have been stored
            reason = next((write.reason for write in writes if write.reason), None)
            self._unannounced = (self._holder.id, reason) if self._holder and reason else None
            with suppress(StoreError):  # the session loop reports that the store is unavailable
                is_stored = bool(writes) and await self._commit(writes, common_schema(snapshot))
        if not is_stored:
            await state.clock.sleep(WRITE_BACKOFF_S)
        self._wake.set()
        return is_stored

    async def _commit(self, writes: tuple[Write, ...], schema: int) -> bool:
        state = self._state
        fresh = {"nonce": state.nonce(), "schema_number": schema}
        puts = tuple(
            Put(w.key, w.record.model_copy(update=fresh).to_bytes()) for w in writes if w.record
        )
        basis = [(w.key, w.expected) for w in writes] + [d for w in writes for d in w.depends]
        transaction = Transaction(tuple(Unchanged(*each) for each in basis), puts, puts[0].key)
        result = await state.store.commit(transaction, timeout_s=WRITE_TIMEOUT_S)
        if not result.succeeded:
            for key, item in result.found.items():
                state.cache.put(key, item, result.revision)
            return False
        for put in puts:
            state.cache.apply_own(put.key, put.value, result.revision)
        self._announce_proof()
        state.wake()
        return True

    def _announce_proof(self) -> None:
        """Emit the event of a fence's proof once the store has it, also if the reply was lost.

        The last attempt carried the proof, so it was stored if the store names the holder.
        """
        if self._unannounced is None or (snapshot := self._state.snapshot()) is None:
            return
        (holder, reason), own = self._unannounced, snapshot.pair.get(snapshot.me)
        if own is not None and own.record.holds == holder:
            self._unannounced = None
            self._announce(reason)

    def _announce(self, reason: Reason | None) -> None:
        if reason is not None:
            self._state.announce(reason)

    # -- steps ----------------------------------------------------------------------------------

    async def _try(self, decision: PairDecision, step: Step) -> bool:
        """Carry out a step, and return whether it succeeded. If not, it has backed off."""
        try:
            await self._do(decision, step)
        except OSError as error:
            self._state.events.emit("pair_step_failed", step=type(step).__name__, error=str(error))
            await self._state.clock.sleep(STEP_BACKOFF_S)
            return False
        return True

    async def _do(self, decision: PairDecision, step: Step) -> None:
        match step:
            case SaveMemory():
                await self._save_memory(step)
            case SaveHolder():
                await self._files.save_holder(step.holder)
                self._holder, self._is_holder_saved = step.holder, True
            case SaveFork():
                self._fork = step.fork or self._fork  # a fork applies even if the disk is full
                self._is_fork_saved = step.fork is None
                self._announce(step.reason)
                await self._files.save_fork(step.fork)
                self._fork, self._is_fork_saved = step.fork, True
            case Take():
                await self._take(step.holder)
                self._announce(step.reason)
            case Wake():
                await self._spare.wake()
                self._probes.forget_spare()
            case Sleep():
                await self._sleep()
            case Retire():
                await self._retire(decision.record, step.reason)
            case Dissolve():
                await self._sleep()
                await self._remove_holder()
            case Shoot():
                self._fence.shoot(step)
            case _:
                assert_never(step)

    async def _save_memory(self, step: SaveMemory) -> None:
        if self._may_get_file_back:  # a power loss must not bring it back after a vouch
            await self._remove_holder()
        if step.memory is None:
            self._spare.forget_peer()
        self._files.save_memory(step.memory)
        before, self._memory = self._memory, step.memory
        if not (before and step.memory and before.member == step.memory.member):
            self._probes.forget_member()
        self._announce(step.reason)

    async def _take(self, holder: Holder) -> None:
        try:
            await self._files.save_holder(holder)
        finally:  # a write that failed late may have left the file
            self._holder, self._took_at = holder, self._state.clock.now()
            with suppress(OSError):  # if that is unknown, the spare may run
                self._holder = self._files.holder()
            self._probes.forget()
        self._fence.proof = None
        await self._spare.wake()

    async def _sleep(self) -> None:
        has_ended = await self._spare.sleep()
        self._probes.forget_spare()
        self._probes.spare = replace(self._probes.spare, running=not has_ended)
        if not has_ended:
            raise OSError("the spare member has not ended")

    async def _retire(self, vote: Vote | None, reason: Reason) -> None:
        await self._sleep()
        if self._writing is not None:
            await self._writing
        if vote is None or not await self._write(vote, always=True):
            self._probes.doubt_peer()
            return
        await self._remove_holder()
        self._fence.proof = None
        self._announce(reason)

    async def _remove_holder(self) -> None:
        try:
            await self._files.save_holder(None)
        except OSError:
            if self._holder is not None:  # it stays the holder, so its spare needs the file
                self._is_holder_saved = False
                await self._files.save_holder(self._holder)
                self._is_holder_saved = True
            raise
        self._holder, self._is_holder_flushed, self._is_holder_saved = None, True, True
