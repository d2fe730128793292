"""Scans the range of a disk that mkfs may overwrite, to verify that it is blank.

A scan is valid only within one start, which holds the disk throughout. It is never resumed, because
another server may have written in between. Instead, the start timeout is extended for as long as
the scan makes progress.
"""

from dataclasses import dataclass

from reconciler import patience
from reconciler.plugin import Place
from reconciler.ports.driver import ResourceError
from reconciler.ports.volumes import Scanned

FIRST_EVENT_S, EVENT_EVERY_S = 5.0, 300.0


@dataclass(slots=True)
class Progress:
    """Reports the progress of the scan of `what`, in the status and in occasional events."""

    place: Place
    what: str
    _due: float | None = None

    def show(self, percent: int) -> None:
        patience.report(f"checking that {self.what} is blank ({percent}%)")
        place, now = self.place, self.place.clock.now()
        if self._due is None:
            self._due = now + FIRST_EVENT_S
        elif now >= self._due:
            self._due = now + EVENT_EVERY_S
            place.events.emit("disk_scanning", resource=place.name, what=self.what, percent=percent)


async def scan(
    place: Place, what: str, disk: str, timeout_s: float, begin: int = 0, end: int | None = None
) -> Scanned:
    """Read a range of the disk up to the first data, and return the scan result.

    The start's deadline is extended, so that `timeout_s` seconds remain for the rest of the start.
    Raises `HostError`.
    """
    offset, progress = begin, Progress(place, what)
    while True:
        found = await place.host.volumes.scan(disk, offset, end)
        patience.extend(timeout_s)
        if found.data_at is not None or found.offset >= found.end:
            patience.report("")
            return found
        offset = found.offset
        progress.show(100 * (offset - begin) // (found.end - begin))


def refusal(what: str, disk: str, offset: int, advice: str) -> ResourceError:
    """Return the error for a disk on which the scan found data.

    Another server would find the same data, so a failover would not help.
    """
    return ResourceError(
        f"{what} is not blank: {disk} has data at byte {offset}, so no file system is created; "
        f"next: {advice}",
        retry=False,
        everywhere=True,
    )
