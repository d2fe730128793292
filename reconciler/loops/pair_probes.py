"""Runs the probes whose results the pair's protocol needs, each as a task of its own."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from dataclasses import replace
from typing import Any

from reconciler.decide.pair import history
from reconciler.decide.pair.view import NEVER, Findings, Histories, Member, SpareState, View
from reconciler.decide.servers.patience import SUSPECT_MISSES
from reconciler.loops.state import AgentState
from reconciler.ports.pair import SpareMember

Reaches = Callable[[Sequence[str]], Awaitable[bool]]
"""Returns whether any of the tie-breaker targets (`pair.targets`) answers."""

OFTEN_S = 0.1
USUAL_S = 0.25
SELDOM_S = 1.0
OWN_MEMBER_TIMEOUT_S = 1.0
REHEARSAL_TIMEOUT_S = 180.0
REHEARSAL_BACKOFF_S = 900.0
_UNCHECKED = SpareState(problem="its state has not been checked yet")


class PairProbes:
    """The latest results. `on_result` is called after each probe."""

    def __init__(
        self, state: AgentState, spare: SpareMember, reaches: Reaches, on_result: Callable[[], None]
    ) -> None:
        self._state, self._spare, self._reaches, self._on_result = state, spare, reaches, on_result
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self.findings = Findings()
        self.spare = _UNCHECKED
        self.has_seen_spare = False
        self.quiet_since = self.heard_since = state.clock.now()
        self.rehearses = False
        self._heard = False
        self._unready_since: float | None = None
        self._rehearse_at = NEVER

    def follow(self, view: View) -> None:
        """Start the probes that this view needs."""
        if (memory := view.memory) is None:
            return
        self._note_rehearsal(view)
        leads = view.holder is not None and not view.asleep
        pause_s = OFTEN_S if leads and not view.spare.awake else SELDOM_S
        self._start("spare", pause_s, lambda: self._look(memory.member, leads=leads))
        if (specs := self._state.fence_specs) is None:
            return
        own, peer = (
            tuple(specs.servers[name].spec.addresses.values()) if name in specs.servers else ()
            for name in (view.me, memory.peer)
        )
        if view.is_troubled:
            targets = specs.cluster.spec.pair.targets if specs.cluster.spec.pair else ()
            timeout_s = view.timing.challenge_timeout
            self._start("peer", USUAL_S, lambda: self._ask_peer(peer, timeout_s))
            self._start("targets", SELDOM_S, lambda: self._try_targets(targets))
        else:
            self._cancel("peer", "targets")
            self._set(members_at=NEVER, peer=Member.ANSWERS, reaches_targets=None)
        if view.is_troubled or not memory.armed or self.findings.own is not Member.ANSWERS:
            self._start("own", USUAL_S, lambda: self._ask_own(own))
        if not history.is_compared(view):
            if view.holder is None or view.hears_peer:
                self._start("compare", USUAL_S, lambda: self._compare(peer))
            else:
                self._start("unheard", SELDOM_S, lambda: self._compare_unheard(peer))
        elif view.holder is not None and view.word is not None and view.word.ticket:
            self._start("current", USUAL_S, lambda: self._check_current(peer))

    def with_hearing(self, view: View) -> View:
        """Note when the peer falls silent or is heard again, and return the view with that."""
        if view.hears_peer == self._heard:
            return view
        if view.hears_peer:
            self.heard_since = view.now
        else:
            self.quiet_since = view.now - (SUSPECT_MISSES + 1) * view.timing.heartbeat_interval
            self._cancel("peer")  # ask at once: an earlier answer says nothing about this silence
        self._heard = view.hears_peer
        return replace(
            view, heard_since=self.heard_since, quiet_since=max(view.quiet_since, self.quiet_since)
        )

    def _note_rehearsal(self, view: View) -> None:
        """Ask for the vote while the spare's directory is not filled; back off if that fails."""
        is_needed = not self.spare.ready and not view.spare_problem
        if not is_needed or view.holder is None:
            self._unready_since = None
        elif self._unready_since is None:
            self._unready_since = view.now
        elif view.now - self._unready_since > REHEARSAL_TIMEOUT_S:
            self._unready_since, self._rehearse_at = None, view.now + REHEARSAL_BACKOFF_S
            self._state.events.emit("spare_not_filled", retry_s=REHEARSAL_BACKOFF_S)
        self.rehearses = is_needed and view.now >= self._rehearse_at

    def forget(self) -> None:
        """Drop results from before a take, or from another spare member."""
        self._cancel("compare", "unheard", "current")
        self._set(compared_at=NEVER, histories=Histories.UNKNOWN, peer_current_at=NEVER)
        self.forget_spare()

    def forget_member(self) -> None:
        """Also drop what was seen of the spare's files, which are those of a former member."""
        self.forget()
        self.spare, self.has_seen_spare = replace(_UNCHECKED, running=self.spare.running), False
        self.rehearses, self._rehearse_at = False, NEVER

    def forget_spare(self) -> None:
        """Drop what was seen of the spare's process, which has just been started or stopped."""
        self._cancel("spare")
        self.spare = replace(self.spare, awake=False)

    def doubt_peer(self) -> None:
        self._cancel("current")
        self._set(peer_current_at=NEVER)

    def close(self) -> None:
        self._cancel(*self._tasks)

    def _set(self, **changes: Any) -> None:
        self.findings = replace(self.findings, **changes)

    def _cancel(self, *names: str) -> None:
        for name in names:
            if (task := self._tasks.pop(name, None)) is not None:
                task.cancel()

    def _start(
        self, name: str, pause_s: float, probe: Callable[[], Coroutine[Any, Any, None]]
    ) -> None:
        if (task := self._tasks.get(name)) is not None:
            if not task.done():
                return
            task.result()  # a probe that raises is a bug, and ends the agent
        self._tasks[name] = asyncio.create_task(self._run(probe, pause_s), name=f"pair-{name}")

    async def _run(self, probe: Callable[[], Coroutine[Any, Any, None]], pause_s: float) -> None:
        before = self.findings, self.spare
        await probe()
        if (self.findings, self.spare) != before:
            self._on_result()
        await self._state.clock.sleep(pause_s)
        if pause_s < USUAL_S:
            self._on_result()

    async def _look(self, member: str, *, leads: bool) -> None:
        if leads:
            await self._spare.lead()
        try:
            self.spare = await self._spare.state(member)
        except OSError as error:  # with a failed system disk, the agent must still move its groups
            problem = f"its files cannot be read: {error.strerror}"
            self.spare = replace(self.spare, problem=problem, awake=False)
        self.has_seen_spare = True

    async def _ask_own(self, addresses: Sequence[str]) -> None:
        self._set(own=await self._spare.ask(addresses, OWN_MEMBER_TIMEOUT_S))

    async def _ask_peer(self, addresses: Sequence[str], timeout_s: float) -> None:
        began = self._state.clock.now()
        found = await self._spare.ask(addresses, timeout_s)
        self._set(members_at=began, peer=found)
        if found is Member.ANSWERS:
            self.quiet_since = max(self.quiet_since, began)

    async def _try_targets(self, targets: Sequence[str]) -> None:
        self._set(reaches_targets=not targets or await self._reaches(targets))

    async def _compare(self, addresses: Sequence[str]) -> None:
        began = self._state.clock.now()
        self._set(histories=await self._spare.compare(addresses), compared_at=began)

    async def _compare_unheard(self, addresses: Sequence[str]) -> None:
        """Look for a fork without heartbeats: etcd merges two stores as soon as they meet."""
        if await self._spare.compare(addresses) is Histories.DIFFERENT:
            self._set(histories=Histories.DIFFERENT)

    async def _check_current(self, addresses: Sequence[str]) -> None:
        began = self._state.clock.now()
        is_current = await self._spare.is_current(addresses)
        self._set(peer_current_at=began if is_current else NEVER)
