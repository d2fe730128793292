"""The queue of bytes that wait for the network: in memory, and beyond a limit in a file."""

import os
from collections import deque

_PIECE = 1 << 20


class Outbox:
    """A send queue that currently holds `size` bytes.

    `path` is the history file into which an asynchronous mirror's queue overflows, or None.
    """

    def __init__(self, path: str | None = None, memory_limit: int = 16 << 20) -> None:
        self._parts: deque[bytes | memoryview] = deque()
        self._in_memory = self.size = 0
        self._limit = memory_limit
        self._begin = self._end = 0
        self._fd = -1
        if path is not None:
            self._fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)

    def append(self, data: bytes) -> None:
        """Add data at the end.

        Raises `OSError` if the history cannot be written, for example on a full disk.
        """
        self.size += len(data)
        if self._fd >= 0 and (self._end > self._begin or self._in_memory > self._limit):
            view = memoryview(data)
            while view:
                done = os.pwrite(self._fd, view, self._end)
                self._end += done
                view = view[done:]
            return
        self._parts.append(data)
        self._in_memory += len(data)

    def first(self) -> bytes | memoryview:
        """Return the next bytes to send. The result is not empty unless the queue is empty.

        Raises `OSError` if the history file cannot be read.
        """
        if not self._parts:
            self._refill()
        return self._parts[0]

    def _refill(self) -> None:
        data = os.pread(self._fd, min(_PIECE, self._end - self._begin), self._begin)
        if not data:
            raise OSError("the history file was truncated")
        self._begin += len(data)
        if self._begin == self._end:
            os.ftruncate(self._fd, 0)
            self._begin = self._end = 0
        self._parts.append(data)
        self._in_memory += len(data)

    def consume(self, count: int) -> None:
        """Remove the first `count` bytes, which were sent."""
        part = self._parts.popleft()
        if count < len(part):
            self._parts.appendleft(memoryview(part)[count:])
        self._in_memory -= count
        self.size -= count

    def clear(self) -> None:
        """Forget all data, and close the history file."""
        self._parts.clear()
        self._in_memory = self.size = 0
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1
