"""Addresses and neighbours of this server (`ports.host.Network`), with rtnetlink and raw frames.

All requests to the kernel run in one thread, one after the other. Other programs may hold the
kernel's routing lock for a long time. The single thread ensures that a request that has timed out
cannot take effect after a later one.
"""

import asyncio
import ctypes
import ipaddress
import select
import socket
import struct
from collections.abc import Awaitable, Callable, Iterable, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any, TypeVar

from reconciler.adapters.linux import frames
from reconciler.adapters.linux.atomic_file import json_files, read_json, write_json
from reconciler.adapters.linux.netlink import (
    Link,
    LinkStates,
    RouteSocket,
    notification_socket,
)
from reconciler.patience import awake_timeout
from reconciler.ports.driver import Permit, PermitExpired
from reconciler.ports.host import HeldAddress, HostError
from reconciler.pulse.rtnetlink import MARK, keep_secondaries

_T = TypeVar("_T")
_SO_ATTACH_FILTER = 26
REQUEST_TIMEOUT_S = 3.0
PROBES_IN_WINDOW = 3
LOOPBACK = "lo"


class LinuxNetwork:
    """Adds, removes and announces the floating IP addresses of this server.

    `<run directory>/addresses` records which resource added each address and at which epoch, so
    that a restarted agent knows it too.
    """

    def __init__(self, run_directory: Path) -> None:
        self._directory = run_directory / "addresses"
        self._records: dict[str, dict[str, Any]] | None = None
        self._thread = ThreadPoolExecutor(max_workers=1, thread_name_prefix="netlink")
        self._route: RouteSocket | None = None
        self._sender: socket.socket | None = None
        self._notices: socket.socket | None = None
        self._is_closed = False
        self._changes = 0  # counts the kernel's notices and our own records
        self._followed: tuple[int, tuple[HeldAddress, ...]] = (-1, ())
        # The last request to the thread, if it is a listing.
        self._listing: Future[tuple[HeldAddress, ...]] | None = None
        # Cached results of `_subnet` since the kernel's last notification.
        self._subnets: dict[tuple[str, str | None], HeldAddress] = {}
        self._links_seen = LinkStates()
        self._waiters: set[asyncio.Future[None]] = set()
        self._away: dict[asyncio.Future[None], str] = {}  # waiters in `back`, and their interfaces

    def close(self) -> None:
        """Close all sockets. The IP addresses remain on their interfaces."""
        self._is_closed = True
        if self._notices is not None:
            with suppress(RuntimeError):  # the loop may be closed already
                asyncio.get_running_loop().remove_reader(self._notices)
            self._notices.close()
        if self._sender is not None:
            self._sender.close()
        self._thread.submit(self._close_route)
        self._thread.shutdown(wait=True)

    async def addresses(self) -> tuple[HeldAddress, ...]:
        # A listing that has not begun yet is as fresh as a new one.
        listing = self._listing
        if listing is None or listing.running() or listing.done():
            listing = self._listing = self._thread.submit(self._list)
        return await _answer(asyncio.shield(asyncio.wrap_future(listing)))

    async def followed_addresses(self) -> tuple[HeldAddress, ...]:
        """Return this server's IP addresses from a cache, for callers that poll often.

        The cache is refreshed after each change.
        """
        self._listen()
        if self._followed[0] != (changes := self._changes):
            self._followed = changes, await self.addresses()
        return self._followed[1]

    async def carriers(self) -> Mapping[str, bool]:
        links = await self._in_thread(self._links)
        return {link.name: link.has_carrier for link in links.values()}

    async def interface_for(self, address: str) -> str | None:
        found = await self._subnet(address, None)
        return found.interface if found else None

    async def prefix_for(self, address: str, interface: str) -> int | None:
        found = await self._subnet(address, interface)
        return found.prefix if found else None

    async def add_address(self, address: str, interface: str, owner: str, permit: Permit) -> None:
        parsed = ipaddress.ip_interface(address)
        held = HeldAddress(str(parsed.ip), parsed.network.prefixlen, interface, owner, permit.epoch)
        await self._in_thread(lambda: self._add(held, permit))

    async def remove_address(self, held: HeldAddress) -> None:
        await self._in_thread(lambda: self._remove(held))

    async def disown_address(self, held: HeldAddress) -> None:
        # The record outranks the address's mark, which older kernels cannot remove.
        await self._in_thread(lambda: self._record(held.address, {"owner": None}))

    async def probe(self, address: str, interface: str, window_s: float = 0.03) -> str | None:
        if interface == LOOPBACK:
            return None
        own = {link.mac for link in await self._in_thread(lambda: self._kernel().links())}
        loop = asyncio.get_running_loop()
        packets = _bound_packet_socket(address, interface)
        try:
            async with asyncio.timeout(window_s + REQUEST_TIMEOUT_S):
                mac = await _first_user(loop, packets, address, own, window_s)
        except OSError as error:
            raise HostError(f"can't probe {address} on {interface}: {error.strerror}") from error
        finally:
            # Closing waits for all processors (8 ms measured), so do not do it in the event loop.
            loop.run_in_executor(None, packets.close)
        return frames.mac_text(mac) if mac else None

    async def announce(self, address: str, interface: str) -> None:
        if interface == LOOPBACK:
            return
        try:
            if self._sender is None:
                self._sender = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
                self._sender.setblocking(False)
            self._sender.bind((interface, 0))
            mac = self._sender.getsockname()[4]
            for frame in frames.announcement_frames(mac, _plain(address)):
                self._sender.send(frame)
        except OSError as error:
            raise HostError(f"can't announce {address} on {interface}: {error.strerror}") from error

    async def accepts(self, address: str, port: int, timeout_s: float) -> bool:
        try:
            async with asyncio.timeout(timeout_s):
                _, writer = await asyncio.open_connection(address, port)
        except (OSError, TimeoutError):
            return False
        writer.close()
        with suppress(OSError):
            await writer.wait_closed()
        return True

    async def changed(self) -> None:
        self._listen()
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiters.add(waiter)
        try:
            await waiter
        finally:
            self._waiters.discard(waiter)

    async def back(self, interface: str) -> None:
        self._listen()
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._away[waiter] = interface
        try:
            await waiter
        finally:
            del self._away[waiter]

    def heard_again(self) -> None:
        """Wake the tasks that wait in `back` for the network to recover.

        Call this when another server is reachable again, because clients may then be reachable too.
        """
        _wake(self._away)

    def _listen(self) -> None:
        if self._is_closed:  # a waiter would leave an open socket behind
            raise HostError("the agent's network adapter is closed")
        if self._notices is not None:
            return
        try:
            self._notices = notification_socket()
        except OSError as error:
            raise HostError(f"rtnetlink: {error.strerror}") from error
        asyncio.get_running_loop().add_reader(self._notices, self._on_notice, self._notices)

    def _on_notice(self, notices: socket.socket) -> None:
        self._changes += 1
        back: set[int] = set()
        self._subnets = {}
        try:
            while True:
                back |= self._links_seen.back(notices.recv(1 << 16))
        except BlockingIOError:
            pass
        except OSError:  # the buffer was full (ENOBUFS), so any notice may be lost
            _wake(self._away)
        _wake(self._waiters)
        if back:
            names = {name for index, name in socket.if_nameindex() if index in back}
            _wake([waiter for waiter, interface in self._away.items() if interface in names])

    async def _subnet(self, address: str, interface: str | None) -> HeldAddress | None:
        """Return the narrowest local subnet containing `address`. Ignore floating addresses."""
        self._listen()
        known = self._subnets  # a notice during the listing replaces it, and so drops the result
        if (address, interface) in known and not self._has_notice():
            return known[address, interface]
        plain = ipaddress.ip_address(_plain(address))
        candidates = [
            held
            for held in await self.addresses()
            if held.owner is None and held.address != str(plain)
            if interface is None or held.interface == interface
            if plain in ipaddress.ip_interface(f"{held.address}/{held.prefix}").network
        ]
        found = max(candidates, key=lambda held: held.prefix, default=None)
        if found is not None:
            known[address, interface] = found
        return found

    def _has_notice(self) -> bool:
        """Return whether an unread netlink notification of a link or address change is waiting."""
        poller = select.poll()
        if self._notices is not None:
            poller.register(self._notices, select.POLLIN)
        return bool(poller.poll(0))

    async def _in_thread(self, work: Callable[[], _T]) -> _T:
        self._listing = None
        return await _answer(asyncio.get_running_loop().run_in_executor(self._thread, work))

    # Everything below runs in the one thread.

    def _kernel(self) -> RouteSocket:
        if self._route is None:
            self._route = RouteSocket()
        return self._route

    def _close_route(self) -> None:
        if self._route is not None:
            self._route.close()

    def _links(self) -> dict[int, Link]:
        return {link.index: link for link in self._kernel().links()}

    def _list(self) -> tuple[HeldAddress, ...]:
        links = self._links()
        records = self._known()
        return tuple(
            HeldAddress(found.address, found.prefix, links[found.index].name, *ownership)
            for found in self._kernel().addresses()
            if found.index in links
            if (ownership := _ownership(records.get(found.address), found.protocol))
        )

    def _add(self, held: HeldAddress, permit: Permit) -> None:
        index = self._index(held.interface)
        if index is None:
            raise HostError(f"there is no interface {held.interface} on this server")
        before = self._known().get(held.address)
        # Record it first: an address without a record would look as if it had been added manually.
        self._record(held.address, {"owner": held.owner, "epoch": held.epoch})
        keep_secondaries(held.interface)
        try:
            permit.check()
            self._kernel().add(held.address, held.prefix, index)
        except BaseException:  # in any case the address was not added
            self._record(held.address, before)
            raise
        if not permit.is_valid():
            self._remove(held)
            raise PermitExpired(
                "this server lost the right to run the group, so it removed the address again"
            )

    def _remove(self, held: HeldAddress) -> None:
        index = self._index(held.interface)
        if index is not None:
            keep_secondaries(held.interface)
            self._kernel().remove(held.address, held.prefix, index)
        self._record(held.address, None)

    def _index(self, interface: str) -> int | None:
        return next((i for i, link in self._links().items() if link.name == interface), None)

    def _known(self) -> dict[str, dict[str, Any]]:
        if self._records is None:
            contents = (read_json(path) for path in json_files(self._directory))
            self._records = {str(c["address"]): c for c in contents if c and "address" in c}
        return self._records

    def _record(self, address: str, ownership: dict[str, Any] | None) -> None:
        self._changes += 1
        path = self._directory / f"{address.replace(':', '_')}.json"
        if ownership is None:
            self._known().pop(address, None)
            path.unlink(missing_ok=True)
            return
        self._known()[address] = {**ownership, "address": address}
        write_json(path, self._known()[address])


