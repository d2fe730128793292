"""Keeps the facts current by which `decide.roles.election` judges a failover."""

from reconciler.crm_tools.commands import Change
from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.roles import election, instances
from reconciler.decide.servers.membership import session_proven
from reconciler.decide.snapshot import Snapshot
from reconciler.loops.crm_tools import store_change
from reconciler.loops.state import AgentState
from reconciler.ports.host import HostError
from reconciler.ports.roles import Promotes

FIRST_BACKOFF_S, MAX_BACKOFF_S = 0.25, 4.0


class ElectionFacts:
    """Tracks whether this server's replica has streamed from a primary since its start.

    The status report carries that. An attribute only preserves it through a restart of the agent.
    Its value is the replica's `start_id`.
    """

    def __init__(self, state: AgentState, group: str, resource: str) -> None:
        self._state, self._group, self._resource = state, group, resource
        self._start_id, self._is_start_unreadable = "", False
        self._changes = 0  # of the role or the start, which outdate a query in progress
        self._forget(is_adopted=False)

    @property
    def has_followed(self) -> bool:
        """Return False also while a restart cannot be ruled out."""
        return self._has_followed and not self._is_start_unreadable

    def _forget(self, *, is_adopted: bool) -> None:
        self._has_followed, self._is_adopted = False, is_adopted
        self._changes += 1
        self._reset_backoff()

    def _reset_backoff(self) -> None:
        self._ask_at, self._backoff_s, self._has_warned = float("-inf"), FIRST_BACKOFF_S, False

    def note_start(self, start_id: str) -> None:
        """Notice a restart that fell between two monitor actions, and so changed no role."""
        had_followed = self.has_followed
        if start_id and self._start_id not in ("", start_id):
            self._forget(is_adopted=False)
            self._state.wake()
        self._start_id, self._is_start_unreadable = start_id or self._start_id, not start_id
        if self.has_followed != had_followed:
            self._reset_backoff()
            self._state.wake()

    def role_has_changed(self, old: InstanceRole) -> None:
        self._forget(is_adopted=old is InstanceRole.UNKNOWN)

    async def review(self, snapshot: Snapshot, role: InstanceRole, driver: Promotes) -> bool:
        """Update the facts. Return whether `snapshot` may have become outdated meanwhile."""
        if not election.elects(snapshot, self._group) or role is InstanceRole.UNKNOWN:
            return False
        me, name = snapshot.me, f"followed-{self._resource}"
        stored = instances.attributes_of(snapshot, me).get(name) or None
        is_new = role is InstanceRole.REPLICA and not self.has_followed
        may_have_waited = is_new and await self._review_new_replica(snapshot, stored, driver)
        changes = []
        wanted = self._start_id if self._has_followed else None
        # A restarted agent keeps the attribute until it can compare it with the replica's start.
        # If this review has just read the same start, the next review adopts it.
        is_undecided = is_new and self._is_adopted and self._start_id in ("", stored)
        if stored != wanted and not is_undecided:
            changes.append(Change(me, name, wanted, kept=False))
        if role is InstanceRole.PRIMARY:
            score, stale = f"master-{self._resource}", election.stale_scores(snapshot, self._group)
            changes += [Change(server, score, None, kept=True) for server in stale]
        if not changes or not session_proven(snapshot):
            return may_have_waited
        is_written = not await store_change(self._state, snapshot, self._resource, changes[0])
        return is_written or may_have_waited

    async def _review_new_replica(
        self, snapshot: Snapshot, stored: str | None, driver: Promotes
    ) -> bool:
        """Learn from the attribute or from the replica whether it has followed a primary.

        Return whether a query may have been made.
        """
        is_led = instances.has_live_owner(snapshot, self._group)
        follows = is_led and instances.follows_a_primary(snapshot, self._group)
        is_known = self._is_adopted and stored == self._start_id and not self._has_followed
        # An unreadable start is read again, and reported, also without a primary.
        asks = follows or self._is_start_unreadable
        if is_known or (asks and await self._has_caught_up(driver) and follows):
            self._has_followed = True
            self._state.wake()
        return asks

    async def _has_caught_up(self, driver: Promotes) -> bool:
        """Ask the replica, because the owner still reports a primary that has just crashed."""
        clock = self._state.clock
        if clock.now() < self._ask_at:
            return False
        self.note_start(await driver.start_id())
        changes, is_known, problem = self._changes, False, ""
        try:
            if self._is_start_unreadable:
                problem = "its PID file cannot be read"
            else:
                is_known = await driver.knows_its_position()
        except HostError as error:
            problem = str(error)
        if changes != self._changes:
            return False
        # The first queries may find the database still starting.
        if problem and self._backoff_s == MAX_BACKOFF_S and not self._has_warned:
            self._has_warned, group, resource = True, self._group, self._resource
            self._state.events.emit(
                "replica_position_unknown", group=group, resource=resource, reason=problem
            )
        self._ask_at = clock.now() + self._backoff_s
        self._backoff_s = min(2 * self._backoff_s, MAX_BACKOFF_S)
        return is_known
