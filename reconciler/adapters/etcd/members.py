"""Finds out which members vote, which of them answer, and which one leads. Used by `EtcdStore`."""

import asyncio
from collections.abc import Sequence
from itertools import chain
from urllib.parse import urlsplit

from reconciler.adapters.etcd.calls import Calls
from reconciler.adapters.etcd.endpoints import Endpoint, Endpoints, Watermark
from reconciler.adapters.etcd.failure import AttemptFailed, store_error
from reconciler.adapters.etcd.wire import Member, MemberStatus, Wire
from reconciler.ports.clock import Clock
from reconciler.ports.store import DAMAGED, NO_SPACE, MemberHealth, StoreError, Unavailable

_LEARN_AGAIN_S = 10.0
_ALARMS = (
    ("alarm:NOSPACE", NO_SPACE),
    ("alarm:CORRUPT", DAMAGED),
)


class Members:
    """The voting members. The member list has their names, each member reports its own health."""

    def __init__(
        self, endpoints: Endpoints, calls: Calls, watermark: Watermark, clock: Clock
    ) -> None:
        self._endpoints = endpoints
        self._calls = calls
        self._watermark = watermark
        self._clock = clock
        self._known: tuple[Member, ...] = ()
        self._learn_at = 0.0

    async def health(self, timeout_s: float) -> tuple[MemberHealth, ...]:
        """Return the health by server name, or by host until the member list was first read."""
        if not self._known:
            await self._learn(timeout_s / 2)
            return await self._ask_all(timeout_s / 2)
        if asyncio.get_running_loop().time() < self._learn_at:
            return await self._ask_all(timeout_s)
        found, _ = await asyncio.gather(self._ask_all(timeout_s), self._learn(timeout_s))
        return found

    async def _learn(self, timeout_s: float) -> None:
        async def send(wire: Wire, budget_s: float) -> tuple[Member, ...]:
            return await wire.voting_members(budget_s)

        try:
            self._known = await self._calls.in_turn("list members", send, timeout_s)
        except StoreError:
            return  # ask the last known members for their health
        self._learn_at = asyncio.get_running_loop().time() + _LEARN_AGAIN_S

    def _addresses(self) -> Sequence[tuple[str, str]]:
        """Return (server, URL) of each voting member, with the configured URL if there is one."""
        configured = [endpoint.url for endpoint in self._endpoints.configured()]
        if not self._known:
            return [(urlsplit(url).hostname or url, url) for url in configured]
        by_name = sorted(self._known, key=lambda member: member.name)
        return [(member.name, url) for member in by_name if (url := self.url_of(member))]

    def url_of(self, member: Member) -> str | None:
        """Return where to ask a member: a configured URL if possible. None before it first ran."""
        known = (e.url for e in self._endpoints.configured() if e.url in member.client_urls)
        return next(chain(known, member.client_urls), None)

    async def _ask_all(self, timeout_s: float) -> tuple[MemberHealth, ...]:
        asked = [
            self._ask(server, self._endpoints.endpoint(url), timeout_s)
            for server, url in self._addresses()
        ]
        return tuple(await asyncio.gather(*asked))

    async def _ask(self, server: str, endpoint: Endpoint, timeout_s: float) -> MemberHealth:
        answers, status = await asyncio.gather(
            self._answers(endpoint, timeout_s), self._status(endpoint, timeout_s)
        )
        if not answers or status is None:
            return MemberHealth(server, endpoint.url, answers, False, self._clock.now())
        leads = status.leader_id != 0 and status.leader_id == status.header.member_id
        alarm = next((text for word, text in _ALARMS if any(word in e for e in status.errors)), "")
        return MemberHealth(server, endpoint.url, True, leads, self._clock.now(), alarm)

    async def _answers(self, endpoint: Endpoint, timeout_s: float) -> bool:
        try:
            header = await endpoint.wire().answers(self._endpoints.known_key, timeout_s)
            if header is not None:
                self._watermark.same_cluster(header)
        except AttemptFailed as failure:
            # Members are asked at each suspicion: the calls of the failover then avoid a dead one.
            if failure.is_member_away and endpoint in self._endpoints.configured()[1:]:
                self._endpoints.put_last(endpoint)
            return False
        return True

    async def _status(self, endpoint: Endpoint, timeout_s: float) -> MemberStatus | None:
        """Return leader and alarms, or None if this is not available.

        None says nothing about the member.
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
                    raise store_error([failure], f"move the lead to {server}") from None
                return
        raise Unavailable(f"move the lead to {server}: no leader or no such member")
