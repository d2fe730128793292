"""The engine of one mirror: a single-threaded event loop that blocks only on the local disk.

It creates the roles, the exported file and both ends of the network, and dispatches their events.
The commands of the control socket are in `commands`.
"""

import gc
import os
import secrets
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from reconciler.mirror.channel import KeepAlive
from reconciler.mirror.checking import Checking
from reconciler.mirror.control import Answer, Control
from reconciler.mirror.dialing import Dialing
from reconciler.mirror.fuse import FuseFile
from reconciler.mirror.listening import Listening
from reconciler.mirror.metadata import Metadata, MetadataDamaged
from reconciler.mirror.opening import open_disk, reserve_metadata
from reconciler.mirror.polling import READ, Poll
from reconciler.mirror.primary import Primary
from reconciler.mirror.seal import drop_lineage_if_changed, seal
from reconciler.mirror.secondary import Refused
from reconciler.mirror.settings import Settings
from reconciler.mirror.side import grow, prepare

TICK_S = 0.1
SHORT_TICK_S = 0.02
ACTIVE_S = 30e-6
LISTEN_EVERY_S = 1.0
BACKLOG_LIMIT = 16 << 20
STOP_LIMIT_S = 5.0
SEAL_AFTER_S = 1.0
"""Idle time before the disk is sealed, so that a quick promotion or reconnect does not wait for it.
"""

CHECK_SEAL_EVERY_S = 10.0
COLLECT_EVERY_S = 10.0
"""An ended connection is a cycle of a few objects that holds a whole TLS context. Python counts
only the objects, so its own collection would come thousands of connections later."""


class EngineError(Exception):
    """The engine cannot start, or refuses a request. The message is one sentence."""


