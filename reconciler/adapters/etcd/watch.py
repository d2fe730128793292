"""Watches a prefix with one stream, which survives failures of members and compaction.

Used by `EtcdStore.watch`. It lists the prefix, then streams from the next revision. When the stream
ends, it resumes on the next member. After a compaction, and from time to time in any case, it lists
again and reports the difference.
"""

import asyncio
import random
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing
from dataclasses import dataclass

from reconciler.adapters.etcd.endpoints import Endpoint, Endpoints, Watermark
from reconciler.adapters.etcd.failure import AttemptFailed, Kind
from reconciler.adapters.etcd.wire import WatchAnswer, WatchStream
from reconciler.adapters.ticks import until_tick
from reconciler.ports.store import Denied, KeyValue, Listing, StoreError, WatchBatch

Change = tuple[str, KeyValue | None]
_FIRST_BACKOFF_S = 0.05
_LAST_BACKOFF_S = 1.0
_END_S = 1.0
_JITTER = random.SystemRandom()


@dataclass(frozen=True, slots=True)
class WatchTiming:
    """The timing of a watch, in seconds.

    After `progress_s` of silence the etcd member is asked for a progress notification. After
    `stale_after_s` of silence the stream is abandoned. `relist_s` is the interval between full
    listings of the prefix. A stream that uses a remote member switches back to the local member
    after `return_s`.
    """

    progress_s: float = 0.5
    stale_after_s: float = 2.0
    relist_s: float = 600.0
    return_s: float = 2.0


class _ListAgain(Exception):
    """The prefix must be listed again, because the stream cannot or should not continue."""


class _OwnMemberIsBack(Exception):
    """Raised to move the watch stream from a remote etcd member back to the local member.

    Otherwise a crash of the remote server would interrupt the watch just when this server must
    react to that crash.
    """


class _Unanswered(Exception):
    """Raised when a stream that starts after the current revision gets no progress notification.

    etcd 3.4.38, 3.5.22, 3.6.2 and newer behave like this until something is written. They do answer
    a stream that starts at the current revision. Such a stream is only the fallback, because its
    first changes may arrive 0.1 s late.
    """


