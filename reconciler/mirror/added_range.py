"""Checks that the range which a growing mirror would overwrite holds only zeros.

The agent calls `side.grow` repeatedly until the scan is complete. Between these calls, the engine's
event loop continues the scan.
"""

import math
import os
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from reconciler.mirror.blank_scan import BLOCK, BlankScan, Readable, zeroing_command
from reconciler.mirror.content import MIB

VALID_S = 120.0
"""A scan that is not polled for this long is dropped, since the range may be used for other data.
"""

BUSY_DELAY_FACTOR = 3.0
"""While the engine has other work, the scan waits this many times as long as its last step took."""


class Scanning(OSError):
    """The scan of the range is still in progress."""

    def __init__(self, percent: int) -> None:
        super().__init__(f"the mirror is checking that the added disk space is blank ({percent}%)")
        self.percent = percent


@dataclass(slots=True)
class AddedRange:
    """Scans the ranges that growing would add to one side of a mirror, to check that they are zero.

    There is one scan for each pair of old and new size. The mirror's data begins at byte `shift` of
    the device or file `path`. `directory` is the engine's directory. `has_command` is true while a
    zeroing command that was shown to the user is still valid.
    """

    path: str = ""
    shift: int = 0
    directory: str = ""
    now: Callable[[], float] = time.monotonic
    has_command: bool = False
    _scans: dict[tuple[int, int], tuple[BlankScan, float]] = field(default_factory=dict)
    _due: float = 0.0
    _was_busy: bool = False

    def check(self, data: Readable, begin: int, end: int) -> None:
        """Check that the bytes from `begin` to `end` are all zero.

        Raises `Scanning` while the scan is incomplete, and `OSError` if the check fails.
        """
        self._expire()
        scan, _ = self._scans.get((begin, end), (BlankScan(end, begin), 0.0))
        was_refused = bool(scan.found)
        self._scans[begin, end] = scan, self.now()
        self._advance(scan, data)
        if was_refused and not scan.found:
            # Somebody has written to the range, so what was read before proves nothing.
            scan = BlankScan(end, begin)
            self._scans[begin, end] = scan, self.now()
            self._advance(scan, data)
        if scan.is_blank:
            self.forget()
            return
        if not scan.found:
            raise Scanning(100 * (scan.offset - begin) // (end - begin))
        raise OSError(
            f"growing would overwrite data at byte {self.shift + scan.found_at} of {self.path}; "
            f"next: save it if it is needed, then run on that server: {self._command(begin, scan)}"
        )

    def continue_scan(self, data: Readable, *, is_busy: bool) -> float:
        """Continue the scan if its next step is due. Return the seconds until the next step."""
        if not self._scans:
            return math.inf
        self._expire()
        key = next((key for key, (scan, _) in self._scans.items() if not scan.is_finished), None)
        if key is None:
            return math.inf
        self._was_busy |= is_busy
        began = self.now()
        if began < self._due:
            return self._due - began
        with suppress(OSError):  # `check` reads there again, and raises the error
            self._advance(self._scans[key][0], data)
        ended = self.now()
        pause = (ended - began) * BUSY_DELAY_FACTOR if self._was_busy else 0.0
        self._due, self._was_busy = ended + pause, False
        return pause

    def forget(self) -> None:
        """Drop all scans, and invalidate the zeroing commands shown to users. Raises `OSError`."""
        self._scans.clear()
        for link in Path(self.directory).glob("added-*") if self.directory else ():
            link.unlink()
        self.has_command = False

    def _advance(self, scan: BlankScan, data: Readable) -> None:
        try:
            scan.advance(data, MIB)
        except OSError:
            scan.found = "unreadable"  # stops the scan there, like data
            raise

    def _expire(self) -> None:
        oldest = self.now() - VALID_S
        self._scans = {key: one for key, one in self._scans.items() if one[1] >= oldest}

    def _command(self, begin: int, scan: BlankScan) -> str:
        """Return a shell command that zeroes the rest of the range without risk to mirrored data.

        The command writes through a link that is removed before the mirror grows, so it fails if it
        is repeated later. The block at which the scan stopped is zeroed last, so the mirror cannot
        grow while the command runs.
        """
        link = os.path.join(self.directory, f"added-{begin}")
        is_device = not os.path.isfile(self.path)
        with suppress(FileExistsError):
            os.symlink(self.path, link)
        self.has_command = True
        first = max(begin, scan.found_at - scan.found_at % BLOCK)
        rest = min(first + BLOCK, scan.size)
        return " && ".join(
            zeroing_command(link, self.shift + start, self.shift + stop, is_device=is_device)
            for start, stop in ((rest, scan.size), (first, rest))
            if start < stop
        )
