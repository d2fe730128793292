"""Removes and restores an interface's address with raw rtnetlink.

The dead-man switch uses this module. It depends only on the kernel, because it must work when
nothing else on this server does. The agent (`adapters.linux.netlink`) encodes its address requests
here too, so a restored address equals the original.
"""

import errno
import ipaddress
import os
import socket
import struct
from contextlib import suppress

NEWADDR, DELADDR = 20, 21
ERROR = 2
REQUEST, _ACK, _REPLACE, _CREATE = 0x1, 0x4, 0x100, 0x400
IFA_ADDRESS, IFA_LOCAL, _IFA_CACHEINFO, _IFA_FLAGS, IFA_PROTO = 1, 2, 6, 8, 11
HEADER = struct.Struct("=IHHII")
ADDRESS = struct.Struct("=BBBBi")
_NO_DAD = 0x02
_FOREVER = 0xFFFFFFFF
_TIMEOUT_S = 1.0

MARK = 0x63
"""The IFA_PROTO of the addresses that we add (kernel 5.18 and newer). No other program uses it."""

ALREADY_GONE = (errno.EADDRNOTAVAIL, errno.ENODEV)
"""The errors of a removal whose address, or link, does not exist."""


def add_request(address: str, prefix: int, index: int) -> tuple[int, int, bytes]:
    """Return the type, flags and body of a request that adds or refreshes an address with `MARK`.

    An IPv6 address skips the kernel's duplicate address detection, so it is usable at once. It is
    also marked as deprecated, so that this server never uses it for outgoing connections.
    """
    body = _body(address, prefix, index, _NO_DAD) + _attribute(IFA_PROTO, bytes([MARK]))
    if ipaddress.ip_address(address).version == 6:
        body += _attribute(_IFA_FLAGS, struct.pack("=I", _NO_DAD))
        body += _attribute(_IFA_CACHEINFO, struct.pack("=IIII", 0, _FOREVER, 0, 0))
    return NEWADDR, REQUEST | _ACK | _CREATE | _REPLACE, body


def remove_request(address: str, prefix: int, index: int) -> tuple[int, int, bytes]:
    """Return the type, flags and body of a request that removes an address."""
    return DELADDR, REQUEST | _ACK, _body(address, prefix, index, 0)


def keep_secondaries(interface: str) -> None:
    """Let the kernel keep the other IPv4 addresses of a subnet when its first one is removed.

    By default the kernel removes them all, even if other programs added them.

    Call this both before adding and before removing an address, because another program, or an
    agent of an older version, may have added it. If /proc/sys is read-only, this does nothing.
    """
    with (
        suppress(OSError),
        open(f"/proc/sys/net/ipv4/conf/{interface}/promote_secondaries", "w") as setting,
    ):
        setting.write("1")


def delete_address(address: str, interface: str) -> bool:
    """Delete `address` ("10.0.0.9/24") from `interface`. Return False if it was not there.

    Raises `OSError` if the kernel refuses, `ValueError` for a malformed address.
    """
    try:
        index = socket.if_nametoindex(interface)
    except OSError:
        return False
    keep_secondaries(interface)
    code = _request(*remove_request(*_split(address), index))
    if code in ALREADY_GONE:
        return False
    if code:
        raise OSError(code, f"cannot remove {address} from {interface}: {os.strerror(code)}")
    return True


def restore_address(address: str, interface: str) -> None:
    """Add a deleted address again in the way the agent adds it. It may exist already.

    Raises `OSError` if the kernel refuses, `ValueError` for a malformed address.
    """
    request = add_request(*_split(address), socket.if_nametoindex(interface))
    keep_secondaries(interface)
    code = _request(*request)
    if code:
        raise OSError(code, f"cannot put {address} back on {interface}: {os.strerror(code)}")


def _split(address: str) -> tuple[str, int]:
    parsed = ipaddress.ip_interface(address)
    return str(parsed.ip), parsed.network.prefixlen


def _body(address: str, prefix: int, index: int, flags: int) -> bytes:
    packed = ipaddress.ip_address(address).packed
    family = socket.AF_INET if len(packed) == 4 else socket.AF_INET6
    head = ADDRESS.pack(family, prefix, flags if len(packed) == 16 else 0, 0, index)
    return head + _attribute(IFA_LOCAL, packed) + _attribute(IFA_ADDRESS, packed)


def _attribute(kind: int, payload: bytes) -> bytes:
    head = struct.pack("=HH", 4 + len(payload), kind)
    return head + payload + b"\0" * (-len(payload) % 4)


def _request(kind: int, flags: int, body: bytes) -> int:
    """Send one request and return the error number of its acknowledgement (0: done)."""
    sequence = 1
    head = HEADER.pack(HEADER.size + len(body), kind, flags, sequence, 0)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as link:
        link.settimeout(_TIMEOUT_S)
        link.bind((0, 0))
        link.sendto(head + body, (0, 0))
        while True:
            answer = link.recv(8192)
            _, answer_kind, _, answer_sequence, _ = HEADER.unpack_from(answer)
            if answer_kind == ERROR and answer_sequence == sequence:
                (code,) = struct.unpack_from("=i", answer, HEADER.size)
                return -int(code)
