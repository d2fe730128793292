"""The kernel's receive times, converted to our own clock."""

import select
import socket
from contextlib import closing

from hypothesis import given
from hypothesis import strategies as st

from reconciler.pulse.path import _SO_SNDBUFFORCE, HeartbeatPath, arrival
from reconciler.pulse.settings import PathSettings

times = st.floats(-1e9, 1e9, allow_nan=False)


def test_a_datagram_that_waited_arrived_when_the_kernel_got_it() -> None:
    assert arrival(stamp=1000.0, now=50.0, realtime=1000.25, since=40.0) == 49.75


def test_without_a_stamp_it_arrived_now() -> None:
    assert arrival(stamp=None, now=50.0, realtime=1000.0, since=40.0) == 50.0


@given(stamp=times, realtime=times, now=st.floats(0, 1e6), waited=st.floats(0, 1e3))
def test_whatever_the_wall_clock_does_the_arrival_is_since_the_last_drain(
    stamp: float, realtime: float, now: float, waited: float
) -> None:
    since = now - waited
    assert since <= arrival(stamp, now, realtime, since) <= now


def test_a_heartbeat_that_names_hundreds_of_servers_arrives_whole() -> None:
    with closing(HeartbeatPath("a", PathSettings("127.0.0.1", 0, {}))) as path:
        with socket.socket(type=socket.SOCK_DGRAM) as sender:
            sender.sendto(bytes(34_000), path._socket.getsockname())
        select.select([path], [], [], 10)
        assert [len(datagram) for datagram, _ in path.drain(0, 0)] == [34_000]


def test_the_send_buffer_has_room_for_what_waits_for_dead_peers() -> None:
    peers = {f"n{number}": ("127.0.0.1", 0) for number in range(32)}
    needed = len(peers) * 212_992  # what the kernel queues for one address: unres_qlen_bytes
    with socket.socket(type=socket.SOCK_DGRAM) as other:
        try:
            other.setsockopt(socket.SOL_SOCKET, _SO_SNDBUFFORCE, needed)
        except PermissionError:  # then as much as this process can get
            other.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, needed)
        possible = other.getsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF)
    with closing(HeartbeatPath("a", PathSettings("127.0.0.1", 0, peers))) as path:
        assert path._socket.getsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF) >= min(needed, possible)
