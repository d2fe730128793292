"""Runs one syncer, which reads the spec files and applies them while it is the elected syncer.

The status record names the elected syncer. Every write is conditional on that record, the control
record and the syncer's own leased key. So a syncer that was replaced or suspended cannot apply
anything, even after a long stall.

An apply stores the status and the new revision in one transaction. So the next syncer always knows
which files were applied last.
"""

import asyncio
import secrets
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from clusterctl.actions.operations import who
from clusterctl.client.connection import Connection
from clusterctl.client.event_writer import EventWriter
from clusterctl.client.failure import Failure, explained
from clusterctl.client.objects import Ref
from clusterctl.client.watches import close
from clusterctl.planning.apply import stop_first
from clusterctl.planning.changes import Proposal, on_newest
from clusterctl.planning.plan import Plan as ApplyPlan
from clusterctl.planning.plan import Request, admitted_plan
from clusterctl.planning.rules.rule import Entrance
from clusterctl.sync.commit_requests import answer_requests
from clusterctl.sync.committing import Repository
from clusterctl.sync.control import SyncRecords, commit, put, read_sync, synced_specs
from clusterctl.sync.origin import Origin, Reading, Stalled
from clusterctl.sync.plan import Plan, Policy, Situation, make_plan, may_lead, with_stops
from clusterctl.views.cluster_state import read_stored_specs
from clusterctl.views.sync import CONFIRM, STALLED, state_lines
from reconciler.decide.records.sync import Baseline, Syncer, SyncState, SyncStatus
from reconciler.ports.store import Denied, LeaseLost, Put, StoreError, Transaction, Unchanged
from reconciler.spec_revisions import HeadInfo, RepositoryError
from specs.errors import SpecError
from specs.loading.load import TypeCatalogue

LEASE_S = 15.0
RETRY_S = 2.0
MAX_PROBLEMS = 20
_MEND = "correct the files, then: clusterctl sync now"