async def _answer(request: Awaitable[_T]) -> _T:
    try:
        async with awake_timeout(REQUEST_TIMEOUT_S):
            return await request
    except TimeoutError:
        raise HostError("a netlink request to the kernel timed out") from None
    except OSError as error:
        raise HostError(f"rtnetlink: {error.strerror or error}") from error


def _wake(waiters: Iterable[asyncio.Future[None]]) -> None:
    for waiter in waiters:
        if not waiter.done():
            waiter.set_result(None)


def _plain(address: str) -> str:
    return str(ipaddress.ip_interface(address).ip)


def _ownership(record: dict[str, Any] | None, protocol: int) -> tuple[str | None, int | None]:
    if record is not None:
        return record.get("owner"), record.get("epoch")
    return ("" if protocol == MARK else None), None


def _bound_packet_socket(address: str, interface: str) -> socket.socket:
    packets = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    try:
        packets.setblocking(False)
        kind = frames.ethertype(address)
        if kind == frames.ETHERTYPE_IPV6:
            _attach_filter(packets, frames.ADVERTISEMENTS_ONLY)
        packets.bind((interface, kind))
    except OSError as error:
        packets.close()
        raise HostError(f"can't probe {address} on {interface}: {error.strerror}") from error
    return packets


def _attach_filter(packets: socket.socket, steps: tuple[tuple[int, int, int, int], ...]) -> None:
    program = b"".join(struct.pack("=HBBI", *step) for step in steps)
    memory = ctypes.create_string_buffer(program)
    packed = struct.pack("@HP", len(steps), ctypes.addressof(memory))
    packets.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, packed)


async def _first_user(
    loop: asyncio.AbstractEventLoop,
    packets: socket.socket,
    address: str,
    own: set[bytes],
    window_s: float,
) -> bytes | None:
    """Probe for an IP address, and return the MAC of the first machine that uses it, or None.

    Probes are spread over the first two thirds of `window_s`. Replies are awaited until its end.
    """
    ask = frames.probe_frame(packets.getsockname()[4], address)
    begin = loop.time()
    sends = [
        begin + window_s * number * 2 / 3 / PROBES_IN_WINDOW for number in range(PROBES_IN_WINDOW)
    ]
    while (now := loop.time()) < begin + window_s or sends:
        if sends and now >= sends[0]:
            await loop.sock_sendall(packets, ask)
            sends.pop(0)
            continue
        until = sends[0] if sends else begin + window_s
        try:
            async with asyncio.timeout_at(until):
                frame = await loop.sock_recv(packets, 2048)
        except TimeoutError:
            continue
        mac = frames.user_of(frame, address)
        if mac is not None and mac not in own:
            return mac
    return None