class Watch:
    """Watches all keys with one prefix for changes.

    `read_prefix` is the function that lists these keys. Iterate over `batches` only once.
    """

    def __init__(
        self,
        prefix: str,
        endpoints: Endpoints,
        watermark: Watermark,
        read_prefix: Callable[[str], Awaitable[Listing]],
        timing: WatchTiming,
        *,
        start: str = "",
    ) -> None:
        self._prefix = prefix
        self._start = start
        self._endpoints = endpoints
        self._watermark = watermark
        self._read_prefix = read_prefix
        self._timing = timing
        self._known: dict[str, int] = {}
        self._revision = 0
        self._heard_at = 0.0
        self._answered_revision = (
            0  # of the whole store, at the stream's last progress notification
        )
        self._begin_at_known = False
        self._relist_at = 0.0
        self._backoff_s = _FIRST_BACKOFF_S

    async def batches(self) -> AsyncGenerator[WatchBatch, None]:
        """Yield each `WatchBatch` of changes. Raises `Denied` if the prefix may not be read."""
        listed = False
        while not self._endpoints.is_closed:
            try:
                if not listed:
                    yield await self._list()
                    listed = True
                async with aclosing(self._stream()) as stream:
                    async for batch in stream:
                        self._backoff_s = _FIRST_BACKOFF_S
                        yield batch
            except _ListAgain:
                listed = False
            except _Unanswered:
                self._begin_at_known = True
            except _OwnMemberIsBack:
                continue
            except Denied:
                raise
            except (AttemptFailed, StoreError) as failure:
                if self._endpoints.is_closed:
                    return
                yield WatchBatch(self._revision, stale_reason=str(failure))
                await asyncio.sleep(self._backoff_s * _JITTER.uniform(0.5, 1.5))
                self._backoff_s = min(self._backoff_s * 2, _LAST_BACKOFF_S)

    async def _list(self) -> WatchBatch:
        """List all keys with the prefix, and return how they differ from the known state.

        The first call returns all keys.
        """
        listing = await self._read_prefix(self._prefix)
        present = {item.key: item.mod_revision for item in listing.items}
        gone: list[Change] = [(key, None) for key in sorted(self._known) if key not in present]
        fresh: list[Change] = [
            (item.key, item)
            for item in listing.items
            if self._known.get(item.key) != item.mod_revision
        ]
        self._known = present
        self._revision = listing.revision
        pause = self._timing.relist_s * _JITTER.uniform(0.9, 1.1)
        self._relist_at = asyncio.get_running_loop().time() + pause
        return WatchBatch(listing.revision, tuple(gone + fresh), listed=True)

    async def _stream(self) -> AsyncGenerator[WatchBatch, None]:
        """Open one watch stream, and yield its batches of changes.

        This always ends with an exception: `AttemptFailed`, `Denied`, or one of this module's own.
        """
        endpoint, own = self._endpoints.in_order()[0], self._endpoints.configured()[0]
        loop = asyncio.get_running_loop()
        return_at = float("inf") if endpoint is own else loop.time() + self._timing.return_s
        begin = self._revision if self._begin_at_known else self._revision + 1
        self._begin_at_known = False
        try:
            stream = endpoint.wire().watch(self._prefix, begin, self._start)
            endpoint.watches.add(stream)
            reader: asyncio.Task[WatchAnswer] | None = None
            ahead = False  # only the confirmation has arrived, and the watch begins in the future
            try:
                await self._within(stream.open())
                self._heard_at, self._answered_revision = loop.time(), 0
                while True:
                    reader = reader or asyncio.ensure_future(stream.read())
                    await self._until_heard(stream, reader, endpoint, ahead=ahead)
                    if reader.done():
                        answer, reader = reader.result(), None
                        yield self._accept(answer)
                        self._heard_at = loop.time()
                        ahead = answer.created and begin > self._revision
                    else:
                        yield WatchBatch(self._revision)
                    if own.down_since is None and loop.time() >= return_at:
                        raise _OwnMemberIsBack
            finally:
                endpoint.watches.discard(stream)
                stream.cancel()
                if reader is not None:
                    await _end(reader)
        except AttemptFailed as failure:
            self._judge(failure, endpoint)
            raise

    async def _until_heard(
        self,
        stream: WatchStream,
        reader: "asyncio.Task[WatchAnswer]",
        endpoint: Endpoint,
        *,
        ahead: bool,
    ) -> None:
        """Wait for the stream's next response.

        A lease renewal can show in the meantime that the silent stream has missed no change.
        """
        loop = asyncio.get_running_loop()
        silent_since, is_asked = self._heard_at, False
        while True:
            if loop.time() >= self._relist_at:
                raise _ListAgain
            # All watches request progress at the same moment, without extending any deadline.
            every_s, now = self._timing.progress_s, loop.time()
            limit_s = 2 * every_s if ahead else self._patience_s(endpoint)
            pause_s = min(until_tick(now, every_s), silent_since + limit_s - now)
            await asyncio.wait({reader}, timeout=pause_s if is_asked else until_tick(now, every_s))
            if reader.done():
                return
            confirmed_at = self._confirmed_at(endpoint)
            if confirmed_at > silent_since:
                self._heard_at = confirmed_at
                return
            silent_s = loop.time() - silent_since
            if ahead and silent_s >= 2 * self._timing.progress_s:
                raise _Unanswered
            if is_asked and silent_s >= self._patience_s(endpoint):
                raise AttemptFailed(Kind.UNKNOWN, f"silent for {silent_s:.1f} s")
            if loop.time() - confirmed_at > 2.5 * every_s:  # else the next renewal is about to tell
                if not is_asked:  # the member gets time to answer, however late it is asked
                    earliest = loop.time() + every_s - self._patience_s(endpoint)
                    silent_since, is_asked = max(silent_since, earliest), True
                await self._within(stream.ask_progress())

    def _confirmed_at(self, endpoint: Endpoint) -> float:
        """Return when a lease renewal at this member last showed the stream to be up to date.

        Return minus infinity if something was written since the stream's last response, or if the
        endpoint is down.
        """
        at, revision = endpoint.wire().confirmed
        is_current = revision == self._answered_revision and endpoint.down_since is None
        return at if is_current else float("-inf")

    def _patience_s(self, endpoint: Endpoint) -> float:
        # Other calls have failed at this member already, so give up sooner.
        hurried = 2 * self._timing.progress_s
        return hurried if endpoint.down_since is not None else self._timing.stale_after_s

    async def _within(self, write: Awaitable[None]) -> None:
        try:
            async with asyncio.timeout(self._timing.stale_after_s):
                await write
        except TimeoutError:
            raise AttemptFailed(Kind.UNKNOWN, "the etcd member does not accept requests") from None

    def _accept(self, answer: WatchAnswer) -> WatchBatch:
        """Convert a watch response to a batch of changes. Raise if it terminates the stream."""
        self._watermark.same_cluster(answer.header)
        if answer.compact_revision:
            raise _ListAgain
        if answer.canceled:
            # A refused watch is created and cancelled in one answer. It would stay silent.
            if "permission denied" in answer.cancel_reason:
                raise AttemptFailed(Kind.DENIED, answer.cancel_reason)
            raise AttemptFailed(Kind.UNKNOWN, answer.cancel_reason or "etcd cancelled the watch")
        self._answered_revision = 0 if answer.created or answer.changes else answer.header.revision
        changes: list[Change] = []
        for revision, key, stored in answer.changes:
            if revision <= self._revision:
                continue  # already known
            changes.append((key, stored))
            if stored is None:
                self._known.pop(key, None)
            else:
                self._known[key] = stored.mod_revision
        # Only events move the resume point. etcd before 3.4.25 may answer a progress request with a
        # revision whose events it has not sent yet.
        if changes:
            self._revision = max(self._revision, answer.changes[-1][0])
        return WatchBatch(self._revision, tuple(changes))

    def _judge(self, failure: AttemptFailed, endpoint: Endpoint) -> None:
        if failure.kind is Kind.DENIED:
            raise Denied(f"watch {self._prefix}: {failure}") from None
        if failure.kind is Kind.COMPACTED:
            raise _ListAgain from None
        if failure.is_member_away:
            self._endpoints.put_last(endpoint)


async def _end(reader: "asyncio.Task[WatchAnswer]") -> None:
    """Wait for the reading task of a cancelled stream to finish, which is normally immediate."""
    reader.add_done_callback(_see)
    ended, _ = await asyncio.wait({reader}, timeout=_END_S)
    if not ended:
        reader.cancel()


def _see(reader: "asyncio.Task[WatchAnswer]") -> None:
    """Retrieve the exception of a finished stream's reading task, so that it is not logged."""
    if not reader.cancelled():
        reader.exception()
