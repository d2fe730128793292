"""Defines the on-disk format of a heartbeat disk. Pure.

The heartbeat daemon, the fence type `poison-pill` and the command that prepares a disk use it.

There is a header, one slot for each server, and two blocks for each server's mailbox, all at fixed
places. All sizes are multiples of 4096, for O_DIRECT. A slot holds the newest heartbeats of one
server:

    count (2 bytes) | count x ( length (2) | datagram )

Datagrams are signed (see `packet`), so a partly written or foreign slot is ignored.

The mailbox holds two notes, which are JSON with a checksum. The server itself writes the *promise*:
how soon it resets when it cannot read its mailbox, or finds a pill there. Another server writes the
*pill*, which names the boot that must end. Notes are not signed, because anyone who can write to
this disk can do worse damage anyway.
"""

import hashlib
import json
import struct
from collections.abc import Mapping, Sequence
from typing import Any

BLOCK = 4096
SLOT = 4 * BLOCK
MAX_SERVERS = 32
_MAILBOX = BLOCK + MAX_SERVERS * SLOT
SIZE = _MAILBOX + 2 * MAX_SERVERS * BLOCK
_MAGIC = b"clusterctl heartbeat disk 1\n"
_COUNT = struct.Struct(">H")
_DIGEST = 32


def header(cluster: str) -> bytes:
    """Return the first block of a disk that belongs to this cluster."""
    return (_MAGIC + cluster.encode() + b"\n").ljust(BLOCK, b"\0")


def owner_of(block: bytes) -> str | None:
    """Return the cluster named in a heartbeat disk's header, or None if the block is no header."""
    if not block.startswith(_MAGIC):
        return None
    name, end, _ = block[len(_MAGIC) :].partition(b"\n")
    return name.decode("ascii", "replace") if end else None


def slot_offset(number: int) -> int:
    """Return the offset of a server's slot. Raises `ValueError` if there is no such slot."""
    if not 0 <= number < MAX_SERVERS:
        raise ValueError(f"a heartbeat disk has room for {MAX_SERVERS} servers")
    return BLOCK + number * SLOT


def pack(datagrams: Sequence[bytes]) -> bytes:
    """Encode datagrams as a complete slot. Raises `ValueError` if they do not fit."""
    parts = [_COUNT.pack(len(datagrams))]
    for datagram in datagrams:
        parts += [_COUNT.pack(len(datagram)), datagram]
    content = b"".join(parts)
    if len(content) > SLOT:
        raise ValueError(f"{len(datagrams)} heartbeats do not fit into one slot of the disk")
    return content.ljust(SLOT, b"\0")


def unpack(slot: bytes) -> list[bytes]:
    """Return the datagrams in a slot. If the slot is damaged, return those that are readable."""
    (count,) = _COUNT.unpack_from(slot)
    found, at = [], _COUNT.size
    for _ in range(count):
        if at + _COUNT.size > len(slot):
            break
        (length,) = _COUNT.unpack_from(slot, at)
        at += _COUNT.size
        if not length or at + length > len(slot):
            break
        found.append(slot[at : at + length])
        at += length
    return found


def promise_offset(number: int) -> int:
    """Return the disk offset at which a server records how soon it resets after a poison pill."""
    return _MAILBOX + (slot_offset(number) - BLOCK) // SLOT * 2 * BLOCK


def pill_offset(number: int) -> int:
    """Return the disk offset at which other servers write a poison pill for server `number`."""
    return promise_offset(number) + BLOCK


def write_note(content: Mapping[str, Any]) -> bytes:
    """Encode a mailbox note as a complete block. Raises `ValueError` if it does not fit."""
    text = json.dumps(content, separators=(",", ":"), sort_keys=True).encode()
    block = hashlib.sha256(text).digest() + _COUNT.pack(len(text)) + text
    if len(block) > BLOCK:
        raise ValueError("the poison-pill mailbox record does not fit into one disk block")
    return block.ljust(BLOCK, b"\0")


def read_note(block: bytes) -> dict[str, Any] | None:
    """Decode a mailbox block. Return None if it is empty, partly written, or holds other data."""
    (length,) = _COUNT.unpack_from(block, _DIGEST)
    text = block[_DIGEST + _COUNT.size :][:length]
    if not length or hashlib.sha256(text).digest() != block[:_DIGEST]:
        return None
    try:
        content = json.loads(text)
    except ValueError:
        return None
    return content if isinstance(content, dict) else None
