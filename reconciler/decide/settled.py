"""Remembers which groups needed nothing, so that a large cluster plans only what has changed.

A group is settled if it runs on a healthy server, no other group or server can make it move, and
its last plan was empty. It is planned again when one of its inputs changes, and after `TRUST_S` in
any case. Leaving a group out can only delay a write: it never grants anything. A rule that
moves a healthy group for a new reason adds its input here.
"""

from reconciler.decide.memo import memoized
from reconciler.decide.operations.recovery_lock import group_of
from reconciler.decide.operations.steps import open_operations
from reconciler.decide.ownership.case import GroupCase, GroupPlan, stuck_epochs
from reconciler.decide.ownership.placement import availability
from reconciler.decide.servers.health import illness_of
from reconciler.decide.servers.pause import pause_of_group
from reconciler.decide.snapshot import Snapshot, Specs

TRUST_S = 5.0


class Settled:
    """The settled groups of one coordinator, carried from one decision to the next."""

    def __init__(self) -> None:
        self._specs: Specs | None = None
        self._common: object = None
        self._until = float("-inf")
        self._servers: dict[str, object] = {}
        self._groups: dict[str, tuple[str, object]] = {}  # owner and inputs

    def unsettled(self, snapshot: Snapshot, order: list[str]) -> list[str]:
        """Forget what has changed, and return the groups that must be planned, in order."""
        common = (snapshot.unreadable, snapshot.store_life, stuck_epochs(snapshot))
        is_same = snapshot.specs is self._specs and common == self._common
        if not is_same or snapshot.now >= self._until:
            self._specs, self._common, self._until = snapshot.specs, common, snapshot.now + TRUST_S
            self._servers, self._groups = {}, {}
        changed = {name for name, was in self._servers.items() if was != _of_server(snapshot, name)}
        asked = _asked_for(snapshot)
        self._groups = {
            name: was
            for name, was in self._groups.items()
            if was[0] not in changed and name not in asked
            if was[1] == _of_group(snapshot, name, was[0])
        }
        return [name for name in order if name not in self._groups]

    def note(self, case: GroupCase, plan: GroupPlan) -> None:
        """Take note of a plan that led to no write."""
        snapshot, name, owner = case.snapshot, case.name, case.owner
        if owner is None or plan != _NOTHING or availability(snapshot, owner) is not None:
            return
        if illness_of(snapshot, owner) is not None:
            return  # it leaves as soon as another server is well
        is_held_back = name in _asked_for(snapshot) or pause_of_group(snapshot, name) is not None
        if not is_held_back and _stands_alone(case):
            self._servers[owner] = _of_server(snapshot, owner)
            self._groups[name] = owner, _of_group(snapshot, name, owner)


_NOTHING = GroupPlan()


def _stands_alone(case: GroupCase) -> bool:
    """Return whether nothing but its own records and its owner can make the group move."""
    specs, name = case.snapshot.specs, case.name
    if name in specs.pairings or name in specs.relations.leader or name in specs.relations.apart:
        return False
    listed = specs.servers_of(name)
    return case.owner in (listed[:1] if case.spec.failback == "auto" else listed)


@memoized
def _asked_for(snapshot: Snapshot) -> set[str]:
    return {group_of(snapshot, stored.record) for stored in open_operations(snapshot)}


def _of_server(snapshot: Snapshot, server: str) -> object:
    session, fence = snapshot.sessions.get(server), snapshot.fences.get(server)
    return availability(snapshot, server), illness_of(snapshot, server), session, fence


def _of_group(snapshot: Snapshot, group: str, owner: str) -> object:
    return (
        snapshot.ownerships.get(group),
        snapshot.releases.get(group),
        snapshot.verdicts.get(group),
        snapshot.group_status.get((owner, group)),
    )
