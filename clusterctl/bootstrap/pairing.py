"""Adds the spare member to a store of two servers, and removes it again.

The enrolment service of each server runs `PairSetup`; joins and commands use it too. Every step
checks the member list and the records first, so it can be interrupted, and several processes can
run it at once. `pair_members` has the rules. The agents do the rest: see `reconciler.decide.pair`.
"""

import asyncio
import logging
import secrets
import time
from collections.abc import Callable
from typing import Protocol

from clusterctl.bootstrap.etcd_member import LOOPBACK
from clusterctl.bootstrap.pair_members import Situation, ended, fork_of, why_ending, why_needed
from clusterctl.views.pair import why_no_spare
from clusterctl.views.stored import read_records
from reconciler.adapters.etcd.admin import EtcdMember, MemberAway
from reconciler.decide.actions import Advice
from reconciler.decide.keys import Keys
from reconciler.decide.records.pair import Spare
from reconciler.plugin import installed
from reconciler.ports.store import Delete, Put, Store, StoreError, Transaction, Unchanged
from reconciler.repository import RepositoryError, SpecRepository
from reconciler.spare import ports_after
from reconciler.spec_revisions import load_stored
from specs.errors import SpecErrors
from specs.spec_set import SpecSet

SETTING_UP_S = 1.0
SETTLED_S = 10.0
ABANDONED_S = 180.0
"""A join whose store member has not started for this long is undone, to protect the pair again."""
CHANGED = Advice("the state of the pair has just changed", "clusterctl status")

log = logging.getLogger("enrolment")


class Members(Protocol):
    """The methods of `EtcdAdmin` that a pair needs."""

    async def members(self) -> tuple[EtcdMember, ...]: ...
    async def spare(self) -> EtcdMember | None: ...
    async def add_spare(self, peer_url: str) -> None: ...
    async def remove(self, member_id: int) -> None: ...


def _put(keys: Keys, record: Spare) -> Put:
    return Put(keys.spare, record.model_copy(update={"nonce": secrets.token_hex(8)}).to_bytes())


async def want(store: Store, keys: Keys) -> None:
    """Record that the cluster is to be a pair, unless there is a record already."""
    change = Transaction((Unchanged(keys.spare, 0),), (_put(keys, Spare()),), keys.spare)
    await store.commit(change)


async def want_for_new_cluster(store: Store, keys: Keys) -> None:
    """Let a cluster without specs become a pair once it has two servers with fence devices."""
    if await store.get(keys.head) is None:
        await want(store, keys)


