"""Stores whether this server ran a primary before the cluster did; see `decide.roles`."""

from reconciler.crm_tools.commands import Change
from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.roles.first_primary import due_marks, found_mark, is_finding, is_first
from reconciler.decide.servers.membership import session_proven
from reconciler.loops.crm_tools import store_change
from reconciler.loops.state import AgentState


class FirstPrimary:
    """The mark of this server's instance of a resource."""

    def __init__(self, state: AgentState, group: str, resource: str) -> None:
        self._state, self._group, self._resource = state, group, resource
        self._found: InstanceRole | None = None  # it may stop before the store is reachable

    @property
    def is_open(self) -> bool:
        """Return whether the cluster has yet to run the primary."""
        snapshot = self._state.snapshot()
        return snapshot is not None and is_first(snapshot, self._group)

    @property
    def is_stored(self) -> bool:
        snapshot = self._state.snapshot()
        return snapshot is not None and not due_marks(snapshot, self._group, self._found)

    async def note(self, role: InstanceRole) -> None:
        """Store the result of a monitor action. The next one repeats a write that has failed."""
        is_unclear = role in (InstanceRole.UNKNOWN, InstanceRole.FAILED)  # as with a busy primary
        if is_unclear or (snapshot := self._state.snapshot()) is None:
            return
        cloned = snapshot.specs.cloned.get(self._group)
        if cloned is None or cloned.promotable != self._resource:
            return
        if self._found is None or not is_first(snapshot, self._group):
            self._found = role if is_finding(snapshot, self._group, role) else None
        due = due_marks(snapshot, self._group, self._found)
        for server, value in due.items() if session_proven(snapshot) else ():
            change = Change(server, found_mark(self._resource), value, kept=True)
            if await store_change(self._state, snapshot, self._resource, change):
                return
