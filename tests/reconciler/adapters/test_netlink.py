"""Answers of the kernel's routing socket, byte by byte."""

import errno
import socket
import struct
from typing import Any

import pytest

from reconciler.adapters.linux.netlink import NEWLINK, RouteSocket
from reconciler.pulse.rtnetlink import ADDRESS, IFA_LOCAL, NEWADDR

DONE, INTERRUPTED = 3, 0x10


class Kernel:
    """Answers each request with the next of `dumps`: the flags and the error of its last message.

    Every dump has one link.
    """

    def __init__(self, *dumps: tuple[int, int]) -> None:
        self._dumps, self._sequence = list(dumps), 0

    def send(self, request: bytes) -> None:
        self._sequence = struct.unpack_from("=I", request, 8)[0]

    def recv(self, _size: int) -> bytes:
        flags, error = self._dumps.pop(0)
        link = struct.pack("=BxHiII", 0, 1, 7, 0, 0)
        done = struct.pack("=i", -error)
        return self._message(NEWLINK, 0, link) + self._message(DONE, flags, done)

    def _message(self, kind: int, flags: int, body: bytes) -> bytes:
        return struct.pack("=IHHII", 16 + len(body), kind, flags, self._sequence, 0) + body


def asking(*dumps: tuple[int, int]) -> RouteSocket:
    made = RouteSocket()
    made.close()
    kernel: Any = Kernel(*dumps)
    made._socket = kernel
    return made


def test_a_list_that_changed_while_it_was_read_is_read_again() -> None:
    """This also holds if only the last message says that the list changed."""
    assert [link.index for link in asking((INTERRUPTED, 0), (0, 0)).links()] == [7]
    with pytest.raises(OSError, match="five times"):
        asking(*[(INTERRUPTED, 0)] * 5).links()


def test_a_list_that_ends_in_an_error_is_none() -> None:
    with pytest.raises(OSError) as caught:  # noqa: PT011 - the number is what counts
        asking((0, errno.ENOMEM)).links()
    assert caught.value.errno == errno.ENOMEM


def test_only_the_addresses_of_the_last_listing_are_cached(monkeypatch: pytest.MonkeyPatch) -> None:
    route = asking()
    header = ADDRESS.pack(socket.AF_INET, 8, 0, 0, 1) + struct.pack("=HH", 8, IFA_LOCAL)

    def listing(*hosts: int) -> Any:
        dump = [(NEWADDR, header + bytes([127, 0, 0, host])) for host in hosts]
        monkeypatch.setattr(route, "_dump", lambda *_: dump)
        return route.addresses()

    kept, removed = listing(1, 2)
    assert [one.address for one in listing(3, 1)] == ["127.0.0.3", "127.0.0.1"]
    again = listing(1, 2)
    assert again == (kept, removed)
    assert again[0] is kept
    assert again[1] is not removed