class Engine:
    """The replication engine of one mirror on this server. `run` loops until `quit` is set."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.poll = Poll()
        settings.keys()
        os.makedirs(settings.directory, mode=0o700, exist_ok=True)
        self.disk = open_disk(settings)
        self.disk.added.forget()
        self._keep_alive = KeepAlive(settings.ping_s * 2 / 3)
        self.front: FuseFile | None = None
        self.primary: Primary | None = None
        self.dialing: Dialing | None = None
        self.checking: Checking | None = None
        self.limit = settings.limit
        self.failure = ""
        self.quit = False
        self._held_back = False
        self._stop: tuple[float, Answer] | None = None
        self._told: dict[str, Any] = {}
        self.listening = self._listen()
        self._seal_at = time.monotonic() + SEAL_AFTER_S
        self._collect_at = time.monotonic() + COLLECT_EVERY_S
        with suppress(OSError):  # the check is repeated before the disk is used
            self._check_seal()
        self.do: Callable[[dict[str, Any], Answer], None] = lambda *_: None
        self.control = Control(settings.control, self.poll, self._do)

    def _do(self, request: dict[str, Any], answer: Answer) -> None:
        self.do(request, answer)

    def _listen(self) -> Listening:
        return Listening(
            self.settings,
            self.disk,
            self.poll,
            self._keep_alive,
            self._why_not_follow,
            self.tell,
            self._disk_failed,
        )

    # -- the loop --------------------------------------------------------------------------------

    def run(self) -> None:
        self.listening.open()
        now = next_tick = time.monotonic()
        next_listen = now + LISTEN_EVERY_S
        ready: list[tuple[int, int]] = []
        while not self.quit:
            active = self._active_s() if ready else 0.0
            timeout = 0.0 if self.listening.continue_scan() else max(0.0, next_tick - now)
            pause = self.disk.added.continue_scan(self.disk.data, is_busy=bool(ready))
            ready = self.poll.wait(min(timeout, pause), active)
            self.poll.dispatch(ready)
            self._push()
            now = time.monotonic()
            if now < next_tick:
                continue
            late = now - next_tick > self.settings.ping_s
            next_tick = now + (SHORT_TICK_S if self.limit else TICK_S)
            if late:
                self._forgive()
            self._tick(now)
            if now >= next_listen:
                next_listen = now + LISTEN_EVERY_S
                self.listening.open()
        self._close()

    def _active_s(self) -> float:
        """Return how many seconds to busy-poll for the next request.

        Polling helps a writer with a single request in flight, which would otherwise be delayed by
        every wake-up of the engine. A writer with many requests in flight does not need it.
        """
        applied, self.listening.applied = self.listening.applied, 0
        few = applied == 1 if self.primary is None else len(self.primary.requests) <= 1
        return ACTIVE_S if few else 0.0

    def _serve(self, _: int) -> None:
        front = self.front
        if front is not None:
            front.serve()
            if not front.is_open:
                self.tell("mirror_front_closed")
                self.front = None

    def _push(self) -> None:
        self.listening.push()
        dialing, primary = self.dialing, self.primary
        if dialing is not None and primary is not None:
            if primary.link is not None:
                primary.pump()
            dialing.forget_closed()
            if dialing.channel is not None:
                dialing.channel.push()
            self._hold_back(dialing)
        if self._stop is not None and primary is not None and primary.over:
            self._stopped()

    def _hold_back(self, dialing: Dialing) -> None:
        """Slow down the writers of a synchronous mirror when the network is slower than the disk.

        Otherwise the queue would fill the memory.
        """
        if self.front is None or not self.front.is_open or self.settings.asynchronous:
            return
        backlog = dialing.channel.backlog if dialing.channel is not None else 0
        hold = backlog > (BACKLOG_LIMIT // 4 if self._held_back else BACKLOG_LIMIT)
        if hold != self._held_back:
            self._held_back = hold
            self.poll.modify(self.front.fd, 0 if hold else READ)

    def _tick(self, now: float) -> None:
        for peer in tuple(self.listening.incoming.values()):
            peer.channel.tick(now)
        if self.dialing is not None:
            self.dialing.tick(now)
        if self.checking is not None and self.primary is not None:
            self.checking.pump(self.primary.acked_seq)
        if self._stop is not None and self.primary is not None and now > self._stop[0]:
            self.primary.finish()
        if self._stop is not None and (self.primary is None or self.primary.over):
            self._stopped()
        header = self.disk.metadata.header
        if header.isolated and time.time() > header.isolated_until:
            self.rejoin()
        if self.primary is not None or self.listening.current is not None:
            self._seal_at = now + SEAL_AFTER_S
        elif now >= self._seal_at:
            self._seal_at = now + CHECK_SEAL_EVERY_S
            self._seal()
        self._tell_changes()
        if now >= self._collect_at:
            self._collect_at = now + COLLECT_EVERY_S
            gc.collect()  # only over the objects that were created since the start

    def _seal(self) -> None:
        """Check an idle disk against its stored fingerprint, or store one if it has none."""
        # A shared disk may belong to another server by now, so it gets no unsolicited write.
        if not self.settings.shared and not self.failure:
            with suppress(OSError):  # a disk that fails is noticed at its next use
                self._check_seal()
                seal(self.disk)

    def _check_seal(self) -> None:
        """Check that no other program has changed the disk, before using it. Raises `OSError`."""
        if drop_lineage_if_changed(self.disk):
            self.listening.scan = None
            self.tell("mirror_changed_outside")

    def _forgive(self) -> None:
        for peer in self.listening.incoming.values():
            peer.channel.forgive()
        if self.dialing is not None and self.dialing.channel is not None:
            self.dialing.channel.forgive()

    def _close(self) -> None:
        if self.front is not None:
            self.front.close()
        if self.dialing is not None:
            self.dialing.close()
        self.listening.close()
        with suppress(OSError):
            self.disk.added.forget()
        try:
            # Another server may read a shared disk next, so nothing may reach it later from our
            # cache.
            self.disk.data.flush()
        except OSError as error:
            self.tell("mirror_failed", reason=f"the disk cannot be flushed: {error}")
        else:
            if self.primary is None or not self.primary.over:
                self._seal()
        self.control.close()

    # -- what the roles need: World, Front, RecordKeeper -------------------------------------------

    def now(self) -> float:
        return time.monotonic()

    def new_id(self) -> str:
        return secrets.token_hex(8)

    def tell(self, name: str, **fields: object) -> None:
        words = " ".join(f"{key}={value!r}" for key, value in fields.items())
        with suppress(OSError):  # a full disk under the log file must not end the mirror
            sys.stderr.write(f"{time.time():.3f} {name} {words}\n")
            sys.stderr.flush()

    def reply(self, token: int, error: int = 0) -> None:
        if self.front is not None:
            self.front.reply(token, error)

    def ask_alone(self, generation: str, number: int) -> None:
        self._ask("alone", generation, number)

    def ask_both(self, generation: str, number: int) -> None:
        self._ask("both", generation, number)

    def _ask(self, kind: str, generation: str, number: int) -> None:
        epoch = self.primary.epoch if self.primary is not None else 0
        self.control.ask({"ask": kind, "number": number, "generation": generation, "epoch": epoch})

    # -- requests of the kernel ------------------------------------------------------------------

    def read(self, token: int, offset: int, length: int) -> None:
        front, primary = self.front, self.primary
        if front is None:
            return
        if primary is None or primary.over:
            front.reply(token, 5)
            return
        try:
            front.reply_data(token, self.disk.data.view(offset, length))
        except OSError as error:
            front.reply(token, 5)
            primary.fail(f"the disk cannot be read: {error}")

    def write(self, token: int, offset: int, data: memoryview) -> None:
        if self.primary is None:
            self.reply(token, 5)
        else:
            self.primary.write(token, offset, data)

    def flush(self, token: int) -> None:
        if self.primary is None:
            self.reply(token, 5)
        else:
            self.primary.flush(token)

    def used(self, offset: int) -> tuple[int, int] | None:
        return self.disk.data.used(offset)

    # -- roles -----------------------------------------------------------------------------------

    def _why_not_follow(self) -> Refused | None:
        if self.primary is not None:
            return Refused("both sides are primary", self.disk.metadata.header.floor)
        if self.failure:
            return Refused(self.failure, 0)
        try:
            self._check_seal()
        except OSError as error:
            return Refused(f"the mirror's disk cannot be read: {error}", 0)
        return None

    def _disk_failed(self, reason: str) -> None:
        self.failure = f"the mirror's disk failed: {reason}"
        self.tell("mirror_failed", reason=reason)

    def prepare(self, named: str) -> str:
        """Leave the secondary role, create a new data generation, and return its ID.

        Raises `OSError` and `EngineError`.
        """
        if self.primary is not None:
            raise EngineError("this side is already the primary")
        if self.failure:
            raise EngineError(self.failure)
        self.listening.dismiss("this side is being promoted")
        before = self.disk.metadata.header.current
        self._check_seal()
        if self.disk.metadata.header.current != before:
            raise EngineError("another program wrote to the disk, bypassing the mirror")
        self._seal_at = time.monotonic() + SEAL_AFTER_S
        generation = self.new_id()
        prepare(self.disk, named, generation)
        return generation

    def promote(self, epoch: int, generation: str) -> None:
        """Become primary and export the disk. Raises `OSError` and `EngineError`.

        The mirror's record in the store must already name `generation`.
        """
        header = self.disk.metadata.header
        if self.primary is not None:
            if self.primary.epoch == epoch and not self.primary.over:
                return
            raise EngineError(f"this side is already primary at epoch {self.primary.epoch}")
        if epoch < header.floor:
            raise EngineError(f"epoch {epoch} is outdated: this side has seen epoch {header.floor}")
        if generation not in header.pending:
            raise EngineError("this side was not prepared for this data generation")
        if header.isolated or not header.consistent:
            raise EngineError("this side cannot be promoted: it is isolated or being resynced")
        self.listening.dismiss("this side is the primary")
        primary = Primary(
            self.disk,
            epoch,
            self,
            self,
            self,
            asynchronous=self.settings.asynchronous,
            queue_limit=self.settings.queue_limit,
        )
        primary.copying.limit = self.limit
        primary.start(generation)
        self.front = FuseFile(self.settings.served, header.size, self)
        self.poll.register(self.front.fd, self._serve)
        self._held_back = False
        self.primary = primary
        self.dialing = Dialing(self.settings, self.poll, primary, self._differs)
        self.tell("mirror_promoted", epoch=epoch, generation=generation)

    def stop(self, answer: Answer, limit_s: float = STOP_LIMIT_S) -> None:
        """Stop being primary, after the last user of the exported file has closed it.

        The secondary has `limit_s` seconds to flush and respond. If it does not respond, the blocks
        that it lacks are recorded as dirty.
        """
        if self.primary is None:
            clean = self.disk.metadata.header.clean
            answer({"ok": True, "clean": clean, "handed_over": False})
            return
        if self.front is not None:
            self.poll.unregister(self.front.fd)
            self.front.close()
            self.front = None
        self._stop = (time.monotonic() + limit_s, answer)
        self.control.withdraw()
        self.primary.stop()

    def _stopped(self) -> None:
        assert self._stop is not None  # noqa: S101 - the callers look
        _, answer = self._stop
        self._stop = None
        primary, self.primary = self.primary, None
        if self.dialing is not None:
            self.dialing.close()
            self.dialing = None
        self.checking = None
        clean = primary is not None and primary.over == "stopped"
        if not clean:
            # The primary ended with an error, so only the metadata on disk can be relied on.
            try:
                self.disk.metadata = Metadata.open(self.disk.metadata_file)
            except (MetadataDamaged, OSError) as error:
                self._disk_failed(f"the mirror's metadata cannot be read: {error}")
        handed_over = primary is not None and primary.handed_over
        self.tell("mirror_stopped", clean=clean, handed_over=handed_over)
        answer({"ok": True, "clean": clean, "handed_over": handed_over})

    def isolate(self, seconds: float) -> None:
        """Refuse replication for a while, so that this side's data stays unchanged as a snapshot.

        Raises `OSError` and `EngineError`.
        """
        if not self.disk.metadata.header.consistent:
            raise EngineError("this side is an incomplete copy; wait until the copy has finished")
        self.listening.dismiss("this side is isolated")
        self.disk.data.flush()
        until = time.time() + seconds
        self.disk.metadata.save(isolated=True, isolated_until=until)
        self._seal()
        self.tell("mirror_isolated", seconds=round(seconds))

    def rejoin(self) -> None:
        """Resume replication after `isolate`. Changed blocks are copied when the peer connects."""
        if self.disk.metadata.header.isolated:
            self.disk.metadata.save(isolated=False)
            self.tell("mirror_rejoined")

    def grow(self, size: int) -> None:
        """Enlarge this side to `size` bytes. A connected peer must have been enlarged first.

        A primary then reconnects, so that both sides compare their states again. Raises
        `EngineError` and `OSError`, including its subclass `Scanning`.
        """
        old, primary = self.disk.metadata.header.size, self.primary
        if size < old:
            raise EngineError(f"the mirror has {old} bytes and cannot shrink")
        if primary is not None and size > old:
            # A side that is current may be promoted, so it must be as large as the disk has ever
            # been.
            if primary.over or primary.suspended:
                raise EngineError(primary.over or "writes are suspended until the store answers")
            theirs = self.dialing.peer_size if self.dialing is not None else 0
            if primary.link is not None and theirs < size:
                raise EngineError(f"the other side has {theirs} bytes and must be enlarged first")
        if size > old:
            self._check_seal()
        if not grow(self.disk, size):
            return
        reserve_metadata(self.settings)
        self.tell("mirror_grown", size=size, before=old)
        if self.front is not None:
            self.front.resize(size)
        if self.dialing is not None:
            self.dialing.cut("the mirror was resized")

    def _differs(self, offset: int) -> None:
        if self.checking is not None:
            self.checking.differs(offset)

    def _tell_changes(self) -> None:
        status = self.brief()
        if status != self._told:
            self._told = status
            self.control.changed(status)

    def brief(self) -> dict[str, Any]:
        """Return the short status that is sent to the agent whenever the mirror's state changes."""
        primary = self.primary
        return {
            "role": "primary" if primary is not None else "secondary",
            "stage": primary.stage.value if primary is not None else "",
            "suspended": primary is not None and primary.suspended,
            "over": primary.over if primary is not None else "",
            "failure": self.failure,
            "epoch": primary.epoch if primary is not None else 0,
        }