class PairChange:
    """Ends a pair for a change of membership, or on request.

    Methods that return an `Advice` have not finished, and are to be called again.
    """

    def __init__(self, store: Store, admin: Members, keys: Keys) -> None:
        self._store, self._admin, self._keys = store, admin, keys

    async def read(self) -> Situation | None:
        """Return the situation; None if this cluster was never to be a pair."""
        store, keys = self._store, self._keys
        if (stored := await store.get(keys.spare)) is None:
            return None
        items = [stored, *(await store.list(keys.vote(""))).items]
        revisions = {item.key: item.mod_revision for item in items}
        items += (await store.list(keys.session(""))).items
        items += filter(None, [await store.get(keys.store_life)])
        records = read_records(keys, ((item.key, item.value) for item in items))
        # Last, so that the members are at least as recent as the record that describes them.
        members, spare = await self._admin.members(), await self._admin.spare()
        if records.spare is None:
            raise StoreError(f"this version cannot read the record {keys.spare}")
        return Situation(records.spare, records, revisions, store.store_id, members, spare)

    async def write(self, found: Situation, record: Spare, forget: str = "") -> bool:
        """Store the record, unless it or a server's vote has changed. Return whether it was stored.

        The votes of the server `forget`, and of servers that are no members, are deleted.
        """
        keys = self._keys
        watched = dict.fromkeys(map(keys.vote, filter(None, found.voters)), 0) | {**found.revisions}
        kept = {keys.spare, *(keys.vote(name) for name in found.voters if name != forget)}
        change = Transaction(
            tuple(Unchanged(*each) for each in watched.items()),
            (_put(keys, record), *(Delete(key) for key in found.revisions if key not in kept)),
            keys.spare,
        )
        return (await self._store.commit(change)).succeeded

    async def end(self, found: Situation, leaver: str = "") -> Advice | None:
        """Take the next step in removing the spare. Return an `Advice` only if none is possible."""
        record = found.record
        if found.spare is not None and len(found.members) == 1:
            # Only the holder and its spare are left, so the spare must vote for its own removal.
            if (fork := fork_of(found)) is not None:
                return fork
            await self._admin.remove(found.spare.member_id)
        elif record.member or not record.ending or leaver in found.votes(record.ending):
            if (needed := why_needed(found, leaver)) is not None:
                return needed
            await self.write(found, ended(found), leaver)
        elif found.votes(record.ending):
            return why_ending(found)
        elif found.spare is not None and found.spare_id == record.ending:
            await self._admin.remove(found.spare.member_id)
            log.info("the spare member was removed from the store")
        else:
            await self.write(found, record.model_copy(update={"ending": ""}))
        return None

    async def _finish(self, leaver: str = "") -> Advice | None:
        """Take all steps that are possible now. Return None once the spare is gone."""
        for _ in range(6):  # more than an undisturbed ending needs
            if (found := await self.read()) is None or not found.has_spare:
                return None
            try:
                if (waiting := await self.end(found, leaver)) is not None:
                    return waiting
            except MemberAway:  # etcd counts only members that have been connected for a while
                return why_ending(found)
        return CHANGED

    async def make_room(self, joiner: str) -> Advice | None:
        """End the pair, and keep it from being set up again while this server joins."""
        if (found := await self.read()) is None:
            return None
        if len(found.voters) == 2:
            if (needed := why_needed(found)) is not None:
                return needed
            if not await self.write(found, ended(found).model_copy(update={"joining": joiner})):
                return CHANGED
        return await self._finish()

    async def forget_join(self, joiner: str) -> None:
        """Let the pair be set up again at once, because this server has left."""
        if (found := await self.read()) is not None and found.record.joining == joiner:
            await self.write(found, found.record.model_copy(update={"joining": ""}))

    async def may_promote(self) -> bool:
        """Return False while there is a spare: a third voter would let writes bypass a server."""
        found = await self.read()
        return found is None or not found.has_spare

    async def request(self, *, wanted: bool) -> Advice | None:
        """Record whether the cluster is to be a pair. Nothing is changed if that is refused."""
        if wanted:
            await want(self._store, self._keys)
        if (found := await self.read()) is None or found.record.wanted == wanted:
            return None
        if not wanted and (needed := why_needed(found)) is not None:
            return needed
        record = (found.record if wanted else ended(found)).model_copy(update={"wanted": wanted})
        return None if await self.write(found, record) else CHANGED

    async def turn_off(self) -> Advice | None:
        """Remove the spare for good."""
        return await self.request(wanted=False) or await self._finish()

    async def renew(self) -> Advice | None:
        """Have the spare replaced by a new member, which both servers fill from scratch."""
        if (found := await self.read()) is None or not found.record.member:
            return None
        if (needed := why_needed(found)) is not None:
            return needed
        return None if await self.write(found, ended(found)) else CHANGED

    async def release(self, server: str) -> Advice | None:
        """Remove the spare, and the member of a server that leaves or is replaced.

        A member that answers is left for the caller to remove. Without a spare, nothing is done.
        """
        if (found := await self.read()) is None or not found.has_spare:
            return None
        member = next((each for each in found.members if each.name == server), None)
        if member is None:
            return await self._finish() if len(found.members) == 1 else None
        if member.learner:
            return None
        if await self._answers(server):
            return await self._finish(server)
        if (fork := fork_of(found)) is not None:
            return fork
        # The store works without this member, so the spare votes. It must go last.
        votes = found.votes(found.record.member)
        if not any(vote.holds and vote.awake for name, vote in votes.items() if name != server):
            text = f"the store member of {server} does not answer, and no spare vote replaces it"
            return Advice(text, "clusterctl status")
        # Without the server's vote record, the holder cannot retire while the member is removed.
        if not await self.write(found, found.record, server) or await self._answers(server):
            return CHANGED
        await self._admin.remove(member.member_id)
        return await self._finish()

    async def _answers(self, server: str) -> bool:
        return any(one.reachable for one in await self._store.members() if one.server == server)


