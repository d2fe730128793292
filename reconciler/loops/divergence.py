"""Keeps a replica that was promoted beside the primary from becoming the next one.

It has missed the primary's writes since then, yet looks newer: PAF would elect it for its higher
timeline. It is marked until its agent scores it again as the replica of another server.
"""

from dataclasses import replace

from reconciler.crm_tools.commands import Change
from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.roles import instances
from reconciler.decide.roles.by_hand import (
    checked_marks,
    last_number,
    marked,
    needs_mark,
    outlasted,
    probe_mark,
    probed_boot,
    successors,
    switchover_mark,
)
from reconciler.decide.roles.first_primary import is_first
from reconciler.decide.roles.unchecked import unchecked, unchecked_mark
from reconciler.decide.servers.membership import session_proven
from reconciler.decide.servers.pause import pause_of_group
from reconciler.decide.snapshot import Snapshot
from reconciler.loops.crm_tools import store_change
from reconciler.loops.state import AgentState

MONITOR_DURATION_S = 5.0
OVERLAP_S = 5.0
"""How long the old primary may outlast a promotion by hand that still counts as a switchover."""


class Divergence:
    """The mark of this server's instance of a resource."""

    def __init__(self, state: AgentState, group: str, resource: str) -> None:
        self._state, self._group, self._resource = state, group, resource
        self._unwritten: list[Change] = []
        self._is_rival = self._is_restored = False
        self._marked_since: dict[str, float] = {}
        self._succeeded_since: dict[str, float] = {}
        self._scored_at: float | None = None

    @property
    def is_possible(self) -> bool:
        """Return whether a primary has run elsewhere since a monitor last reported a replica here.

        The primary may die before this server's next monitor has noticed a promotion by hand.
        """
        return self._resource in self._state.possible_rivals

    def has_rival(self, snapshot: Snapshot | None) -> bool:
        """Return whether a promotion now would rival a primary. Not so in maintenance mode."""
        if snapshot is None:
            return self.is_possible
        if is_first(snapshot, self._group) and not instances.primaries(snapshot, self._group):
            return False  # the owner is silent only because its instance is new
        is_paused = pause_of_group(snapshot, self._group) is not None
        return not is_paused and instances.may_rival_a_primary(snapshot, self._group)

    def set_possible(self, *, is_possible: bool) -> None:
        rivals = self._state.possible_rivals
        (rivals.add if is_possible else rivals.discard)(self._resource)

    def restore(self, snapshot: Snapshot) -> None:
        """Take `is_possible` over from an earlier agent of this boot, once."""
        is_new, self._is_restored = not self._is_restored, True
        is_paused = pause_of_group(snapshot, self._group) is not None
        is_paused = is_paused or snapshot.me in unchecked(snapshot, self._group)
        if is_new and self._is_saved(snapshot) and not (is_paused or self.is_switchover(snapshot)):
            self.set_possible(is_possible=True)

    async def save(self, snapshot: Snapshot) -> bool:
        """Store `is_possible` for a later agent. Return whether the store has it."""
        self.restore(snapshot)
        if self._is_saved(snapshot) == self.is_possible:
            return True
        change = Change(snapshot.me, self._saved_as, "true" if self.is_possible else None, False)
        is_proven = session_proven(snapshot)
        return is_proven and not await store_change(self._state, snapshot, self._resource, change)

    @property
    def _saved_as(self) -> str:
        return f"beside-primary-{self._resource}"

    def _is_saved(self, snapshot: Snapshot) -> bool:
        stored = snapshot.attributes.get(snapshot.me)  # a new agent may have no session yet
        return stored is not None and self._saved_as in stored.record.in_boot(snapshot.boot_id)

    async def note_promotion(self, snapshot: Snapshot) -> None:
        """Note a promotion by hand. Without another primary it is the operator's choice of data."""
        self._is_rival = self.is_possible or instances.may_rival_a_primary(snapshot, self._group)
        self._scored_at = None
        self._unwritten = [self._mark("true" if self._is_rival else None)]
        if snapshot.me in marked(snapshot, self._group):
            self._unwritten.append(self._switchover(snapshot.me, None))
        await self._write(snapshot)

    async def note_switchover(self, snapshot: Snapshot, *, is_first_look: bool) -> None:
        """Note a promotion by hand in maintenance mode, so that the group can follow it."""
        if needs_mark(snapshot, self._group, is_first_look=is_first_look):
            number = str(last_number(snapshot, self._group) + 1)
            self._unwritten.append(self._switchover(snapshot.me, number))
            await self._write(snapshot)

    @property
    def _is_mark_due(self) -> bool:
        return any(c.value and c.name == switchover_mark(self._resource) for c in self._unwritten)

    def is_switchover(self, snapshot: Snapshot) -> bool:
        """Return whether this server has the mark, or is still trying to store it."""
        return self._is_mark_due or snapshot.me in marked(snapshot, self._group)

    @property
    def is_contested(self) -> bool:
        """Return whether a mark changes if this server is still a primary."""
        return bool(self._marked_since or self._succeeded_since)

    async def watch_switchover(
        self, snapshot: Snapshot, probed: InstanceRole | None = None
    ) -> None:
        """Note since when each other server has had its mark, and repeat failed writes.

        `probed` is the role of an instance that no status report shows.
        """
        since, later = self._succeeded_since, successors(snapshot, self._group)
        self._succeeded_since = {name: since.get(name, snapshot.now) for name in later}
        others = outlasted(snapshot, self._group)
        self._marked_since = {name: self._marked_since.get(name, snapshot.now) for name in others}
        if not session_proven(snapshot):
            return
        await self._write(snapshot)
        is_known = instances.has_one_primary(snapshot, self._group)
        is_known = is_known and probed is not InstanceRole.UNKNOWN
        boot = snapshot.boot_id if probed is InstanceRole.PRIMARY else None
        if is_known and boot != probed_boot(snapshot, self._group, snapshot.me):
            change = Change(snapshot.me, probe_mark(self._resource), boot, kept=True)
            await store_change(self._state, snapshot, self._resource, change)

    async def note_still_primary(self, snapshot: Snapshot, began: float) -> None:
        """End the marks that are older than a monitor action which found a primary here.

        Only this server can tell that: to the others, its last report may be that of a dead server.
        """
        if not self._is_mark_due:
            overlap_s = OVERLAP_S if pause_of_group(snapshot, self._group) else 0.0
            since, others = self._marked_since, outlasted(snapshot, self._group)
            old = [name for name in others if began - since.get(name, began) > overlap_s]
            since, later = self._succeeded_since, successors(snapshot, self._group)
            if any(began - since.get(name, began) > overlap_s for name in later):
                number = str(last_number(snapshot, self._group))
                self._unwritten.append(self._switchover(snapshot.me, number))
            await self._end_marks(snapshot, old)

    async def note_check(self, before: Snapshot, role: InstanceRole) -> None:
        """End the `unchecked` marks that a monitor action has made needless.

        They are written after a mark of a switchover, so that the server always has one of them.
        """
        name, found = unchecked_mark(self._resource), checked_marks(before, self._group, role)
        ended = [Change(server, name, value, kept=True) for server, value in found.items()]
        if ended and session_proven(before):
            self._unwritten += [one for one in ended if one not in self._unwritten]
            await self._write(before)

    async def end_switchover(self, snapshot: Snapshot) -> None:
        """Remove all marks, now that this server was promoted."""
        await self._end_marks(snapshot, marked(snapshot, self._group))

    async def _end_marks(self, snapshot: Snapshot, servers: list[str]) -> None:
        """Remove these servers' marks. All but this one have diverged from it."""
        for server in servers:
            diverged = [replace(self._mark("true"), where=server)] if server != snapshot.me else []
            changes = (*diverged, self._switchover(server, None))
            self._unwritten += [one for one in changes if one not in self._unwritten]
        await self._write(snapshot)

    def _switchover(self, server: str, value: str | None) -> Change:
        return Change(server, switchover_mark(self._resource), value, kept=True)

    async def drop_score(self, snapshot: Snapshot) -> None:
        """Remove the score, so that only a later one removes the mark.

        Call it after the notification before the demotion. Until the primary has run that, its
        monitor may still store a score from what it saw before the promotion.
        """
        if self._is_rival:
            score = f"master-{self._resource}"
            self._unwritten += (Change(snapshot.me, score, None, kept) for kept in (True, False))
            await self._write(snapshot)

    async def review(self, snapshot: Snapshot, role: InstanceRole, monitor_s: float) -> None:
        """Repeat the writes that have failed, or remove a mark that is no longer needed.

        The score must outlast the primary's next monitor action, because PAF may give a demoted
        instance a score of its own.
        """
        group, me = self._group, snapshot.me
        is_marked = not self._unwritten and instances.has_diverged(snapshot, group, me)
        points = instances.score(snapshot, group, me) if is_marked else None
        is_scored = role is InstanceRole.REPLICA and points is not None and points >= 0
        if not is_scored or not instances.follows_a_primary(snapshot, group):
            self._scored_at = None
        elif self._scored_at is None:
            self._scored_at = snapshot.now
        elif snapshot.now - self._scored_at > 2 * monitor_s + MONITOR_DURATION_S:
            await store_change(self._state, snapshot, self._resource, self._mark(None))
        await self._write(snapshot)

    def _mark(self, value: str | None) -> Change:
        return Change(self._state.me, instances.divergence_mark(self._resource), value, kept=True)

    async def _write(self, snapshot: Snapshot) -> None:
        while self._unwritten:
            if await store_change(self._state, snapshot, self._resource, self._unwritten[0]):
                return
            del self._unwritten[0]
