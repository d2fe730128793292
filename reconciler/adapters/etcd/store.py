"""Implements the store interface with etcd, for the agent, `clusterctl` and the contract tests."""

import asyncio
import builtins
import math
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Self

from reconciler.adapters.etcd.calls import ATTEMPT_S, Calls
from reconciler.adapters.etcd.endpoints import Endpoints, TlsFiles, Watermark
from reconciler.adapters.etcd.failover import EtcdFailover
from reconciler.adapters.etcd.failure import AttemptFailed, Kind
from reconciler.adapters.etcd.members import Members
from reconciler.adapters.etcd.watch import Watch, WatchTiming
from reconciler.adapters.etcd.wire import LeaseAnswer, Page, Wire, prefix_end
from reconciler.adapters.transaction_rules import (
    applies_only_once,
    check_transaction,
    guard_value,
    may_still_hold,
)
from reconciler.ports.clock import Clock
from reconciler.ports.store import (
    PAGE_KEYS,
    CommitResult,
    Compacted,
    Indeterminate,
    KeyValue,
    LeaseLost,
    LeaseProof,
    Listing,
    MemberHealth,
    Transaction,
    Unavailable,
    WatchBatch,
)

_LISTING_TRIES = 3


@dataclass(frozen=True, slots=True)
class StoreTiming:
    """The timing of requests to etcd, in seconds.

    `hedge_s` is the delay before a request is also sent to the next member. `attempt_s` is the
    timeout of one attempt. `patience_s` is the minimum timeout of any call, for a client that does
    not retry failed calls.
    """

    hedge_s: float = 0.05
    attempt_s: float = ATTEMPT_S
    watch: WatchTiming = field(default_factory=WatchTiming)
    patience_s: float = 0.0


