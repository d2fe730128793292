"""The poison-pill mailbox of one server on a heartbeat disk. `disk_path` serves it in its thread.

A pill is a proof because of a promise that this server writes for its boot. Its watchdog is armed
with at most W, and is fed only if the mailbox was read, and was empty, within the last `patience`
seconds. So whoever writes a pill and waits longer than patience + W knows that this boot is over,
even if the server could not read the pill.
"""

import mmap
import os
import time

from reconciler.pulse.disk_layout import (
    BLOCK,
    pill_offset,
    promise_offset,
    read_note,
    write_note,
)


class Mailbox:
    """The mailbox of this server.

    The loop sets `boot_id` and `wanted_s`, the watchdog's timeout (0: none is armed). The thread
    sets `promised_s`, `read_at` and `pill` after the disk has answered.
    """

    def __init__(self, server: str, slot: int, patience: float) -> None:
        self._server, self._slot, self._patience = server, slot, patience
        self._buffer = mmap.mmap(-1, BLOCK)
        self._round = 0
        self.boot_id = ""
        self.wanted_s = 0
        self.promised_s = 0
        self.read_at: float | None = None
        self.pill = False
        self.retracting = False  # the watchdog will be disarmed gracefully

    def inherit(self, promised_s: int, read_at: float | None) -> None:
        """Keep the promise of an earlier daemon of this boot until the disk has answered.

        A disk that is dead for this server may still show the promise to others.
        """
        if self.read_at is None and not self.promised_s:
            self.promised_s, self.read_at = promised_s, read_at

    def visit(self, descriptor: int) -> None:
        """Renew the promise on the disk, and check for a poison pill. Raises `OSError`."""
        boot_id, wanted = self.boot_id, 0 if self.retracting else self.wanted_s
        if not boot_id:
            return
        self._round += 1
        note = {
            "server": self._server,
            "boot_id": boot_id,
            "watchdog_s": wanted,
            "patience_s": self._patience,
            "round": self._round,
        }
        # Set this before writing: others may rely on the promise from then on.
        self.promised_s = max(self.promised_s, wanted)
        self._buffer[:] = write_note(note)
        os.pwritev(descriptor, [self._buffer], promise_offset(self._slot))
        if not wanted:
            self.promised_s = 0
        self.look_for_pill(descriptor)

    def look_for_pill(self, descriptor: int) -> None:
        """Check the mailbox for a poison pill, without writing anything. Raises `OSError`."""
        at = time.monotonic()
        os.preadv(descriptor, [self._buffer], pill_offset(self._slot))
        found = read_note(self._buffer[:])
        if found is not None and self.boot_id and found.get("boot_id") == self.boot_id:
            self.pill = True
        self.read_at = at

    def may_feed(self, now: float) -> bool:
        """Return False if this boot must end: a pill was found, or the mailbox cannot be read."""
        if self.pill:
            return False
        if not self.promised_s:
            return True
        return self.read_at is not None and now - self.read_at <= self._patience
