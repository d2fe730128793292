"""The primary role: decides when a request may be acknowledged, and what the secondary lacks.

The engine calls it with one event at a time. It blocks only on its own files.

    ALONE      The record says that only this side is current. Requests are answered after the local
               write. If the peer is connected, it gets a copy.
    JOINING    The peer was sent everything. Answers wait for it, and the record is asked to name
               both sides.
    BOTH       The record names both sides.

If the peer is lost while JOINING or BOTH, no request is answered (`suspended`) until the record
says again that only this side is current, with a new generation. If the record keeper refuses that,
or if the peer has seen a newer epoch, this primary ends permanently (`over`): every request gets
EIO.
"""

import errno
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace

from reconciler.mirror.copying import Copying
from reconciler.mirror.decide.lineage import Meeting, Verdict, compare
from reconciler.mirror.header import Header
from reconciler.mirror.side import Disk, Front, RecordKeeper, Stage, World
from reconciler.mirror.wire import Link, Op, to_json

UNFLUSHED_LIMIT = 1 << 14
"""Number of blocks (1 GiB) after which both sides are flushed even if no program asks for it."""


class PendingRequests:
    """I/O requests from the kernel that the primary has not answered yet.

    A *waiting* request is complete on this side and needs the peer's acknowledgement. A *held*
    request arrived while this side was suspended and has not been started. A held request whose
    data is None is a flush.
    """

    def __init__(self, reply: Callable[[int, int], None]) -> None:
        self._reply = reply
        self._waiting: deque[tuple[int, int]] = deque()
        self._held: deque[tuple[int, int, bytes | None]] = deque()

    def __len__(self) -> int:
        """Return the number of I/O requests that are waiting for the peer's acknowledgement."""
        return len(self._waiting)

    def wait(self, seq: int, token: int) -> None:
        """Answer this request once the peer has acknowledged message `seq`."""
        self._waiting.append((seq, token))

    def hold(self, token: int, offset: int, data: bytes | None) -> None:
        self._held.append((token, offset, data))

    def acked(self, seq: int) -> None:
        waiting = self._waiting
        while waiting and waiting[0][0] <= seq:
            self._reply(waiting.popleft()[1], 0)

    def take_held(self) -> list[tuple[int, int, bytes | None]]:
        held, self._held = list(self._held), deque()
        return held

    def answer_waiting(self, error: int) -> None:
        waiting, self._waiting = self._waiting, deque()
        for _, token in waiting:
            self._reply(token, error)

    def answer_all(self, error: int) -> None:
        self.answer_waiting(error)
        for token, _, _ in self.take_held():
            self._reply(token, error)


class UnflushedBlocks:
    """The blocks written since both sides were last known to be flushed.

    A block is included from the moment it is sent, because the peer may acknowledge it from a
    volatile cache. Each flush request covers all blocks sent before it. Those blocks are removed
    when the peer acknowledges that flush.
    """

    def __init__(self) -> None:
        self._open: set[int] = set()
        self._sealed: deque[tuple[int, set[int]]] = deque()

    def add(self, blocks: Iterable[int]) -> None:
        self._open.update(blocks)

    def seal(self, seq: int) -> None:
        """Record that the flush with message number `seq` covers all blocks written so far."""
        if self._open:
            self._sealed.append((seq, self._open))
            self._open = set()

    def flushed(self, seq: int) -> None:
        """Forget the blocks covered by flushes up to `seq`, which are durable on both sides."""
        while self._sealed and self._sealed[0][0] <= seq:
            self._sealed.popleft()

    def clear(self) -> None:
        self._open = set()
        self._sealed.clear()

    @property
    def open_count(self) -> int:
        return len(self._open)

    def __iter__(self) -> Iterator[int]:
        for _, blocks in self._sealed:
            yield from blocks
        yield from self._open