class EtcdStore:
    """Implements `reconciler.ports.store.Store`. Create it with `connect` inside a running loop."""

    def __init__(self, endpoints: Endpoints, clock: Clock, timing: StoreTiming) -> None:
        self._endpoints = endpoints
        self._clock = clock
        self._timing = timing
        self._calls = Calls(endpoints, timing.hedge_s, timing.attempt_s, timing.patience_s)
        self._watermark = Watermark()
        self._members = Members(endpoints, self._calls, self._watermark, clock)
        self.failover = EtcdFailover(endpoints)

    @classmethod
    def connect(
        cls,
        endpoints: Sequence[str],
        tls: TlsFiles | None,
        clock: Clock,
        timing: StoreTiming | None = None,
    ) -> Self:
        """Return a store that uses these etcd URLs, such as https://10.0.0.1:2379.

        List the local member first. No member is contacted yet. Raises `ValueError` for a malformed
        endpoint.
        """
        return cls(Endpoints(endpoints, tls), clock, timing or StoreTiming())

    async def get(self, key: str, *, timeout_s: float = 2.0) -> KeyValue | None:
        send = partial(self._page, start=key.encode(), end=None)
        page = await self._calls.in_turn(f"get {key}", send, timeout_s)
        return page.items[0] if page.items else None

    async def list(
        self, prefix: str, *, timeout_s: float = 5.0, page_keys: int = PAGE_KEYS
    ) -> Listing:
        return await self._list(prefix, "", timeout_s, page_keys)

    async def _list(
        self, prefix: str, start: str, timeout_s: float = 5.0, page_keys: int = PAGE_KEYS
    ) -> Listing:
        deadline = asyncio.get_running_loop().time() + timeout_s
        for _ in range(_LISTING_TRIES - 1):
            try:
                return await self._list_once(prefix, start, page_keys, deadline)
            except Compacted:
                continue  # a compaction removed the revision: start again at the present
        return await self._list_once(prefix, start, page_keys, deadline)

    async def _list_once(self, prefix: str, first: str, page_keys: int, deadline: float) -> Listing:
        loop = asyncio.get_running_loop()
        start, end, revision = (first or prefix).encode(), prefix_end(prefix), 0
        items: builtins.list[KeyValue] = []
        while True:
            send = partial(self._page, start=start, end=end, limit=page_keys, revision=revision)
            page = await self._calls.in_turn(f"list {prefix}", send, deadline - loop.time())
            revision = revision or page.header.revision
            items.extend(page.items)
            if not page.more or not page.items:
                return Listing(revision, tuple(items))
            start = page.items[-1].key.encode() + b"\0"

    async def _page(
        self,
        wire: Wire,
        budget_s: float,
        *,
        start: bytes,
        end: bytes | None,
        limit: int = 0,
        revision: int = 0,
    ) -> Page:
        known = self._watermark.revision
        page = await wire.page(start, end, budget_s, limit=limit, revision=revision)
        self._watermark.accept(page.header, known)
        self._endpoints.known_key = start
        return page

    async def list_unconfirmed(
        self, prefix: str, *, start: str = "", timeout_s: float = 5.0
    ) -> Listing:
        async def send(wire: Wire, budget_s: float) -> Page:
            return await wire.own_copy((start or prefix).encode(), prefix_end(prefix), budget_s)

        page = await self._calls.in_turn(f"list {prefix}", send, timeout_s)
        return Listing(page.header.revision, page.items)

    async def commit(self, transaction: Transaction, *, timeout_s: float = 2.0) -> CommitResult:
        check_transaction(transaction)
        own_value = guard_value(transaction)
        is_harmless = not transaction.operations

        async def send(wire: Wire, budget_s: float) -> CommitResult:
            nonlocal is_harmless
            known = self._watermark.revision
            answer = await wire.transact(transaction, budget_s, lambda: is_harmless)
            self._watermark.accept(answer.header, known)
            if answer.succeeded:
                is_harmless |= applies_only_once(transaction)
            else:
                is_harmless |= not may_still_hold(transaction, answer.found)
            held = answer.found.get(transaction.guard or "")
            if not answer.succeeded and held is not None and held.value == own_value:
                return CommitResult(True, held.mod_revision)
            compared = {
                compare.key: answer.found.get(compare.key) for compare in transaction.compares
            }
            found = {} if answer.succeeded else compared
            return CommitResult(answer.succeeded, answer.header.revision, found)

        if transaction.guard is None and transaction.operations:
            first = transaction.operations[0].key
            return await self._calls.in_turn(f"commit {first}", send, timeout_s, once=True)
        return await self._calls.hedged(
            f"commit {transaction.guard}" if transaction.guard else "compare",
            send,
            timeout_s,
            lambda result: result.succeeded or not may_still_hold(transaction, result.found),
        )

    async def grant(self, ttl_s: float, *, timeout_s: float = 2.0) -> LeaseProof:
        async def send(wire: Wire, budget_s: float) -> LeaseProof:
            sent_at = self._clock.now()
            answer = await wire.grant(max(1, math.ceil(ttl_s)), budget_s)
            self._watermark.same_cluster(answer.header)
            return LeaseProof(answer.lease, sent_at, answer.ttl_s)

        # If a lease was granted but the answer was lost, the lease expires.
        return await self._calls.in_turn("grant a lease", send, timeout_s)

    async def keep_alive(
        self, lease: int, *, key: str | None = None, timeout_s: float = 1.0
    ) -> LeaseProof:
        async def send(wire: Wire, budget_s: float) -> LeaseProof:
            sent_at = self._clock.now()
            deadline = asyncio.get_running_loop().time() + budget_s
            answer = await wire.keep_alive(lease, budget_s)
            self._watermark.same_cluster(answer.header)
            if key is not None:
                left = deadline - asyncio.get_running_loop().time()
                await self._find_held(wire, max(left, 0.0), key, answer)
            return LeaseProof(lease, sent_at, answer.ttl_s)

        try:
            return await self._calls.hedged(f"renew lease {lease:x}", send, timeout_s)
        except Indeterminate as error:
            raise Unavailable(str(error)) from None

    async def _find_held(self, wire: Wire, budget_s: float, key: str, renewal: LeaseAnswer) -> None:
        """Raise unless a read through this member shows the key attached to the lease.

        In etcd before 3.4.31 and in 3.5.0 to 3.5.12, a leader that was replaced while its disk hung
        still renews leases that have expired in the cluster. Such a member cannot answer this read.
        Once it follows the new leader it can answer, but its answer then has another Raft term.
        """
        lease = renewal.lease
        page = await self._page(wire, budget_s, start=key.encode(), end=None)
        if not page.items or page.items[0].lease != lease:
            raise AttemptFailed(Kind.LEASE_LOST, f"{key} is no longer attached to lease {lease:x}")
        if page.header.term != renewal.header.term:
            raise AttemptFailed(Kind.BUSY, "the etcd leader changed during the lease renewal")
        wire.confirmed = asyncio.get_running_loop().time(), page.header.revision

    async def revoke(self, lease: int, *, timeout_s: float = 2.0) -> None:
        async def send(wire: Wire, budget_s: float) -> None:
            await wire.revoke(lease, budget_s)

        try:
            await self._calls.hedged(f"revoke lease {lease:x}", send, timeout_s)
        except LeaseLost:
            return  # the lease is gone, as wanted

    def watch(self, prefix: str, *, start: str = "") -> AsyncIterator[WatchBatch]:
        read = partial(self._list, start=start)
        return Watch(
            prefix, self._endpoints, self._watermark, read, self._timing.watch, start=start
        ).batches()

    async def members(self, *, timeout_s: float = 1.0) -> tuple[MemberHealth, ...]:
        return await self._members.health(timeout_s)

    async def voters_following(self, *, timeout_s: float = 2.0) -> dict[str, bool]:
        """Return for each voting member whether it follows a leader with a majority now."""
        return await self._members.following(timeout_s)

    async def move_leader(self, server: str, *, timeout_s: float = 2.0) -> None:
        """Make this server's member the leader, if it is not.

        Raises `Unavailable` if there is no leader to ask, or no such member.
        """
        await self._members.move_leader(server, timeout_s)

    @property
    def store_id(self) -> str:
        """The id of the etcd cluster that answered first; empty before that.

        A restored cluster has a new id.
        """
        return self._watermark.store_id

    @property
    def is_replaced(self) -> bool:
        """Whether the latest response came from a different etcd cluster than earlier responses.

        This store refuses all answers of the new cluster. Connect again to use it.
        """
        return self._watermark.is_foreign

    def use_endpoints(self, endpoints: Sequence[str]) -> None:
        """Use these members from now on. Raises `ValueError` for a malformed endpoint."""
        self._endpoints.use(endpoints)

    async def close(self) -> None:
        await self._endpoints.close()
