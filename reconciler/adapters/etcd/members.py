"""Queries etcd for its voting members, their health, and the leader. Used by `EtcdStore`."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from urllib.parse import urlsplit

from reconciler.adapters.etcd.calls import Calls
from reconciler.adapters.etcd.endpoints import Endpoint, Endpoints, Watermark
from reconciler.adapters.etcd.failure import AttemptFailed, Kind, store_error
from reconciler.adapters.etcd.wire import Member, MemberStatus, Wire
from reconciler.ports.clock import Clock
from reconciler.ports.store import DAMAGED, NO_SPACE, MemberHealth, StoreError, Unavailable

_REFRESH_S = 10.0
_ALARMS = (
    ("alarm:NOSPACE", NO_SPACE),
    ("alarm:CORRUPT", DAMAGED),
)


class Members:
    """Queries the voting members of etcd.

    Their names come from etcd's member list. Each member is asked directly for its health.
    """

    def __init__(
        self, endpoints: Endpoints, calls: Calls, watermark: Watermark, clock: Clock
    ) -> None:
        self._endpoints = endpoints
        self._calls = calls
        self._watermark = watermark
        self._clock = clock
        self._known: tuple[Member, ...] = ()
        self._ids: dict[str, int] = {}  # by URL
        self._foreign: set[str] = set()  # URLs; silence does not remove one
        self._learn_at = 0.0

    async def health(self, timeout_s: float) -> tuple[MemberHealth, ...]:
        """Return the health of each voting member.

        A member is identified by its server's name, or by its host if the member list has not been
        read yet.
        """
        if not self._known:
            await self._learn(timeout_s / 2)
            return await self._ask_all(timeout_s / 2)
        if asyncio.get_running_loop().time() < self._learn_at:
            return await self._ask_all(timeout_s)
        found, _ = await asyncio.gather(self._ask_all(timeout_s), self._refresh(timeout_s))
        return found

    async def _refresh(self, timeout_s: float) -> None:
        # The client's minimum timeout must not delay the report of a lost quorum.
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                await self._learn(timeout_s)

    async def _learn(self, timeout_s: float) -> None:
        async def send(wire: Wire, budget_s: float) -> tuple[Member, ...]:
            # Without a leader the list may be old, which is better than counting endpoints.
            return await wire.voting_members(budget_s, needs_leader=bool(self._known))

        try:
            self._known = await self._calls.in_turn("list members", send, timeout_s)
        except StoreError:
            return  # ask the last known members for their health
        self._learn_at = asyncio.get_running_loop().time() + _REFRESH_S

    def _addresses(self) -> Sequence[tuple[str, Sequence[str]]]:
        """Return the server and the URLs of each voting member."""
        if self._known:
            by_name = sorted(self._known, key=lambda member: member.name)
            return [
                (member.name, self._urls_of(member)) for member in by_name if member.client_urls
            ]
        members: dict[int | str, list[str]] = {}
        for endpoint in self._endpoints.configured():
            members.setdefault(self._ids.get(endpoint.url, endpoint.url), []).append(endpoint.url)
        return [(urlsplit(urls[0]).hostname or urls[0], urls) for urls in members.values()]

    def _urls_of(self, member: Member) -> list[str]:
        """Return the URLs of a member, one for each of its networks. Prefer configured URLs."""
        known = [e.url for e in self._endpoints.configured() if e.url in member.client_urls]
        return known or list(member.client_urls)

    async def following(self, timeout_s: float) -> dict[str, bool]:
        """Return for each voting etcd member whether it is in contact with a leader."""

        async def follows(url: str) -> bool:
            try:
                wire = self._endpoints.endpoint(url).wire()
                if header := await wire.follows(self._endpoints.known_key, timeout_s):
                    self._watermark.same_cluster(header)
            except AttemptFailed:
                return False
            return True

        voters = await self._calls.in_turn("list members", Wire.voting_members, timeout_s)
        found = await asyncio.gather(*(_first(follows, self._urls_of(each)) for each in voters))
        return {each.name: url is not None for each, url in zip(voters, found, strict=True)}

    async def _ask_all(self, timeout_s: float) -> tuple[MemberHealth, ...]:
        asked = [self._ask(server, urls, timeout_s) for server, urls in self._addresses()]
        found = await asyncio.gather(*asked)
        # Without the list of members, only answers show which URLs belong to the same one.
        members: dict[int | str, MemberHealth] = {}
        for health in found:
            members.setdefault(self._ids.get(health.endpoint, health.endpoint), health)
        return tuple(found if self._known else members.values())

    async def _ask(self, server: str, urls: Sequence[str], timeout_s: float) -> MemberHealth:
        """Return a member's health, querying all of its URLs at once.

        That way a failed network neither hides nor delays the answer.
        """
        said: dict[str, MemberStatus | None] = {}

        async def answers(url: str) -> bool:
            endpoint = self._endpoints.endpoint(url)
            is_there, said[url] = await asyncio.gather(
                self._answers(endpoint, timeout_s), self._status(endpoint, timeout_s)
            )
            return is_there

        url = await _first(answers, urls)
        health = MemberHealth(
            server, url or urls[0], url is not None, False, self._clock.now(), urls=tuple(urls)
        )
        if url is not None and url not in self._foreign:
            self._foreign.difference_update(urls)
        health = replace(health, is_foreign=not self._foreign.isdisjoint(urls))
        if url is None or (status := said[url]) is None:
            return health
        leads = status.leader_id != 0 and status.leader_id == status.header.member_id
        alarm = next((text for word, text in _ALARMS if any(word in e for e in status.errors)), "")
        return replace(
            health, is_leader=leads, alarm=alarm, size=status.size, used=status.size_in_use
        )

    async def _answers(self, endpoint: Endpoint, timeout_s: float) -> bool:
        key, is_readable = self._endpoints.known_key, self._endpoints.has_read
        try:
            header = await endpoint.wire().answers(key, timeout_s)
            if header is not None:
                self._watermark.same_cluster(header)
                self._ids[endpoint.url] = header.member_id
                self._foreign.discard(endpoint.url)
            elif is_readable:
                self._foreign.add(endpoint.url)  # all members of one store know the same users
        except AttemptFailed as failure:
            if failure.kind is Kind.BACKWARD or failure.is_of_another_ca:
                self._foreign.add(endpoint.url)
            # Members are queried whenever a server is suspected, so the calls of a failover avoid a
            # dead one.
            if failure.is_member_away and endpoint in self._endpoints.configured()[1:]:
                self._endpoints.put_last(endpoint)
            return False
        return True

    async def _status(self, endpoint: Endpoint, timeout_s: float) -> MemberStatus | None:
        """Return a member's status, with its leader and alarms, or None if it is not available.

        None does not mean that the member is unhealthy.
        """
        try:
            return await endpoint.wire().status(timeout_s)
        except AttemptFailed:
            return None

    async def move_leader(self, server: str, timeout_s: float) -> None:
        """Make this server's member the leader; see `EtcdStore.move_leader`."""
        for health in await self.health(timeout_s):
            if not health.is_leader:
                continue
            target = next((m.member_id for m in self._known if m.name == server), None)
            if health.server == server:
                return
            if target is not None:
                wire = self._endpoints.endpoint(health.endpoint).wire()
                try:
                    await wire.move_leader(target, timeout_s)
                except AttemptFailed as failure:
                    raise store_error([failure], f"make {server} the etcd leader") from None
                return
        raise Unavailable(f"etcd has no leader to replace, or no member named {server}")


async def _first(works: Callable[[str], Awaitable[bool]], urls: Sequence[str]) -> str | None:
    """Try all URLs of an etcd member at once, and return the first that answers."""

    async def tried(url: str) -> str | None:
        return url if await works(url) else None

    tasks = [asyncio.create_task(tried(url)) for url in urls]
    try:
        for done in asyncio.as_completed(tasks):
            if url := await done:
                return url
        return None
    finally:
        for task in tasks:
            task.cancel()
