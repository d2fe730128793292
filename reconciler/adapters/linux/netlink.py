"""The few rtnetlink messages that floating addresses need, on a raw socket.

This is synchronous on purpose. The kernel answers such a message before `send` returns, so the
permit can be checked right before it. `network.py` calls this in its own thread.
"""

import errno
import ipaddress
import os
import socket
import struct
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Self

from reconciler.pulse.rtnetlink import (
    ADDRESS,
    ALREADY_GONE,
    ERROR,
    HEADER,
    IFA_ADDRESS,
    IFA_LOCAL,
    IFA_PROTO,
    NEWADDR,
    REQUEST,
    add_request,
    remove_request,
)

NEWLINK, DELLINK, GETLINK = 16, 17, 18
GETADDR = 22
_DONE = 3
_DUMP = 0x300
_DUMP_INTERRUPTED = 0x10
_IFLA_ADDRESS, _IFLA_IFNAME, _IFLA_MASTER, _IFLA_PROTINFO = 1, 3, 10, 12
_IFLA_BRPORT_STATE, _FORWARDING = 1, 3
_RUNNING, _LOWER_UP = 0x40, 0x10000
_SCOPE_LINK = 253
_LINK = struct.Struct("=BxHiII")
_GROUPS = 0x1 | 0x10 | 0x100  # link, IPv4 address, IPv6 address

DUMP_TRIES = 5


@dataclass(frozen=True, slots=True)
class KernelAddress:
    """One address as the kernel lists it.

    `protocol` identifies the program that added the address. It is `MARK` for the cluster's
    addresses.
    """

    address: str
    prefix: int
    index: int
    protocol: int
    is_link_local: bool


@dataclass(frozen=True, slots=True)
class Link:
    """One network interface."""

    index: int
    name: str
    mac: bytes
    has_carrier: bool


class RouteSocket:
    """Sends rtnetlink requests to the kernel, in this network namespace.

    Every call ends within `timeout_s`, and raises `OSError` with the kernel's error number.
    """

    def __init__(self, timeout_s: float = 2.0) -> None:
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE)
        self._socket.settimeout(timeout_s)
        self._socket.bind((0, 0))
        self._sequence = int.from_bytes(os.urandom(3), "big")
        self._parsed: dict[bytes, KernelAddress | None] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._socket.close()

    def addresses(self) -> tuple[KernelAddress, ...]:
        body = ADDRESS.pack(socket.AF_UNSPEC, 0, 0, 0, 0)
        payloads = [payload for kind, payload in self._dump(GETADDR, body) if kind == NEWADDR]
        # The same addresses are listed every second. Only the last listing is cached, because a
        # payload contains timestamps and never recurs after its address was removed.
        self._parsed = {one: self._parsed.get(one) or _parse_address(one) for one in payloads}
        return tuple(found for one in payloads if (found := self._parsed[one]) is not None)

    def links(self) -> tuple[Link, ...]:
        body = _LINK.pack(socket.AF_UNSPEC, 0, 0, 0, 0)
        answers = self._dump(GETLINK, body)
        return tuple(_parse_link(payload) for kind, payload in answers if kind == NEWLINK)

    def add(self, address: str, prefix: int, index: int) -> None:
        """Add or refresh an IP address on an interface, and tag it as the cluster's with `MARK`."""
        self._command(*add_request(address, prefix, index))

    def remove(self, address: str, prefix: int, index: int) -> None:
        """Remove an IP address. It is no error if the address or its interface is already gone."""
        try:
            self._command(*remove_request(address, prefix, index))
        except OSError as error:
            if error.errno not in ALREADY_GONE:
                raise

    def _command(self, kind: int, flags: int, body: bytes) -> None:
        for _ in self._ask(kind, flags, body):
            pass

    def _dump(self, kind: int, body: bytes) -> list[tuple[int, bytes]]:
        for _ in range(DUMP_TRIES):
            answers = list(self._ask(kind, REQUEST | _DUMP, body))
            if not any(flags & _DUMP_INTERRUPTED for _, flags, _ in answers):
                return [(answer, payload) for answer, _, payload in answers]
        raise OSError(errno.EBUSY, "the netlink dump was interrupted five times in a row")

    def _ask(self, kind: int, flags: int, body: bytes) -> Iterator[tuple[int, int, bytes]]:
        self._sequence = (self._sequence + 1) & 0xFFFFFFFF
        header = HEADER.pack(HEADER.size + len(body), kind, flags, self._sequence, 0)
        self._socket.send(header + body)
        while True:
            for answer, its_flags, sequence, payload in _messages(self._socket.recv(1 << 17)):
                if sequence != self._sequence:
                    continue  # a late answer to a request that timed out
                if answer in (_DONE, ERROR):
                    code = -struct.unpack_from("=i", payload)[0] if len(payload) >= 4 else 0
                    if code:
                        raise OSError(code, os.strerror(code))
                yield answer, its_flags, payload  # the flags of the last answer count too
                if answer in (_DONE, ERROR):
                    return


