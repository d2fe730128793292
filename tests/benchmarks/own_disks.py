"""Disks of their own for the servers of a benchmark, although this machine has one for all.

Each is a loop device that writes so little that the real disk carries two
at once: what a mirror costs shows then, not that one disk has to take everything twice.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.mirror.pair import run

FASTEST_MIB = 400
_LIMITS = Path("/sys/fs/cgroup/blkio/blkio.throttle.write_bps_device")


def possible() -> bool:
    """Whether this kernel limits devices for all programs (cgroup v1)."""
    return os.access(_LIMITS, os.W_OK)


def rate_beside(real_mib: float) -> int:
    """Return the bytes a second of one disk, on a real one that writes so many MiB a second."""
    return int(min(FASTEST_MIB, real_mib / 3) * (1 << 20))


@contextmanager
def disk(image: Path, size: int, rate: int) -> Iterator[str]:
    """The device; its bytes are in `image`. Needs root; raises `RuntimeError`, `OSError`."""
    image.touch()
    os.truncate(image, size)
    device = run("losetup", "-f", "--show", "--direct-io=on", str(image)).strip()
    try:
        numbers = Path(f"/sys/block/{Path(device).name}/dev").read_text().strip()
        _LIMITS.write_text(f"{numbers} {rate}")
        try:
            yield device
        finally:
            _LIMITS.write_text(f"{numbers} 0")
    finally:
        run("losetup", "-d", device)
