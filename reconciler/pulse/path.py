"""Sends and receives heartbeats on one network, using UDP with kernel receive timestamps."""

import errno
import ipaddress
import socket
import struct
from collections import Counter
from collections.abc import Iterator

from reconciler.pulse.packet import MAX_ON_NETWORKS
from reconciler.pulse.settings import PathSettings

_SO_TIMESTAMPNS = 35
_IP_FREEBIND = 15
_IPV6_FREEBIND = 78
_CLASS_SELECTOR_6 = 0xC0  # network control: some switches give these packets priority
_SO_SNDBUFFORCE, _SO_RCVBUFFORCE = 32, 33
_RECEIVE_BUFFER = 1 << 20
_RECEIVED_OF_PEER = 32 << 10
# Datagrams for a dead server wait for address resolution, and fill our buffer meanwhile.
_WAITING_FOR_PEER = 256 << 10
_TIMESPEC = struct.Struct("=qq")
_ANCILLARY = socket.CMSG_SPACE(16)


class HeartbeatPath:
    """A UDP socket for heartbeats, bound to this server's address in one network.

    It can be bound even before that address is configured.
    """

    def __init__(self, name: str, settings: PathSettings) -> None:
        """Open the socket. Raises `OSError` if the port is taken."""
        self.name = name
        self.settings = settings
        self.errors: Counter[str] = Counter()
        self.problem = ""
        self._drained_at = 0.0
        version = ipaddress.ip_address(settings.address).version
        family = socket.AF_INET if version == 4 else socket.AF_INET6
        self._socket = socket.socket(family, socket.SOCK_DGRAM)
        try:
            self._prepare(version)
            self._socket.bind((settings.address, settings.port))
        except OSError:
            self._socket.close()
            raise

    def _prepare(self, version: int) -> None:
        sock = self._socket
        sock.setblocking(False)
        sock.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMPNS, 1)
        peers = max(1, len(self.settings.peers))
        for forced, limited, size in (
            (_SO_RCVBUFFORCE, socket.SO_RCVBUF, max(_RECEIVE_BUFFER, peers * _RECEIVED_OF_PEER)),
            (_SO_SNDBUFFORCE, socket.SO_SNDBUF, peers * _WAITING_FOR_PEER),
        ):
            try:
                sock.setsockopt(socket.SOL_SOCKET, forced, size)
            except PermissionError:
                sock.setsockopt(socket.SOL_SOCKET, limited, size)
        if version == 4:
            sock.setsockopt(socket.IPPROTO_IP, _IP_FREEBIND, 1)
            sock.setsockopt(socket.IPPROTO_IP, socket.IP_TOS, _CLASS_SELECTOR_6)
        else:
            sock.setsockopt(socket.IPPROTO_IPV6, _IPV6_FREEBIND, 1)
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_TCLASS, _CLASS_SELECTOR_6)

    def fileno(self) -> int:
        return self._socket.fileno()

    def send(self, peer: str, datagram: bytes) -> None:
        """Send a datagram to one peer. Network errors are counted instead of being raised."""
        try:
            self._socket.sendto(datagram, self.settings.peers[peer])
        except OSError as error:
            self.errors[errno.errorcode.get(error.errno or 0, "other")] += 1

    def drain(self, now: float, realtime: float) -> Iterator[tuple[bytes, float]]:
        """Yield everything that arrived before `now`, each with its arrival on CLOCK_MONOTONIC.

        `realtime` is CLOCK_REALTIME at `now`. The iteration stops at the first datagram that
        arrived later, so a flood of datagrams cannot keep it running.
        """
        since, self._drained_at = self._drained_at, now
        while True:
            try:
                datagram, ancillary, _, _ = self._socket.recvmsg(MAX_ON_NETWORKS, _ANCILLARY)
            except BlockingIOError:
                return
            except OSError as error:
                self.errors[errno.errorcode.get(error.errno or 0, "other")] += 1
                return
            stamp = _stamp(ancillary)
            yield datagram, arrival(stamp, now, realtime, since)
            if stamp is not None and stamp > realtime:
                return

    def close(self) -> None:
        self._socket.close()


def arrival(stamp: float | None, now: float, realtime: float, since: float) -> float:
    """Convert the kernel's arrival time `stamp` from CLOCK_REALTIME to CLOCK_MONOTONIC.

    The result is limited to the range from `since`, the time of the previous read, to `now`.
    Otherwise a change of the wall clock could make a dead peer look alive, or an old heartbeat look
    new.
    """
    if stamp is None:
        return now
    at = now - (realtime - stamp)
    return at if since <= at <= now else min(max(at, since), now)


def _stamp(ancillary: list[tuple[int, int, bytes]]) -> float | None:
    for level, kind, data in ancillary:
        if level == socket.SOL_SOCKET and kind == _SO_TIMESTAMPNS and len(data) >= 16:
            seconds, nanoseconds = _TIMESPEC.unpack_from(data)
            stamp: float = seconds + nanoseconds / 1e9
            return stamp
    return None
