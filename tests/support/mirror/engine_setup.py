"""Setup that `test_engine.py` shares with other tests."""

import struct
import subprocess
import sys
import time
from pathlib import Path

from tests.support.mirror.pair import DEADLINE_S, Side

COUNTER = """
import os, struct, sys
fd = os.open(sys.argv[1], os.O_CREAT | os.O_RDWR)
n = 0
while True:
    n += 1
    os.pwrite(fd, struct.pack("<Q", n), 8 * (n % 4096))
    os.fsync(fd)
    os.pwrite(1, b"%020d" % n, 0)
"""


class Counter:
    """A program that writes and fsyncs a growing number, and prints each one once it is on disk."""

    def __init__(self, side: Side) -> None:
        self._told = Path(side.settings.directory) / "told"
        command = [sys.executable, "-c", COUNTER, str(side.mount / "counter")]
        with self._told.open("wb") as told:
            self._process = subprocess.Popen(command, stdout=told, stderr=subprocess.DEVNULL)

    def wait(self, count: int) -> None:
        deadline = time.monotonic() + DEADLINE_S
        while self._acknowledged() < count:
            assert time.monotonic() < deadline
            time.sleep(0.005)

    def _acknowledged(self) -> int:
        return int(self._told.read_bytes() or b"0")

    def end(self) -> int:
        """End the program, and return the last acknowledged number."""
        self._process.kill()
        self._process.wait(DEADLINE_S)
        return self._acknowledged()


def _stored(side: Side) -> int:
    data = (side.mount / "counter").read_bytes()
    return max(number for (number,) in struct.iter_unpack("<Q", data[: len(data) // 8 * 8]))


def _compared(side: Side) -> list[int]:
    """Return where both sides differ, while the disk is in use."""
    assert side.call(do="verify")["ok"]
    deadline = time.monotonic() + DEADLINE_S
    while not (found := side.status()["verify"])["ended"]:
        assert time.monotonic() < deadline
        time.sleep(0.01)
    assert found["ended"] == "done"
    different: list[int] = found["different"]
    return different