class PairSetup:
    """Keeps the store's members and the record of the spare in line with the specs."""

    def __init__(
        self,
        store: Store,
        admin: Members,
        keys: Keys,
        peer_port: int,
        now: Callable[[], float] = time.monotonic,
    ) -> None:
        self._store, self._admin, self._keys, self._now = store, admin, keys, now
        self._url = f"https://{LOOPBACK}:{ports_after(peer_port)[1]}"
        self._change = PairChange(store, admin, keys)
        self._specs: tuple[int, SpecSet] | None = None
        self._join: tuple[object, float] = None, 0.0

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
        if (found := await self._change.read()) is None:
            return True
        record = found.record
        is_due = record.wanted and found.is_two and not record.joining and not record.ending
        if is_due and found.spare is not None and not record.member:
            identity = {"member": found.spare_id, "store_id": found.store_id}
            new = record.model_copy(update={**identity, "servers": found.voters})
            await self._change.write(found, new)
        elif is_due and record.member and found.is_intact:
            return True
        elif found.has_spare:
            await self._change.end(found)
        elif record.joining or len(found.members) > len(found.voters):
            await self._follow_join(found)
        elif not record.wanted or len(found.voters) > 2:
            return True
        elif is_due and await self._may_add(found):
            await self._admin.add_spare(self._url)
            log.info("the spare member was added to the store")
        return False

    async def _follow_join(self, found: Situation) -> None:
        """Note that a join has ended, and undo one that keeps a pair unprotected."""
        learners = [each for each in found.members if each.learner]
        state = found.revisions[self._keys.spare], [each.member_id for each in learners]
        if state != self._join[0]:
            self._join = state, self._now()
        is_abandoned = self._now() - self._join[1] >= ABANDONED_S
        if not learners:
            if is_abandoned or len(found.voters) != 2:
                await self._change.write(found, found.record.model_copy(update={"joining": ""}))
        elif is_abandoned and not learners[0].name and await self._may_add(found):
            # A member that has started has data, and may only be slow to catch up.
            await self._admin.remove(learners[0].member_id)
            log.warning("a join was abandoned, so its store member was removed")
            self._join = (state[0], []), self._join[1]

    async def _may_add(self, found: Situation) -> bool:
        life = found.records.store_life
        if len(found.voters) != 2 or (life is not None and life.store_id != found.store_id):
            return False  # the latter until `store restored`
        repository = SpecRepository(self._store, self._keys)
        if (head := await repository.head()) is None:
            return False
        if self._specs is None or self._specs[0] != head.revision:
            stored = await repository.read(head.revision)
            self._specs = head.revision, await asyncio.to_thread(load_stored, stored, installed())
        if why_no_spare(self._specs[1], found.records, found.voters) is not None:
            return False
        # A join or a leave may have begun meanwhile, and a single member has no quorum beside a
        # spare that never starts. A leave removes the member only after the server's session has
        # ended and its spec is deleted, so both are checked last.
        latest, key = await self._change.read(), self._keys.spare
        return (
            latest is not None
            and (latest.revisions[key], latest.members) == (found.revisions[key], found.members)
            and why_no_spare(self._specs[1], latest.records, latest.voters) is None
            and await repository.head() == head
        )
