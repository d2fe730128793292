"""Carries out one step of a change of roles, with the notifications before and after it.

`decide.roles.changes` has the rules. A step that must not wait, such as a stop without the store,
runs without notifications.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Any

from reconciler.decide.records.roles import InstanceRole, Intent, RoleChange, Stage
from reconciler.decide.roles import changes
from reconciler.decide.roles.changes import Notice, notice_of
from reconciler.decide.servers.membership import common_schema, session_proven
from reconciler.decide.snapshot import Snapshot
from reconciler.loops.act import wait_for
from reconciler.loops.state import AgentState
from reconciler.patience import report
from reconciler.ports.driver import PermitExpired
from reconciler.ports.store import Put, StoreError, Transaction, Unchanged
from specs.instances import instance_name

POLL_S = 0.25
ROLL_CALL_S = 10.0
WRITE_TIMEOUT_S = 2.0


class _Hurry(Exception):
    """The step must go on without the other instances."""


@dataclass(frozen=True, slots=True)
class Step:
    """One action of this server's instance.

    `may_wait` returns False once the step must not wait any longer; it may raise `PermitExpired`.
    `notify_s` is the timeout of a notification, or 0 if the resource agent gets none.
    """

    operation: str
    intent: Intent
    notify_s: float
    may_wait: Callable[[], bool]


class RoleChanges:
    """This server's part in the changes of one group.

    `role` returns the role of its instance, and `notify` runs a notification on it. That returns
    False if the resource agent could not read its attributes from the store. `has_restarted` is
    for `RoleChange.restarted`.
    """

    def __init__(
        self,
        state: AgentState,
        group: str,
        role: Callable[[], InstanceRole],
        notify: Callable[[Notice], Awaitable[bool]],
        has_restarted: Callable[[], bool] = bool,
    ) -> None:
        self._state, self._group, self._role, self._notify = state, group, role, notify
        self._has_restarted, self._wake = has_restarted, state.new_wake()
        self._is_acting = False
        self._notified = self._to_repeat = 0

    @asynccontextmanager
    async def step(self, step: Step) -> AsyncIterator[Notice | None]:
        """Run the block between the notifications. A failed block is followed by none."""
        if not step.notify_s:
            yield None
            if step.operation == "promote" and (known := self._known()).promoting:
                await self._write(known, promoting="")  # from before `notify` was turned off
            return
        self._is_acting = True
        try:
            change = None
            with suppress(_Hurry):
                change = await self._announce(step)
            # In a hurry there are no lists: heartbeat:pgsql would read an empty one as proof that
            # no replica can be promoted, and remove the lock file that keeps an old primary out.
            yield notice_of(change) if change else None
            with suppress(_Hurry):
                if change is not None:
                    told = await self._ask(step, Stage.POST, change.late)
                    finished = (*change.finished, step.operation)
                    late = changes.late_after(self._look(step), told)
                    primary = changes.primary_after(told, self._role())
                    done = {"promoting": ""} if step.operation == "promote" else {}
                    await self._update(
                        step, actor="", finished=finished, late=late, primary=primary, **done
                    )
        finally:
            self._is_acting = False
            self._state.wake()

    @asynccontextmanager
    async def alone(self, step: Step) -> AsyncIterator[None]:
        """Hold the record during a step without notifications. Raises `PermitExpired`."""
        self._is_acting = True
        try:
            try:
                await self._take(step)
            except _Hurry:
                raise PermitExpired("the other instances cannot be held back") from None
            yield
        finally:
            self._is_acting = False  # `serve` frees the record
            self._state.wake()

    async def _announce(self, step: Step) -> RoleChange:
        """Take the record, and have every instance run the notification before the step."""
        is_planned = await self._take(step)
        late = changes.still_late(self._look(step), self._known())
        while True:
            if not is_planned:
                called = await self._ask(
                    step, Stage.ROLL_CALL, late, intent=step.intent, finished=()
                )
                roles = {**called.answers, self._state.me: self._role()}
                roles = changes.as_listed(self._look(step), self._group, roles)
                if lost := changes.lost_primary(self._look(step), called, roles):
                    change = await self._announce_after_loss(step, lost, roles, called.late)
                else:
                    change = await self._ask(step, Stage.PRE, called.late, roles=roles)
            else:
                change = await self._ask(step, Stage.PRE, late)
            if {*change.answers, self._state.me} >= {*change.asked, *changes.counted_on(change)}:
                return change
            is_planned, late = False, change.late  # the lists name a server that is gone

    async def _announce_after_loss(
        self, step: Step, lost: str, roles: dict[str, InstanceRole], late: dict[str, int]
    ) -> RoleChange:
        """Announce a promotion as the end of a change that has demoted and stopped `lost`."""
        lists = {
            "intent": Intent(demote=(lost,), stop=(lost,), promote=step.intent.promote),
            "roles": {**roles, lost: InstanceRole.FAILED_PRIMARY},
            "finished": ("demote", "stop"),
        }
        told = await self._ask(step, Stage.POST, late, operation="demote", **lists)
        return await self._ask(step, Stage.PRE, told.late, operation=step.operation)

    async def _take(self, step: Step) -> bool:
        """Wait for the record and take it. Return whether the last change is continued."""
        while True:
            snapshot = self._look(step)
            known, own = self._known(), snapshot.own_session
            if own is not None and not changes.is_taken(snapshot, known):
                is_planned = changes.continues(snapshot, self._group, step.operation)
                mine: dict[str, Any] = {
                    "actor": snapshot.me,
                    "incarnation": own.incarnation,
                    "asked": (),
                }
                is_promotion = step.operation == "promote" and bool(step.notify_s)
                if is_promotion and self._role() is not InstanceRole.PRIMARY:
                    mine["promoting"] = snapshot.me
                # After a lost reply this is repeated, because only a compare proves the take.
                mine["number"] = known.number + 1
                if await self._write(
                    known, **mine, operation=step.operation, stage=Stage.ROLL_CALL
                ):
                    return is_planned
            else:
                report(f"waiting for the {known.operation} on {known.actor} to finish")
            await self._pause()

    async def _ask(self, step: Step, stage: Stage, late: dict[str, int], **more: Any) -> RoleChange:
        """Begin a stage, and return the record once all have answered, are gone, or are late."""
        state, snapshot = self._state, self._look(step)
        asked = changes.reachable(snapshot, self._group, late)
        fields = {"stage": stage, "asked": asked, "answers": {}, "late": late, **more}
        change = await self._update(step, number=self._known().number + 1, restarted=(), **fields)
        if stage is not Stage.ROLL_CALL:
            await self._notify(notice_of(change, stage))
        # A notification may first have to wait for a monitor action.
        until = state.clock.now() + (ROLL_CALL_S if stage is Stage.ROLL_CALL else 2 * step.notify_s)
        while missing := changes.awaited(snapshot := self._look(step), self._own()):
            if snapshot.now >= until:
                state.events.emit("instance_not_answering", group=self._group, servers=[*missing])
                owned = {s: snapshot.ownerships[instance_name(self._group, s)] for s in missing}
                epochs = {name: stored.record.epoch for name, stored in owned.items()}
                return await self._update(step, late={**late, **epochs})
            report(f"waiting for {', '.join(missing)} to be notified of the {step.operation}")
            await self._pause()
        report("")
        return self._own()

    async def _update(self, step: Step, **fields: Any) -> RoleChange:
        while True:
            self._look(step)
            known = self._own()
            new = known.model_copy(update=fields)
            # A write whose reply was lost may have been stored.
            if new == known or await self._write(known, **fields):
                return new
            await self._pause()

    def _look(self, step: Step) -> Snapshot:
        self._wake.clear()
        if not step.may_wait() or (snapshot := self._state.snapshot()) is None:
            raise _Hurry
        return snapshot

    async def _pause(self) -> None:
        await wait_for(self._state, self._wake, POLL_S)

    def _known(self) -> RoleChange:
        stored = self._state.cache.maps["changes"].get(self._group)
        found: RoleChange = stored.record if stored else RoleChange(group=self._group)
        return found

    def _own(self) -> RoleChange:
        """Return the record. Raises `_Hurry` if another server has taken it from a lost session."""
        if (known := self._known()).actor != self._state.me:
            raise _Hurry
        return known

    async def _write(self, known: RoleChange, **fields: Any) -> bool:
        state, key = self._state, self._state.keys.change(self._group)
        stored, snapshot = state.cache.maps["changes"].get(self._group), state.snapshot()
        if snapshot is None:
            return False
        fresh = {"nonce": state.nonce(), "schema_number": common_schema(snapshot)}
        value = known.model_copy(update={**fields, **fresh}).to_bytes()
        compared = (Unchanged(key, stored.mod_revision if stored else 0),)
        try:
            transaction = Transaction(compared, (Put(key, value),), key)
            result = await state.store.commit(transaction, timeout_s=WRITE_TIMEOUT_S)
        except StoreError:
            return False  # the session loop reports that the store is unavailable
        if result.succeeded:
            state.cache.apply_own(key, value, result.revision)
        else:
            for name, item in result.found.items():
                state.cache.put(name, item, result.revision)
            state.wake()
        return result.succeeded

    async def note_primary(self) -> None:
        """Record this primary if its step has not, as after an adoption or a crash of the agent."""
        known, snapshot = self._known(), self._state.snapshot()
        is_due = not known.actor and known.primary != self._state.me
        if is_due and snapshot is not None and session_proven(snapshot):
            await self._write(known, primary=self._state.me, finished=())

    # -- the steps of other servers -------------------------------------------------------------

    @property
    def is_under_way(self) -> bool:
        return bool(self._known().actor)

    def is_late(self, epoch: int) -> bool:
        """Return whether this epoch's instance must restart, because it has missed a change."""
        me, role = self._state.me, self._role()
        if self._known().late.get(me) != epoch or role is InstanceRole.UNKNOWN:
            return False
        snapshot = self._state.snapshot()
        return snapshot is not None and not changes.may_miss_a_step(snapshot, self._group, me, role)

    async def serve(self) -> bool:
        """Answer another server's step, or free the record. Return False to be called again."""
        state = self._state
        while (known := self._known()).actor not in ("", state.me):
            if (snapshot := state.snapshot()) is None or not changes.is_asked(snapshot, known):
                return True
            if known.stage is Stage.ROLL_CALL or known.number == self._notified:
                answers = {**known.answers, state.me: self._role()}
                own = (state.me,) if self._has_restarted() else ()
                return await self._write(known, answers=answers, restarted=known.restarted + own)
            if not await self._be_notified(known):
                return False
        is_left = bool(known.actor) and not self._is_acting  # by a failed step or an earlier agent
        return not is_left or await self._write(known, actor="", finished=())

    async def _be_notified(self, change: RoleChange) -> bool:
        """Run another server's notification. Return False if it is still due.

        A Redis replica reads its new primary from an attribute in `post-promote`. If it got only
        the cached value, that notification is repeated once, when the store answers again.
        """
        state, is_repeat = self._state, change.number == self._to_repeat
        if is_repeat:
            try:
                await state.store.get(state.keys.change(self._group))
            except StoreError:
                return False  # the one repeat must not get the cached value again
        has_read = await self._notify(notice_of(change, change.stage))
        if has_read or is_repeat or (change.stage, change.operation) != (Stage.POST, "promote"):
            self._notified = change.number
            return True
        self._to_repeat = change.number
        return False