class Primary:
    """The primary role at `epoch`, created at promotion. It accepts requests after `start`."""

    def __init__(
        self,
        disk: Disk,
        epoch: int,
        front: Front,
        record_keeper: RecordKeeper,
        world: World,
        *,
        asynchronous: bool = False,
        queue_limit: int = 64 << 20,
    ) -> None:
        self.disk, self.epoch = disk, epoch
        self._data, self._metadata = disk.data, disk.metadata
        self._front, self._record_keeper, self._world = front, record_keeper, world
        self.asynchronous, self.queue_limit = asynchronous, queue_limit
        self.stage = Stage.ALONE
        self.suspended = False
        self.over = ""
        self.link: Link | None = None
        self.copying = Copying(disk)
        self.verdict: Verdict | None = None
        self._unflushed = UnflushedBlocks()
        self._metadata.unflushed = lambda: self._unflushed
        self._seq = self._end_seq = self._last_flush = self.acked_seq = 0
        self.requests = PendingRequests(front.reply)
        self._stopping, self._question = 0, epoch << 16  # answers to an earlier service never match
        self.handed_over = False

    def start(self, generation: str) -> None:
        """Start accepting requests for `generation`, which the mirror's record already names.

        The header and all data are durable when this method returns, because readers rely on them
        from then on.
        """
        self._data.flush()
        header = self._metadata.header
        self._metadata.save_bitmap()
        if header.current != generation:
            header = header.with_generation(generation)
        self._metadata.replace(
            replace(
                header,
                floor=self.epoch,
                primary=True,
                clean=False,
                boot=self.disk.boot,
                discard=False,
                seal="",
            )
        )

    # -- requests of the front -----------------------------------------------------------------

    def write(self, token: int, offset: int, data: "bytes | memoryview") -> None:
        if self.over:
            self._front.reply(token, errno.EIO)
        elif self.suspended:
            self.requests.hold(token, offset, bytes(data))
        else:
            self._write(token, offset, data)

    def _write(self, token: int, offset: int, data: "bytes | memoryview") -> None:
        blocks = self._metadata.geometry.span(offset, len(data))
        link = None if self._only_marks() else self.link
        self.disk.last_writes.append(offset)
        try:
            self._metadata.touch(offset, len(data))
            if link is not None:
                self._send(link, offset, data, blocks)
            self._data.write(offset, data)
        except OSError as error:
            self._metadata.dirty.add(blocks)
            self._front.reply(token, errno.EIO)
            self.fail(f"the disk cannot be written: {error}")
            return
        if link is None:
            self._metadata.dirty.add(blocks)
            self._front.reply(token)
            return
        if self._waits():
            self.requests.wait(self._seq, token)
        else:
            self._front.reply(token)
        if self.asynchronous and link.backlog > self.queue_limit:
            self.cut("the replication queue is full")
        elif self._unflushed.open_count > UNFLUSHED_LIMIT:
            self._flush_both()

    def _send(self, link: Link, offset: int, data: "bytes | memoryview", blocks: range) -> None:
        """Send a write to the peer.

        This comes before the local write, so that both disks work in parallel.
        """
        if self.stage is Stage.ALONE:
            self.copying.last_write = self._world.now()
        self._unflushed.add(blocks)
        peer_is_idle = self.acked_seq == self._seq
        self._seq += 1
        link.send(Op.WRITE, data, offset, self._seq)
        if peer_is_idle:
            link.push()

    def flush(self, token: int) -> None:
        if self.over:
            self._front.reply(token, errno.EIO)
            return
        if self.suspended:
            self.requests.hold(token, 0, None)
            return
        waits = self._waits() and self.link is not None
        if self._flush_both() and waits:
            self.requests.wait(self._seq, token)
        else:
            self._front.reply(token, errno.EIO if self.over else 0)

    def _waits(self) -> bool:
        return self.stage is not Stage.ALONE and not self.asynchronous

    def _only_marks(self) -> bool:
        """Return whether an asynchronous mirror is still catching up.

        During that time, written blocks are only marked as dirty and are copied later. The peer
        must receive writes in order, which is possible only once it has caught up.
        """
        return self.asynchronous and self.stage is Stage.ALONE and not self.copying.in_order

    def _flush_both(self) -> bool:
        """Flush both sides at the same time. Return False if the local disk failed."""
        if self.link is not None:
            self._seq += 1
            self._unflushed.seal(self._seq)
            self.link.send(Op.FLUSH, seq=self._seq)
            self.link.push()  # the peer's disk works while ours does
        try:
            self._data.flush()
        except OSError as error:
            self.fail(f"the disk cannot be flushed: {error}")
            return False
        return True

    # -- the peer --------------------------------------------------------------------------------

    @property
    def may_connect(self) -> bool:
        return not self.over and not self.suspended and self.link is None and not self._stopping

    def connected(self, link: Link, target: Header, dirty: bytes, blank: bool) -> Verdict:
        """Compare both sides after the peer has sent its state, and start to copy.

        If the verdict allows no copy, the caller closes the connection.
        """
        metadata = self._metadata
        verdict = self.verdict = compare(metadata.header, target, self.epoch)
        if verdict.meeting is Meeting.STALE:
            self._depose(verdict.reason)
        if not verdict.meeting.copies:
            return verdict
        try:
            self.copying.mark(verdict, target, dirty, blank)
        except OSError as error:
            self.fail(f"the metadata cannot be written: {error}")
            return verdict
        count = metadata.dirty.count
        self.link = link
        self.copying.begin(self.asynchronous, verdict.meeting is Meeting.FULL)
        self._seq += 1
        begin = {
            "generation": metadata.header.current,
            "inconsistent": count > 0,
            "order_kept": self.asynchronous,
            "blocks": count,
        }
        link.send(Op.BEGIN, to_json(begin), seq=self._seq)
        self._world.tell(
            "mirror_copy_started", blocks=count, how=verdict.meeting.value, why=verdict.reason
        )
        self.pump()
        return verdict

    def pump(self) -> None:
        """Send more blocks of the background resync to the peer, within the rate and queue limits.

        Call this after an acknowledgement, when the link has room again, and periodically.
        """
        link = self.link
        if link is None or self.stage is not Stage.ALONE or self._stopping:
            return
        try:
            for offset, data, blocks in self.copying.chunks(link, self._world.now()):
                self._unflushed.add(blocks)
                self._seq += 1
                self.copying.sent(self._seq, len(data))
                link.send(Op.COPY, data, offset, self._seq)
                if self._unflushed.open_count > UNFLUSHED_LIMIT and not self._flush_both():
                    return
        except OSError as error:
            self.fail(f"the disk cannot be read: {error}")
            return
        if self._metadata.dirty.count == 0:
            self._complete(link)

    def _complete(self, link: Link) -> None:
        """Finish the background copy after all blocks were sent.

        First both sides flush, while requests are still answered without waiting for the peer. Then
        the peer is told that its copy is complete. From then on, every answer waits for the peer.
        """
        if self._last_flush == 0:
            if self._flush_both():
                self._last_flush = self._seq
        elif self.acked_seq >= self._last_flush:
            self._last_flush = 0
            self.stage = Stage.JOINING
            self._end_seq = self._seq = self._seq + 1
            self._unflushed.seal(self._seq)
            generation = self._metadata.header.current
            link.send(Op.END, to_json({"generation": generation}), seq=self._seq)
            try:
                self._data.flush()
            except OSError as error:
                self.fail(f"the disk cannot be flushed: {error}")

    def acked(self, seq: int) -> None:
        """Handle an acknowledgement: the peer applied everything up to `seq`."""
        self.acked_seq = seq
        for waits in (self.requests.acked, self._unflushed.flushed, self.copying.acked):
            waits(seq)
        if self._end_seq and seq >= self._end_seq:
            self._end_seq = 0
            self._peer_is_complete()
        if self._stopping and seq >= self._stopping:
            self.handed_over = self.stage is Stage.BOTH  # the peer has everything, flushed
            self.finish()
        elif self.stage is Stage.ALONE:
            self.pump()

    def _peer_is_complete(self) -> None:
        try:
            self._metadata.save(bases=())
            self._metadata.save_bitmap()
        except OSError as error:
            self.fail(f"the metadata cannot be written: {error}")
            return
        self._world.tell("mirror_copy_finished", generation=self._metadata.header.current)
        if not self._stopping:
            self._question += 1
            self._record_keeper.ask_both(self._metadata.header.current, self._question)

    def lost(self, reason: str) -> None:
        """Handle the end of the connection. Messages that were on their way may be lost."""
        if self.link is None:
            return
        self.link = None
        self._end_seq = self._last_flush = 0
        self.copying.end()
        dirty = self._metadata.dirty
        dirty.add(self._unflushed)
        self._unflushed.clear()
        self._world.tell("mirror_peer_lost", reason=reason, blocks=dirty.count)
        if self.over:
            return
        if self._stopping:
            self.finish()
        elif self.stage is not Stage.ALONE:
            self._suspend()

    def _suspend(self) -> None:
        """Stop answering requests, and ask the agent whether this side may continue alone."""
        self.suspended = True
        self._question += 1
        generation = self._world.new_id()
        pending = (*self._metadata.header.pending[-3:], generation)
        try:
            self._metadata.save_bitmap()
            self._metadata.save(pending=pending)
        except OSError as error:
            self.fail(f"the metadata cannot be written: {error}")
            return
        self._record_keeper.ask_alone(generation, self._question)

    def send(self, op: Op, payload: bytes, offset: int) -> int:
        """Send a message that changes no data, in order with the writes. Return its number."""
        self._seq += 1
        if self.link is not None:
            self.link.send(op, payload, offset, self._seq)
        return self._seq

    def cut(self, reason: str) -> None:
        """Close the connection to the peer. The engine will reconnect."""
        if self.link is not None:
            self.link.close()
            self.lost(reason)

    # -- the record keeper's answers ---------------------------------------------------------------

    def answered(self, number: int, refusal: str | None) -> None:
        """Handle the agent's answer to request `number` to change the mirror's record.

        The request was granted if `refusal` is None. An answer to an older request is ignored.
        """
        if number != self._question or self.over:
            return
        self._question += 1  # ignore a repetition of this answer
        if refusal is not None:
            self._depose(refusal)
        elif self.suspended:
            self._alone()
        elif self.stage is Stage.JOINING:
            self.stage = Stage.BOTH
            self._world.tell("mirror_in_sync", generation=self._metadata.header.current)

    def _alone(self) -> None:
        header = self._metadata.header
        try:
            self._metadata.replace(header.with_generation(header.pending[-1]))
        except OSError as error:
            self.fail(f"the metadata cannot be written: {error}")
            return
        self.stage, self.suspended = Stage.ALONE, False
        self._world.tell("mirror_alone", generation=self._metadata.header.current)
        # Their data is on the local disk, and marked in the bitmap.
        self.requests.answer_waiting(0)
        for token, offset, data in self.requests.take_held():
            if data is None:
                self.flush(token)
            else:
                self.write(token, offset, data)

    # -- the end ---------------------------------------------------------------------------------

    def refused(self, reason: str, floor: int) -> None:
        """Handle a refusal by the peer, which may have seen a newer epoch."""
        self.verdict = Verdict(Meeting.REFUSED, reason)
        if floor > self.epoch:
            self._depose(f"the other side has seen the newer epoch {floor}")

    def fail(self, reason: str) -> None:
        """Stop serving permanently because the local disk failed. All further requests fail."""
        self._world.tell("mirror_failed", reason=reason)
        self.abort(reason)

    def _depose(self, reason: str) -> None:
        self._world.tell("mirror_deposed", reason=reason, epoch=self.epoch)
        self.abort(reason)

    def abort(self, reason: str) -> None:
        """Fail all further requests, so that a hanging unmount can finish."""
        self.over, self.suspended = self.over or reason, False
        self.requests.answer_all(errno.EIO)
        if self.link is not None:
            self.link.close()
            self.lost(reason)

    # -- graceful stop ---------------------------------------------------------------------------

    def stop(self) -> None:
        """Stop gracefully, after the last user has closed the disk.

        `stopped` becomes True once both sides are flushed, or once the blocks that the peer lacks
        have been recorded as dirty.
        """
        if self._stopping or self.over:
            return
        if not self._flush_both():
            return
        self._stopping = self._seq = self._seq + 1
        if self.link is None:
            self.finish()
        else:
            self.link.send(Op.CLEAN, seq=self._seq)

    def finish(self) -> None:
        """Record that this side was stopped cleanly. Also called when the peer does not answer."""
        if self.over or not self._stopping:
            return
        link, self.link = self.link, None
        self.requests.answer_all(errno.EIO)
        self._metadata.dirty.add(self._unflushed)
        self._unflushed.clear()
        try:
            self._metadata.settle()
            self._metadata.save(primary=False, clean=True, boot="")
        except OSError as error:
            self.fail(f"the metadata cannot be written: {error}")
            return
        self.over = "stopped"
        if link is not None:
            link.close()

    @property
    def stopped(self) -> bool:
        return bool(self.over)
