"""Keeps the facts current by which `decide.roles.election` judges a failover."""

from reconciler.crm_tools.commands import Change
from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.roles import election, instances
from reconciler.decide.servers.membership import session_proven
from reconciler.decide.snapshot import Snapshot
from reconciler.loops.crm_tools import store_change
from reconciler.loops.state import AgentState
from reconciler.ports.roles import Promotes

_ANY_START = "true"
ASK_EVERY_S = 0.5


class ElectionFacts:
    """`has_followed` means that this server's replica has run beside a primary since its start.

    The status report carries it. An attribute only preserves it through a restart of the agent.
    Its value identifies the replica's start, or is `_ANY_START` if the driver cannot tell.
    """

    def __init__(self, state: AgentState, group: str, resource: str) -> None:
        self._state, self._group, self._resource = state, group, resource
        self.has_followed, self._is_adopted = False, False
        self._start_id, self._asked_at = "", float("-inf")
        self._changes = 0  # of the role or the start, which outdate a query in progress

    def note_start(self, start_id: str) -> None:
        """Notice a restart that fell between two monitor actions, and so changed no role."""
        if start_id and self._start_id not in ("", start_id):
            self.has_followed, self._is_adopted = False, False
            self._changes += 1
            self._state.wake()
        self._start_id = start_id or self._start_id

    def role_has_changed(self, old: InstanceRole) -> None:
        self.has_followed, self._is_adopted = False, old is InstanceRole.UNKNOWN
        self._changes += 1

    async def review(self, snapshot: Snapshot, role: InstanceRole, driver: Promotes) -> bool:
        """Update the facts. Return whether `snapshot` may have become outdated meanwhile."""
        group, me, name = self._group, snapshot.me, f"followed-{self._resource}"
        if not election.elects(snapshot, group) or role is InstanceRole.UNKNOWN:
            return False
        stored = instances.attributes_of(snapshot, me).get(name)
        value = self._start_id or _ANY_START
        is_stored = stored in (_ANY_START, value)
        is_led = instances.has_live_owner(snapshot, group)
        follows = is_led and instances.follows_a_primary(snapshot, group)
        is_new = role is InstanceRole.REPLICA and not self.has_followed
        is_known = self._is_adopted and is_stored
        if is_new and (is_known or (follows and await self._has_caught_up(driver))):
            self.has_followed = True
            self._state.wake()
        changes = []
        if stored != (wanted := value if self.has_followed else None):
            changes.append(Change(me, name, wanted, kept=False))
        if role is InstanceRole.PRIMARY:
            score = f"master-{self._resource}"
            changes += [
                Change(s, score, None, True) for s in election.stale_scores(snapshot, group)
            ]
        if not changes or not session_proven(snapshot):
            return is_new and follows
        is_written = not await store_change(self._state, snapshot, self._resource, changes[0])
        return is_written or (is_new and follows)

    async def _has_caught_up(self, driver: Promotes) -> bool:
        """Ask the replica, because the owner still reports a primary that has just crashed."""
        now, changes = self._state.clock.now(), self._changes
        if now - self._asked_at < ASK_EVERY_S:
            return False
        self._asked_at = now
        return await driver.knows_its_position() and changes == self._changes
