"""Messages between the two sides: a header of 24 bytes, then the payload, in one ordered stream.

The primary sends HELLO, PROVE, BEGIN, WRITE, COPY, FLUSH, END, CHECK, CLEAN and PING, and the
compressed forms PACKED_WRITE and PACKED_COPY if the secondary's STATE says that it understands
them. The secondary sends CHALLENGE, STATE, REFUSED, ACK (of everything up to `seq`), DIFFERS and
PING.
"""

import json
import mmap
import struct
import zlib
from collections.abc import Iterator
from dataclasses import dataclass
from enum import IntEnum
from typing import Any, Protocol

HEAD = struct.Struct("<BxxxIQQ")
LIMIT = 8 << 20
"""Largest payload in bytes. A longer one is treated as a protocol error."""

VERSION = 1


class Op(IntEnum):
    """The message types of the replication protocol."""

    HELLO = 1
    CHALLENGE = 2
    PROVE = 3
    STATE = 4
    BEGIN = 5
    WRITE = 6
    COPY = 7
    FLUSH = 8
    END = 9
    CHECK = 10
    CLEAN = 11
    ACK = 12
    REFUSED = 13
    DIFFERS = 14
    PING = 15
    PACKED_WRITE = 16
    PACKED_COPY = 17


class ProtocolError(Exception):
    """The peer sent data that violates the protocol."""


class Link(Protocol):
    """The interface for sending messages to the other side of a mirror.

    `send` never blocks and never raises: a broken stream is reported to its owner later. The
    payload may be reused as soon as `send` returns.
    """

    @property
    def backlog(self) -> int:
        """The number of bytes that were passed to `send` but not yet accepted by the network."""
        ...

    def send(
        self, op: Op, payload: "bytes | memoryview" = b"", offset: int = 0, seq: int = 0
    ) -> None: ...

    def push(self) -> None:
        """Send the batched messages now, instead of at the end of the loop iteration."""
        ...

    def close(self) -> None: ...


@dataclass(slots=True)
class Message:
    """One replication message. `payload` is valid until the next message is read."""

    op: Op
    payload: memoryview
    offset: int
    seq: int

    def json(self) -> dict[str, Any]:
        """Return the payload as an object. Raises `ProtocolError`."""
        try:
            found = json.loads(bytes(self.payload))
        except ValueError as error:
            raise ProtocolError(f"not JSON: {error}") from None
        if not isinstance(found, dict):
            raise ProtocolError("the payload is not a JSON object")
        return found


def pack(op: Op, length: int, offset: int = 0, seq: int = 0) -> bytes:
    return HEAD.pack(op, length, offset, seq)


def to_json(data: dict[str, Any]) -> bytes:
    return json.dumps(data, separators=(",", ":")).encode()


_PACKED = {Op.WRITE: Op.PACKED_WRITE, Op.COPY: Op.PACKED_COPY}
_UNPACKED = {packed: plain for plain, packed in _PACKED.items()}
_PACK_FROM = 1024
_ENOUGH = 0.9
"""Highest ratio of compressed to original length. Above it, the payload is sent uncompressed."""


def compressed(op: Op, payload: bytes | memoryview) -> tuple[Op, bytes | memoryview]:
    """Compress a WRITE or COPY message if that makes it clearly smaller."""
    if len(payload) < _PACK_FROM:
        return op, payload
    smaller = zlib.compress(payload, 1)
    return (_PACKED[op], smaller) if len(smaller) < _ENOUGH * len(payload) else (op, payload)


def decompressed(message: Message) -> Message:
    """Return the message with its payload decompressed. Raises `ProtocolError`."""
    stream = zlib.decompressobj()
    try:
        payload = stream.decompress(message.payload, LIMIT)
    except zlib.error as error:
        raise ProtocolError(f"the payload cannot be decompressed: {error}") from None
    if not stream.eof:
        raise ProtocolError("the compressed payload is truncated or too long")
    return Message(_UNPACKED[message.op], memoryview(payload), message.offset, message.seq)


_OPS = {int(op): op for op in Op}
_LARGE = 64 << 10
"""Longer payloads are received at the start of a page, so they can be written without a copy."""


class Inbox:
    """Splits received bytes into messages.

    The caller receives data into the buffer from `room`, reports the number of bytes to `filled`,
    and then iterates over `messages`.
    """

    def __init__(self) -> None:
        self._buffer = bytearray(4 * _LARGE)
        self._view = memoryview(self._buffer)
        self._begin = self._end = 0
        self._large = memoryview(b"")
        self._have = self._need = 0  # bytes of a large payload
        self._head = (0, 0, 0, 0)

    def room(self) -> memoryview:
        """Return the buffer for the next bytes; it is never empty."""
        if self._need:
            return self._large[self._have : self._need]
        if self._begin == self._end:
            self._begin = self._end = 0
        elif len(self._buffer) - self._end < 2 * _LARGE:
            kept = bytes(self._view[self._begin : self._end])
            self._buffer[: len(kept)] = kept
            self._begin, self._end = 0, len(kept)
        return self._view[self._end :]

    def filled(self, count: int) -> None:
        if self._need:
            self._have += count
        else:
            self._end += count

    def messages(self) -> Iterator[Message]:
        """Yield every complete message. Raises `ProtocolError`."""
        while True:
            if self._need:
                if self._have < self._need:
                    return
                op, length, offset, seq = self._head
                self._need = 0
                yield Message(_OPS[op], self._large[:length], offset, seq)
                continue
            begin = self._begin + HEAD.size
            if begin > self._end:
                return
            op, length, offset, seq = HEAD.unpack_from(self._buffer, self._begin)
            if length > LIMIT or op not in _OPS:
                raise ProtocolError(f"the message header is invalid: type {op}, length {length}")
            if length > _LARGE:
                self._begin = begin
                self._head = op, length, offset, seq
                self._begin_large(length)
            elif begin + length > self._end:
                return
            else:
                self._begin = begin + length
                yield Message(_OPS[op], self._view[begin : begin + length], offset, seq)

    def _begin_large(self, length: int) -> None:
        """Move the received part of a large payload to its own buffer, which receives the rest."""
        if len(self._large) < length:
            self._large = memoryview(mmap.mmap(-1, max(length, 1 << 20)))
        here = min(length, self._end - self._begin)
        self._large[:here] = self._view[self._begin : self._begin + here]
        self._begin += here
        self._have, self._need = here, length
