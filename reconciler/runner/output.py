"""Writes a workload's output to a log file of limited size, and rotates that file."""

import os
import struct
import time
from collections.abc import Iterable
from contextlib import suppress

CHUNK = 65536
HIDDEN = b"***"
STAMP = struct.Struct("<Qd")
"""An offset in a log, and when it was written.

Stamps have their own file, so that the log is exactly what the workload wrote.
"""


def stamps_path(log: str) -> str:
    directory, name = os.path.split(log)
    return os.path.join(directory, f".{name}.times")


class Concealer:
    """Masks secrets in a stream that arrives in chunks.

    Each line of a secret is masked separately. The end of a chunk is held back while it may be the
    beginning of a secret; `flush` returns it.
    """

    def __init__(self, secrets: Iterable[str] = ()) -> None:
        lines = {line.strip() for secret in secrets for line in secret.encode().splitlines()}
        self._secrets = sorted(lines - {b""}, key=len, reverse=True)
        self._rest = b""

    def feed(self, data: bytes) -> bytes:
        if not self._secrets:
            return data
        data = self._hide(self._rest + data)
        kept = max(self._overlap(data, secret) for secret in self._secrets)
        self._rest = data[len(data) - kept :]
        return data[: len(data) - kept]

    def flush(self) -> bytes:
        rest, self._rest = self._rest, b""
        return rest

    def _hide(self, data: bytes) -> bytes:
        for secret in self._secrets:
            data = data.replace(secret, HIDDEN)
        return data

    @staticmethod
    def _overlap(data: bytes, secret: bytes) -> int:
        """Return the number of bytes at the end of `data` that match the beginning of `secret`."""
        longest = min(len(data), len(secret) - 1)
        return next((n for n in range(longest, 0, -1) if data.endswith(secret[:n])), 0)


class OutputLog:
    """A workload's log file `path`, which is rotated when it is full.

    `older` is the number of rotated files to keep; `path.1` is the newest. If the disk is full,
    output is lost, but the workload keeps running. The strings in `secrets` are never written to a
    file.
    """

    def __init__(
        self, path: str, limit_bytes: int, older: int = 1, secrets: Iterable[str] = ()
    ) -> None:
        self._concealer = Concealer(secrets)
        self._path = path
        self._limit = limit_bytes
        self._older = older
        self._stamped_at = 0.0
        self._stamps_are_full = False
        self._file = _open(path)

    def write(self, data: bytes) -> None:
        self._append(self._concealer.feed(data))

    def settle(self) -> None:
        """Flush the output that was held back, because the workload has ended."""
        self._append(self._concealer.flush())

    def _append(self, data: bytes) -> None:
        if not data:
            return  # or a full file would be rotated out, with the last output in it
        try:
            size = os.fstat(self._file).st_size
            if size and (size + len(data) > self._limit or self._stamps_are_full):
                self._rotate()
                size = 0
            self._stamp(size)
            os.write(self._file, data)
        except OSError:
            return

    def _stamp(self, offset: int) -> None:
        """Record the time at which the output at `offset` was written, at most once a millisecond.

        Errors are ignored, so that they do not affect the output itself.
        """
        now = time.time()
        if offset and 0 <= now - self._stamped_at < 0.001:
            return
        self._stamped_at = now
        with suppress(OSError), open(_open(stamps_path(self._path)), "ab", buffering=0) as file:
            file.write(STAMP.pack(offset, now))
            self._stamps_are_full = file.tell() > max(self._limit, CHUNK)

    def close(self) -> None:
        os.close(self._file)

    def _rotate(self) -> None:
        for number in range(self._older, 0, -1):
            former = f"{self._path}.{number - 1}" if number > 1 else self._path
            with suppress(FileNotFoundError):
                os.replace(former, f"{self._path}.{number}")
                os.replace(stamps_path(former), stamps_path(f"{self._path}.{number}"))
        full, self._file = self._file, _open(self._path)
        os.close(full)
        self._stamps_are_full = False


def _open(path: str) -> int:
    return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
