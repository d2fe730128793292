"""Adds the spare member to a store of two servers, and removes it again.

The enrolment service of each server runs `PairSetup`. Every step checks the member list and the
record first, so it can be interrupted, and both servers can run it at once. The agents do the rest:
see `reconciler.decide.pair`.
"""

import asyncio
import logging
import secrets

from clusterctl.bootstrap.etcd_member import LOOPBACK
from clusterctl.host.facts import Facts
from clusterctl.views.pair import why_no_spare
from clusterctl.views.stored import read_records
from reconciler.adapters.etcd.admin import EtcdAdmin, MemberAway
from reconciler.decide.keys import Keys
from reconciler.decide.records.pair import Spare
from reconciler.plugin import installed
from reconciler.ports.store import Put, Store, StoreError, Transaction, Unchanged
from reconciler.repository import RepositoryError, SpecRepository
from reconciler.spare import ports_after
from reconciler.spec_revisions import load_stored
from specs.errors import SpecErrors
from specs.spec_set import SpecSet

SETTING_UP_S = 1.0
SETTLED_S = 10.0

log = logging.getLogger("enrolment")


async def read_spare(store: Store, keys: Keys) -> tuple[Spare | None, int]:
    """Return the record of the spare, and its revision."""
    found = await store.get(keys.spare)
    return (Spare.from_bytes(found.value), found.mod_revision) if found else (None, 0)


async def write_spare(store: Store, keys: Keys, record: Spare, revision: int) -> bool:
    """Store the record unless it has changed since `revision`; return whether it was stored."""
    value = record.model_copy(update={"nonce": secrets.token_hex(8)}).to_bytes()
    change = Transaction((Unchanged(keys.spare, revision),), (Put(keys.spare, value),), keys.spare)
    return (await store.commit(change)).succeeded


async def want_for_new_cluster(store: Store, keys: Keys) -> None:
    """Let a cluster without specs become a pair once it has two servers with fence devices."""
    if await store.get(keys.head) is None:
        await write_spare(store, keys, Spare(), 0)


class PairSetup:
    """Keeps the store's members and the record of the spare in line with the specs."""

    def __init__(self, store: Store, admin: EtcdAdmin, facts: Facts) -> None:
        self._store, self._admin, self._facts = store, admin, facts
        self._keys = Keys(facts.cluster)
        self._specs: tuple[int, SpecSet] | None = None

    async def run(self) -> None:
        """Run forever."""
        told = ""
        while True:
            try:
                is_settled, told = await self.look(), ""
            except MemberAway:  # etcd adds a member only once all have been connected for a while
                is_settled = False
            except (StoreError, RepositoryError, SpecErrors, ValueError) as error:
                if str(error) != told:
                    log.warning("the spare member was not checked: %s", error)
                is_settled, told = True, str(error)
            await asyncio.sleep(SETTLED_S if is_settled else SETTING_UP_S)

    async def look(self) -> bool:
        """Take the next step. Return False if another one may soon be due."""
        record, revision = await read_spare(self._store, self._keys)
        if record is None:
            return True
        members, spare = await self._admin.members(), await self._admin.spare()
        names = tuple(sorted(each.name for each in members))
        is_two = len(names) == 2 and all(each.name and not each.learner for each in members)
        if spare is not None and not (is_two and record.wanted):
            await self._admin.remove(spare.member_id)
            log.info("the spare member was removed from the store")
            return False
        wanted = Spare(wanted=record.wanted)
        if spare is not None:
            identity = {"member": f"{spare.member_id:x}", "store_id": self._store.store_id}
            wanted = wanted.model_copy(update={**identity, "servers": names})
        if record.model_copy(update={"nonce": ""}) != wanted:
            await write_spare(self._store, self._keys, wanted, revision)
            return False
        if spare is not None or not record.wanted or len(names) > 2:
            return True
        if is_two and await self._may_add(names):
            _, port = ports_after(self._facts.peer_port)
            await self._admin.add_spare(f"https://{LOOPBACK}:{port}")
            log.info("the spare member was added to the store")
            return await self.look()
        return False

    async def _may_add(self, voters: tuple[str, ...]) -> bool:
        repository = SpecRepository(self._store, self._keys)
        if (head := await repository.head()) is None:
            return False
        if self._specs is None or self._specs[0] != head.revision:
            stored = await repository.read(head.revision)
            self._specs = head.revision, await asyncio.to_thread(load_stored, stored, installed())
        sessions = await self._store.list(self._keys.session(""))
        spare = await self._store.get(self._keys.spare)
        items = (*sessions.items, *([spare] if spare else []))
        records = read_records(self._keys, ((item.key, item.value) for item in items))
        return why_no_spare(self._specs[1], records, voters) is None
