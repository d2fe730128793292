"""Moves etcd leadership away from witnesses and owners of groups, if the agents may not.

This runs in the enrolment service, because newer etcd releases let only the administrator move the
leadership. With older releases, the agents move it themselves within seconds. See
`reconciler.decide.servers.store_leader`.
"""

import asyncio
import logging
from collections.abc import Collection

from clusterctl.client.connection import discover_types
from clusterctl.views.cluster_state import parse_kinds
from clusterctl.views.stored import StoredRecords, read_records
from reconciler.decide.keys import Keys
from reconciler.decide.servers.store_leader import instead_of_witness, without_groups
from reconciler.ports.store import Store, StoreError
from reconciler.repository import RepositoryError, SpecRepository
from specs.errors import SpecErrors
from specs.instances import is_instance

LOOK_EVERY_S = 20.0

log = logging.getLogger("enrolment")


class StoreLead:
    """Transfers etcd leadership. `store` is opened as the store's administrator."""

    def __init__(self, store: Store, keys: Keys) -> None:
        self._store, self._keys = store, keys
        self._seen = 0
        self._witnesses: tuple[int, set[str]] = 0, set()  # with the revision of the specs

    async def run(self) -> None:
        """Check periodically whether etcd leadership should be transferred. Never returns."""
        while True:
            await asyncio.sleep(LOOK_EVERY_S)
            try:
                await self.look()
            except (StoreError, RepositoryError, SpecErrors) as error:
                log.warning("the store's leadership was not transferred: %s", error)

    async def look(self) -> str | None:
        """Transfer etcd leadership to a more suitable member, if there is one.

        Nothing is transferred if a group's ownership has changed since the last check. Return the
        new leader, or None if there was no transfer.
        """
        members = await self._store.members()
        leader = next((member.server for member in members if member.is_leader), None)
        witnesses = await self._read_witnesses()
        voters = [member.server for member in members if member.reachable]
        if leader is None or (len(voters) < len(members) and leader not in witnesses):
            return None
        items = (await self._store.list(self._keys.run)).items
        own = (i for i in items if i.key.startswith(self._groups) and not is_instance(i.key))
        changed = max((item.mod_revision for item in own), default=0)
        if changed != self._seen:
            self._seen = changed
            return None
        records = read_records(self._keys, ((item.key, item.value) for item in items))
        better = better_leader_by_records(records, leader, voters, witnesses)
        if better is not None:
            await self._store.move_leader(better)
            log.info("the store's leadership moved from %s to %s", leader, better)
        return better

    async def _read_witnesses(self) -> set[str]:
        repository = SpecRepository(self._store, self._keys)
        head = await repository.head()
        if head is not None and head.revision != self._witnesses[0]:
            stored = await repository.read(head.revision)
            servers = parse_kinds(stored, ("Server",), discover_types()).servers
            self._witnesses = head.revision, {s for s, one in servers.items() if one.spec.witness}
        return self._witnesses[1]

    @property
    def _groups(self) -> str:
        return self._keys.group("")


def better_leader_by_records(
    records: StoredRecords, leader: str, voters: Collection[str], witnesses: Collection[str] = ()
) -> str | None:
    """Return the server that should become the etcd leader, chosen by the rule that agents use.

    The decision uses only stored records, because the enrolment service receives no heartbeats. The
    caller must have checked that the `voters` respond, and that no group has just changed its
    owner.
    """
    owners = records.groups_on.keys()
    near = [name for name in voters if name not in witnesses]
    if leader in witnesses and records.fence_slot is None:
        return instead_of_witness([name for name in near if name in records.sessions], owners)
    if leader not in owners or records.fence_slot is not None or "cluster" in records.pauses:
        return None
    if any(vote.holds for vote in records.pair.values()):
        return None
    if any(name not in records.sessions for name in voters):
        return None
    return without_groups(near, owners)