class SyncLoop:
    """The main loop of one `clusterctl sync` process. `say` receives the lines of its log."""

    def __init__(
        self,
        connection: Connection,
        origin: Origin,
        policy: Policy,
        types: TypeCatalogue,
        say: Callable[[str], None],
        commits_to: Repository | None = None,
    ) -> None:
        self._connection, self._origin, self._policy = connection, origin, policy
        self._types, self._say, self._commits_to = types, say, commits_to
        self._store, self._keys, self._clock = connection.store, connection.keys, connection.clock
        self._id, self._host = secrets.token_hex(8), socket.gethostname()
        self._lease = 0
        self._wake = asyncio.Event()
        self._said: list[str] = []
        self._planned: tuple[object, Plan] | None = None

    async def run(self) -> SyncStatus | None:
        """Keep syncing the files until cancelled. With `once`, sync once and return the status."""
        try:
            async with asyncio.TaskGroup() as tasks:
                renewing = tasks.create_task(self._renew())
                if self._policy.once:
                    status = await self.step()
                    renewing.cancel()
                    return status
                tasks.create_task(self._origin.watch(self._wake.set))
                if self._commits_to is not None:
                    own = (self._connection, self._id, self._commits_to, self._types)
                    tasks.create_task(answer_requests(*own, self._wake.set))
                for prefix in (self._keys.sync, self._keys.head):
                    tasks.create_task(self._watch(prefix))
                while True:
                    await self._step_and_wait()
        finally:
            await self.resign()

    async def resign(self) -> None:
        """Give up the leadership, so that another sync process can take over at once."""
        if self._lease:
            with suppress(StoreError):
                await self._store.revoke(self._lease)

    async def _renew(self) -> None:
        while True:
            await self._clock.sleep(LEASE_S / 5)
            if self._lease:
                with suppress(StoreError):  # the next step finds out if the lease is gone
                    await self._store.keep_alive(self._lease)

    async def _watch(self, prefix: str) -> None:
        ignored = (self._keys.sync_status, self._keys.syncer(self._id))
        batches = self._store.watch(prefix)
        try:
            async for batch in batches:
                if any(key not in ignored or item is None for key, item in batch.changes):
                    self._wake.set()
        finally:
            await close(batches)

    async def _step_and_wait(self) -> None:
        self._wake.clear()
        soon = True
        try:
            status = await self.step()
            soon = status is not None and status.state is SyncState.WAITING
        except Denied:
            raise
        except (StoreError, RepositoryError) as error:
            failure = explained(error)
            self._log([f"trying again: {failure.message if failure else error}"])
        wait_s = self._policy.interval_s
        with suppress(TimeoutError):
            async with asyncio.timeout(min(wait_s, RETRY_S) if soon else wait_s):
                await self._wake.wait()

    async def step(self) -> SyncStatus | None:
        """Read the files, sync them once, and return the status.

        Return None if another syncer is elected.
        """
        return await on_newest(self._step)

    async def _step(self) -> SyncStatus | None:
        # Read the records first: files that were read before a request was made do not answer it.
        before = await read_sync(self._connection)
        if self._id not in before.records.syncers:
            self._lease = (await self._store.grant(LEASE_S)).lease
            await self._register(before, Reading({}), readable=None)
        found: Reading | Stalled
        try:
            found = await self._origin.read()
        except Stalled as stalled:
            found = stalled
        reading = found if isinstance(found, Reading) else Reading({})
        readable = isinstance(found, Reading) or found.state is not SyncState.UNREADABLE
        await self._register(before, reading, readable=readable)
        seen = await read_sync(self._connection)
        old = seen.records.sync_status
        if not may_lead(self._id, old, seen.records.syncers):
            leader = seen.records.syncers.get(old.syncer) if old else None
            if leader is None:
                raise LeaseLost("the store lease of this sync process has expired")
            text = f"standing by: the syncer on {leader.host} follows {leader.origin}"
            self._log([text, *(found.problems if isinstance(found, Stalled) else ())])
            return None
        status = SyncStatus(
            syncer=self._id,
            origin=self._origin.name,
            source=self._policy.source,
            once=self._policy.once,
            commit=reading.commit,
            answered=before.control.request,
            baseline=old.baseline if old else None,
        )
        status = await self._lead(seen, status, found)
        self._log(state_lines(status))
        return status

    async def _register(
        self, seen: SyncRecords, reading: Reading, *, readable: bool | None
    ) -> None:
        mine = Syncer(
            host=self._host,
            origin=self._origin.name,
            readable=readable,
            commits=self._commits_to is not None and not self._policy.once,
            digest=reading.digest if reading.files else "",
            commit=reading.commit,
        )
        if seen.records.syncers.get(self._id) != mine:
            write = Put(self._keys.syncer(self._id), mine.to_bytes(), self._lease)
            await commit(self._connection, Transaction((), (write,)))

    async def _lead(
        self, seen: SyncRecords, status: SyncStatus, found: Reading | Stalled
    ) -> SyncStatus:
        if isinstance(found, Stalled):
            return await self._stall(seen, status, found)
        try:
            head, now = await self._situation(seen, status, found)
            plan = await self._plan(now)
            status = status.model_copy(update={"differences": plan.differences})
            if seen.control.suspended(now.wall):
                raise Stalled(SyncState.SUSPENDED)
            change = None if plan.proposal.nothing else await self._as_apply(plan.proposal, head)
            plan = with_stops(plan, change, self._policy) if change else plan
            if plan.doubts and not self._policy.yes and seen.control.confirmed != plan.question:
                status = status.model_copy(update={"question": plan.question})
                confirm = "repeat this command with --yes" if self._policy.once else CONFIRM
                if change and change.holds:
                    confirm = f"correct the files, or: {confirm}"
                raise Stalled(SyncState.UNCONFIRMED, *plan.doubts, next_command=confirm)
            if change is not None:
                await self._prepare(seen, change)
        except SpecError as error:
            why = Stalled(SyncState.INVALID, *map(str, error.problems), next_command=_MEND)
        except Failure as failure:
            lines = (line.removeprefix("refused: ") for line in failure.message.splitlines())
            why = Stalled(SyncState.REFUSED, *lines, next_command=failure.next_command)
        except Stalled as stalled:
            why = stalled
        else:
            return await self._apply(seen, status, head, now, plan)
        return await self._stall(seen, status, why)

    async def _situation(
        self, seen: SyncRecords, status: SyncStatus, reading: Reading
    ) -> tuple[HeadInfo | None, Situation]:
        if reading.specs is None:
            raise Stalled(SyncState.INVALID, *reading.errors, next_command=_MEND)
        for ref, item in reading.specs.objects.items():
            if ref.kind == "Cluster" and ref.name != self._keys.cluster:
                text = f"{item.source}:{item.line} is for cluster {ref.name}"
                text += f", but this is {self._keys.cluster}"
                raise Stalled(SyncState.INVALID, text, next_command=_MEND)
        head, stored = await read_stored_specs(self._connection)
        new, old = reading.commit, status.baseline.commit if status.baseline else None
        return head, Situation(
            origin=self._origin.name,
            reading=reading,
            specs=reading.specs,
            stored=stored,
            synced=await synced_specs(self._connection, status, stored),
            baseline=status.baseline,
            descends=bool(new and old and await self._origin.descends(new, old)),
            control=seen.control,
            wall=self._clock.wall(),
        )

    async def _plan(self, now: Situation) -> Plan:
        """Return the sync plan.

        The previous plan is reused if nothing has changed, because the checks are slow.
        """
        overrides = (now.control.overrides, now.control.overridden(now.wall))
        inputs = (now.reading, now.stored, now.baseline, now.descends, overrides)
        if self._planned is None or self._planned[0] != inputs:
            plan = await asyncio.to_thread(make_plan, now, self._policy, self._types)
            self._planned = (inputs, plan)
        return self._planned[1]

    async def _as_apply(self, proposal: Proposal, head: HeadInfo | None) -> ApplyPlan:
        """Return the plan that `apply --prune --stop` would make.

        Raises an error if that would be refused.
        """
        request = Request(proposal.new, self._policy.source, prune=True, force=True, stop=True)
        change = await admitted_plan(
            self._connection, request, proposal, head, self._types, Entrance.SYNC
        )
        if change.refusal is not None:
            raise change.refusal
        return change

    async def _prepare(self, seen: SyncRecords, change: ApplyPlan) -> None:
        """Log the warnings, and stop running objects that the plan removes."""
        connection = self._connection
        for warning in change.warnings:
            self._say(str(warning))
        if change.stops:
            await commit(connection, Transaction(self._still_elected(seen), ()))
            await stop_first(connection, change)

    def _still_elected(self, seen: SyncRecords) -> tuple[Unchanged, ...]:
        keys = self._keys
        return seen.unchanged(keys.sync_status, keys.sync_control, keys.syncer(self._id))

    async def _stall(self, seen: SyncRecords, status: SyncStatus, why: Stalled) -> SyncStatus:
        problems = [_storable(text) for text in why.problems[:MAX_PROBLEMS]]
        if len(why.problems) > MAX_PROBLEMS:
            problems.append(f"and {len(why.problems) - MAX_PROBLEMS} more")
        state, next_command = why.state, _storable(why.next_command)
        if seen.control.suspended(self._clock.wall()):
            state, next_command = SyncState.SUSPENDED, "clusterctl sync resume"
        update = {"state": state, "problems": tuple(problems), "next_command": next_command}
        status, old = status.model_copy(update=update), seen.records.sync_status
        # A confirmation covers one attempt. Otherwise a failed stop would be retried forever.
        spent = state is SyncState.REFUSED and seen.control.confirmed
        used_up = [put(self._keys.sync_control, seen.control, confirmed="")] if spent else []
        if write := self._write(seen, status, *used_up):
            await commit(self._connection, write)
        if state in STALLED and (old is None or old.problems != status.problems):
            await self._emit("sync_stalled", origin=status.origin, state=state, reason=problems[0])
        return status

    async def _apply(
        self,
        seen: SyncRecords,
        status: SyncStatus,
        head: HeadInfo | None,
        now: Situation,
        plan: Plan,
    ) -> SyncStatus:
        proposal, made = plan.proposal, now.reading.commit
        held = seen.control.overridden(now.wall)
        baseline = Baseline(
            revision=now.stored.revision + (not proposal.nothing),
            origin=now.origin,
            digest=now.reading.digest,
            commit=made,
            unended=tuple(sorted(map(_storable, now.reading.unended))),
        )
        names = {Ref.parse(ref).short for ref in held}
        left = tuple(one for one in plan.differences if one.object in names)
        update = {"state": SyncState.SYNCED, "baseline": baseline, "differences": left}
        update["problems"] = tuple(map(_storable, now.reading.left_out[:MAX_PROBLEMS]))
        status, used_up = status.model_copy(update=update), []
        if seen.control.confirmed or held != seen.control.overrides:
            used_up.append(put(self._keys.sync_control, seen.control, confirmed="", overrides=held))
        write = self._write(seen, status, *used_up)
        if proposal.nothing:
            if write:
                await commit(self._connection, write)
            return status
        author, message = who(), f"saved in {now.origin}"
        if made and not made.dirty:
            author, message = made.author, made.subject
        if plan.doubts:
            message += f" (confirmed by {who() if self._policy.yes else seen.control.confirmed_by})"
        revision = await self._connection.repository.apply(
            proposal.texts,
            files=proposal.files,
            source=self._policy.source,
            author=author,
            message=message,
            expected_head=head,
            remove={str(ref) for ref in proposal.removed},
            force=True,
            commit=made,
            along=write,
        )
        self._log([line for one in plan.differences if one not in left for line in one.lines])
        await self._emit(
            "sync_applied", origin=now.origin, revision=revision, commit=str(made or ""), who=author
        )
        return status

    def _write(self, seen: SyncRecords, status: SyncStatus, *more: Put) -> Transaction | None:
        """Return the transaction that stores the status, or None if the status is unchanged."""
        keys, old = self._keys, seen.records.sync_status
        if old and not more and old.model_copy(update={"nonce": "", "since_wall": 0.0}) == status:
            return None
        lasts = old and (old.state, old.baseline) == (status.state, status.baseline)
        since = old.since_wall if old and lasts else self._clock.wall()
        writes = (put(keys.sync_status, status, since_wall=since), *more)
        return Transaction(self._still_elected(seen), writes, keys.sync_status)

    async def _emit(self, name: str, **fields: Any) -> None:
        with suppress(StoreError):  # the status and the history say the same
            await EventWriter(self._connection, keep_empty_fields=True).emit(name, **fields)

    def _log(self, lines: list[str]) -> None:
        if lines != self._said:
            self._said = lines
            for line in lines:
                self._say(line)


def _storable(text: str) -> str:
    """Truncate the text and make it valid UTF-8, which file names need not be."""
    return text[:500].encode(errors="replace").decode()
