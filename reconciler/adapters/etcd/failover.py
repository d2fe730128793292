"""Goes on without a member whose server is gone (`ports.store_failover.StoreFailover`)."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import suppress
from urllib.parse import urlsplit

from reconciler.adapters.etcd.calls import Calls
from reconciler.adapters.etcd.campaign import campaign
from reconciler.adapters.etcd.endpoints import Endpoint, Endpoints, Watermark
from reconciler.adapters.etcd.failure import AttemptFailed, store_error
from reconciler.adapters.etcd.members import Members
from reconciler.adapters.etcd.wire import Member, MemberStatus
from reconciler.ports.store import Unavailable

_ASK_EVERY_S = 0.005


class EtcdFailover:
    """The part of one client that hears of lost servers."""

    def __init__(
        self, endpoints: Endpoints, calls: Calls, members: Members, watermark: Watermark
    ) -> None:
        self._endpoints, self._calls = endpoints, calls
        self._members, self._watermark = members, watermark

    def avoid(self, addresses: Collection[str]) -> None:
        for endpoint in self._at(addresses):
            self._endpoints.put_last(endpoint)

    def leave(self, addresses: Collection[str]) -> None:
        self.avoid(addresses)
        for endpoint in self._at(addresses):
            for stream in tuple(endpoint.watches):
                stream.cancel()

    def _at(self, addresses: Collection[str]) -> list[Endpoint]:
        return [e for e in self._endpoints.configured() if urlsplit(e.url).hostname in addresses]

    async def is_lost_leader(self, server: str, timeout_s: float) -> bool:
        # Not through `Calls`, which would blame the nearest member for the silence of its leader.
        try:
            wire = self._endpoints.in_order()[0].wire()
            near = await wire.status(timeout_s)
        except AttemptFailed as failure:
            raise store_error([failure], "ask who leads") from None
        if near.leader_id == near.header.member_id:
            return False
        voters = await self._members.voters(timeout_s)
        leader = next((each for each in voters if each.member_id == near.leader_id), None)
        if leader is None or leader.name != server:
            return False
        # The leader may be out of this client's reach only, or alive and waiting for its disk.
        signs = await asyncio.gather(
            _works(wire.follows(self._endpoints.known_key, timeout_s)),
            self._status(leader, timeout_s),
        )
        return not any(signs)

    async def replace_leader(
        self, server: str, timeout_s: float, is_wanted: Callable[[], bool]
    ) -> str | None:
        voters = await self._members.voters(timeout_s)
        lost = next((each.member_id for each in voters if each.name == server), 0)
        majority = len(voters) // 2 + 1
        said = await self._first_answers(
            [m for m in voters if m.name != server], majority, timeout_s
        )
        # A candidate without a majority would only raise its term, and upset the others later.
        if not lost or len(said) < majority:
            return None
        if any(status.leader_id != lost for status in said.values()) or not is_wanted():
            return None
        # One candidate, once: a second one could unseat a first whose votes are merely slow.
        member = min(said, key=lambda each: (-said[each].index, each.name))
        await campaign(member.peer_urls[0], said[member], self._endpoints.tls, timeout_s)
        elected = await self._next_leader(member, lost, timeout_s)
        self._calls.try_again()
        return _name(voters, elected)

    async def _first_answers(
        self, members: Sequence[Member], enough: int, timeout_s: float
    ) -> dict[Member, MemberStatus]:
        """Ask all at once, and wait for no more than `enough`: another one may be dead, too."""
        asked = {asyncio.create_task(self._status(each, timeout_s)): each for each in members}
        said: dict[Member, MemberStatus] = {}
        waiting = set(asked)
        try:
            while waiting and len(said) < enough:
                done, waiting = await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
                said |= {asked[task]: status for task in done if (status := task.result())}
        finally:
            for task in waiting:
                task.cancel()
        return said

    async def _next_leader(self, member: Member, lost: int, timeout_s: float) -> int:
        """Return the id of the new leader as soon as this member knows one."""
        loop = asyncio.get_running_loop()
        end = loop.time() + timeout_s
        while loop.time() < end:
            await asyncio.sleep(_ASK_EVERY_S)
            status = await self._status(member, timeout_s)
            if status is not None and status.leader_id not in (0, lost):
                return status.leader_id
        raise Unavailable(f"{member.name} stands for election, but has not won yet")

    async def _status(self, member: Member, timeout_s: float) -> MemberStatus | None:
        if url := self._members.url_of(member):
            with suppress(AttemptFailed):
                status = await self._endpoints.endpoint(url).wire().status(timeout_s)
                self._watermark.same_cluster(status.header)
                return status
        return None


async def _works(call: Awaitable[object]) -> bool:
    try:
        await call
    except AttemptFailed:
        return False
    return True


def _name(voters: Sequence[Member], member_id: int) -> str:
    return next((each.name for each in voters if each.member_id == member_id), f"{member_id:x}")