class LinkStates:
    """Tracks which links carry traffic, from the messages on a `notification_socket`."""

    def __init__(self) -> None:
        self._carries: dict[tuple[int, int], bool] = {}  # by family: a bridge also reports ports

    def back(self, notices: bytes) -> set[int]:
        """Process the kernel's link notifications, and return the indexes of links that came up.

        A link came up if it carries traffic now, and was down or unknown before. The bridge or bond
        that such a link belongs to is included.
        """
        found: set[int] = set()
        for kind, _, _, payload in _messages(notices):
            if kind not in (NEWLINK, DELLINK):
                continue
            family, _, index, flags, _ = _LINK.unpack_from(payload)
            if kind == DELLINK:
                self._carries.pop((family, index), None)
                continue
            values = _attributes(payload[_LINK.size :])
            carries = _has_carrier(flags)
            if family == socket.AF_BRIDGE:
                state = _attributes(values.get(_IFLA_PROTINFO, b"")).get(_IFLA_BRPORT_STATE, b"\0")
                carries = carries and state[0] == _FORWARDING
            if carries and not self._carries.get((family, index)):
                found |= {index, int.from_bytes(values.get(_IFLA_MASTER, b""), sys.byteorder)}
            self._carries[family, index] = carries
        return found - {0}


def notification_socket() -> socket.socket:
    """Return a non-blocking socket that becomes readable when a link or an address changes."""
    notices = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE)
    notices.setblocking(False)
    notices.bind((0, _GROUPS))
    return notices


def _attributes(data: bytes) -> dict[int, bytes]:
    found: dict[int, bytes] = {}
    while len(data) >= 4:
        length, kind = struct.unpack_from("=HH", data)
        if length < 4:
            break
        found[kind & 0x3FFF] = data[4:length]
        data = data[(length + 3) & ~3 :]
    return found


def _messages(data: bytes) -> Iterator[tuple[int, int, int, bytes]]:
    while len(data) >= HEADER.size:
        length, kind, flags, sequence, _ = HEADER.unpack_from(data)
        if length < HEADER.size:
            return
        yield kind, flags, sequence, data[HEADER.size : length]
        data = data[(length + 3) & ~3 :]


def _parse_address(payload: bytes) -> KernelAddress | None:
    family, prefix, _, scope, index = ADDRESS.unpack_from(payload)
    if family not in (socket.AF_INET, socket.AF_INET6):
        return None
    values = _attributes(payload[ADDRESS.size :])
    packed = values.get(IFA_LOCAL) or values.get(IFA_ADDRESS)
    if packed is None:
        return None
    return KernelAddress(
        address=str(ipaddress.ip_address(packed)),
        prefix=prefix,
        index=index,
        protocol=values.get(IFA_PROTO, b"\0")[0],
        is_link_local=scope == _SCOPE_LINK,
    )


def _parse_link(payload: bytes) -> Link:
    _, _, index, flags, _ = _LINK.unpack_from(payload)
    values = _attributes(payload[_LINK.size :])
    name = values.get(_IFLA_IFNAME, b"").rstrip(b"\0").decode(errors="replace")
    return Link(index, name, values.get(_IFLA_ADDRESS, b""), _has_carrier(flags))


def _has_carrier(flags: int) -> bool:
    return flags & (_RUNNING | _LOWER_UP) == _RUNNING | _LOWER_UP
