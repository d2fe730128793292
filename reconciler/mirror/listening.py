"""Accepts connections on the secondary, which replicates from one primary at a time.

Called by `engine`. A connection without the mirror's key is refused before anything changes. A
primary with an older epoch is refused, and told the epoch that this side has seen. An authenticated
connection with the same or a newer epoch replaces the current one.
"""

import json
import secrets
import socket
import zlib
from collections.abc import Callable
from contextlib import suppress

from reconciler.mirror.added_range import Scanning
from reconciler.mirror.blank_scan import BlankScan
from reconciler.mirror.channel import Channel, KeepAlive, at_once, widen
from reconciler.mirror.content import MIB, SCAN_BYTES, describe
from reconciler.mirror.polling import Poll
from reconciler.mirror.secondary import Refused, Secondary
from reconciler.mirror.settings import Settings, proof, proves
from reconciler.mirror.side import Disk, grow
from reconciler.mirror.streams import stream_of
from reconciler.mirror.wire import VERSION, Message, Op, ProtocolError, to_json

HANDSHAKE_S = 5.0
SLOW_FACTOR = 3.0
"""The secondary's timeout is longer than the primary's by this factor, since no request waits here.
"""

MAX_HANDSHAKES = 4
"""Number of connections that may be in their handshake at once."""


class IncomingPeer:
    """One incoming connection from a peer that wants to replicate to this side."""

    def __init__(self, owner: "Listening", connection: socket.socket) -> None:
        """Start the handshake. Raises `OSError` if the certificates cannot be used."""
        self._owner = owner
        timeout = max(HANDSHAKE_S, owner.settings.timeout_s * SLOW_FACTOR)
        at_once(connection, timeout)
        stream = stream_of(connection, owner.settings.pki, serves=True)
        self.channel = Channel(
            stream,
            owner.poll,
            self._message,
            self._gone,
            timeout_s=timeout,
            ping_s=owner.settings.ping_s,
        )
        # The primary must not grow beyond the size of this side.
        self.channel.ping = lambda: to_json({"size": owner.disk.metadata.header.size})
        self.session: Secondary | None = None
        self.data_as_of = 0.0
        self.checks_growth = False
        self._nonce = secrets.token_hex(16)
        self._their_nonce, self._server, self._epoch, self._size = "", "", 0, 0

    def _message(self, message: Message) -> None:
        session = self.session
        if session is not None:
            if message.op is Op.WRITE or message.op is Op.COPY:
                self._write(session, message)
            else:
                self._apply(session, message)
        elif message.op is Op.HELLO:
            self._hello(message)
        elif message.op is Op.PROVE:
            self._prove(message)
        elif message.op is not Op.PING:
            raise ProtocolError(f"a {message.op.name} message arrived before the handshake")

    def _hello(self, message: Message) -> None:
        found = message.json()
        if found.get("version") != VERSION:
            raise ProtocolError(f"expected protocol version {VERSION}, got {found.get('version')}")
        if found.get("resource") != self._owner.settings.resource:
            raise ProtocolError(f"the other side replicates {found.get('resource')}")
        self._server, self._epoch = str(found["server"]), int(found["epoch"])
        self._their_nonce, self._size = str(found["nonce"]), int(found.get("size", 0))
        self.checks_growth = bool(found.get("checks_growth"))
        self.channel.send(Op.CHALLENGE, to_json({"nonce": self._nonce}))

    def _prove(self, message: Message) -> None:
        settings = self._owner.settings
        keys, found = settings.keys(), str(message.json().get("proof", ""))
        bound = (settings.resource, self._epoch, self._nonce, self._their_nonce)
        if not self._their_nonce or not proves(keys, found, "source", *bound):
            raise ProtocolError("the other side does not have the mirror's key")
        session = self._owner.admit(self, self._epoch, self._server, self._size)
        if isinstance(session, Refused):
            refusal = {
                "reason": str(session),
                "floor": session.floor,
                "proof": proof(keys[0], "target", *bound),
            }
            self.channel.send(Op.REFUSED, to_json(refusal))
            self.channel.push()
            return
        header, dirty, blank = session.state()
        state = {
            "header": header.to_json(),
            "blank": blank,
            "proof": proof(keys[0], "target", *bound),
            "server": settings.server,
            "guards_data": True,
            "unpacks": ["zlib"],
        }
        text = json.dumps(state).encode()
        payload = len(text).to_bytes(4, "little") + text + zlib.compress(dirty, 1)
        self.session = session
        self.channel.send(Op.STATE, payload)

    def _write(self, session: Secondary, message: Message) -> None:
        try:
            session.write(message)
        except OSError as error:
            self._failed(error)
        else:
            self._owner.acknowledge(self.channel, message.seq)

    def _failed(self, error: OSError) -> None:
        self._owner.disk_failed(str(error))
        self.channel.gone(f"the disk failed: {error}")

    def _apply(self, session: Secondary, message: Message) -> None:
        op = message.op
        if op is Op.PING:
            if message.payload:
                self.data_as_of = float(message.json().get("wall", 0.0))
            return
        if op is Op.CHECK:
            if session.differs(message):
                self.channel.send(Op.DIFFERS, offset=message.offset, seq=message.seq)
            self.channel.send(Op.ACK, seq=message.seq)
            return
        self._owner.keep_alive.begin(self.channel)
        try:
            session.apply(message)
        except OSError as error:
            self._failed(error)
            return
        finally:
            self._owner.keep_alive.end()
        self._owner.acknowledge(self.channel, message.seq)

    def _gone(self, reason: str) -> None:
        self._owner.left(self, reason)


class Listening:
    """Accepts and tracks the incoming replication connections of one mirror.

    The callback `why_not` returns why this side may not be a secondary now, or None if it may.
    """

    def __init__(
        self,
        settings: Settings,
        disk: Disk,
        poll: Poll,
        keep_alive: KeepAlive,
        why_not: Callable[[], Refused | None],
        tell: Callable[..., None],
        disk_failed: Callable[[str], None],
    ) -> None:
        self.settings, self.disk, self.poll = settings, disk, poll
        self.keep_alive, self._why_not, self._tell = keep_alive, why_not, tell
        self.disk_failed = disk_failed
        self.incoming: dict[int, IncomingPeer] = {}
        self.current: IncomingPeer | None = None
        self._ack: tuple[Channel, int] | None = None
        self.applied = 0  # since the engine last read it
        self.sockets: dict[int, socket.socket] = {}
        self.failure = ""
        self.scan: BlankScan | None = None
        self._is_scanning = False

    def open(self) -> None:
        """Listen on each configured address that exists. Call it again to add new addresses."""
        self.failure = ""
        bound = {found.getsockname()[0] for found in self.sockets.values()}
        for address in self.settings.listen:
            if address in bound:
                continue
            family = socket.AF_INET6 if ":" in address else socket.AF_INET
            try:
                listener = socket.create_server((address, self.settings.port), family=family)
            except OSError as error:
                self.failure = f"{address}: {error.strerror}"
                continue
            listener.setblocking(False)
            widen(listener)
            fd = listener.fileno()
            self.sockets[fd] = listener
            self.poll.register(fd, self._acceptor(listener))

    def _acceptor(self, listener: socket.socket) -> Callable[[int], None]:
        def accept(_: int) -> None:
            try:
                connection, _from = listener.accept()
            except OSError:
                return
            if len(self.incoming) > MAX_HANDSHAKES:
                connection.close()
                return
            try:
                peer = IncomingPeer(self, connection)
            except OSError as error:
                connection.close()
                self.failure = f"the certificates cannot be used: {error}"
                return
            self.incoming[peer.channel.fd] = peer

        return accept

    def admit(self, peer: IncomingPeer, epoch: int, server: str, size: int) -> Secondary | Refused:
        """Accept an authenticated peer as the primary, or return the refusal.

        If the peer is larger, this side grows to the same size.
        """
        self.keep_alive.begin(peer.channel)  # the check of the seal reads the disk
        try:
            refusal = self._why_not()
        finally:
            self.keep_alive.end()
        refusal = refusal or self._unknown_data(peer.channel, size)
        if refusal is not None:
            return refusal
        try:
            session = Secondary(self.disk, epoch, server, size)
            if grow(self.disk, size):
                self._tell("mirror_grown", size=size)
        except Refused as error:
            return error
        except Scanning as scan:
            return Refused(f"{self.settings.server} must grow: {scan}", 0)
        except OSError as error:
            reason = f"this side cannot grow to the primary's {size} bytes: {error}"
            return Refused(reason, self.disk.metadata.header.floor)
        if self.current is not None:
            if self.current.session is not None and epoch < self.current.session.epoch:
                return Refused(
                    "a primary with a newer epoch is connected", self.current.session.epoch
                )
            self.dismiss("a newer connection replaced this one")
        self.current = peer
        return session

    def continue_scan(self) -> bool:
        """Scan a little more of the disk for existing data before a first copy overwrites it.

        Return whether more remains to be scanned.
        """
        if self._is_scanning and self.scan is not None:
            self._is_scanning = False
            if self._needs_scan() and self._why_not() is None:
                with suppress(OSError):  # the next admission reads there again, and reports it
                    self.scan.advance(self.disk.data, MIB)
                    self._is_scanning = not self.scan.is_finished
        return self._is_scanning

    def _needs_scan(self) -> bool:
        header = self.disk.metadata.header
        return header.fresh and not header.discard

    def _unknown_data(self, channel: Channel, size: int) -> Refused | None:
        """Refuse a first copy over existing data, unless an operator has discarded that data."""
        if not self._needs_scan():
            return None
        size = max(size, self.disk.metadata.header.size)
        if self.scan is None or self.scan.size != size:
            self.scan = BlankScan(size)
        scan, found = self.scan, ""
        self.keep_alive.begin(channel)  # on a slow disk, every handshake would time out
        try:
            if not self._is_scanning and not (found := describe(self.disk.data)):
                scan.advance(self.disk.data, MIB if scan.offset else SCAN_BYTES)
                found = scan.found
        except OSError as error:
            return Refused(f"the secondary's disk cannot be read: {error}", 0)
        finally:
            self.keep_alive.end()
        self._is_scanning = not found and not scan.is_blank
        if self._is_scanning:
            return Refused(f"{self.settings.server} {scan.progress}", 0)
        if not found:
            return None
        return Refused(
            f"{self.settings.server} holds data that is not from this mirror ({found}); only "
            "`clusterctl mirror discard` lets it be overwritten",
            0,
        )

    def dismiss(self, reason: str) -> None:
        """Disconnect from the primary. Messages that are still in transit are not applied."""
        peer, self.current = self.current, None
        if peer is not None:
            self.incoming.pop(peer.channel.fd, None)
            peer.channel.close()
            self._tell("mirror_source_left", reason=reason)

    def left(self, peer: IncomingPeer, reason: str) -> None:
        self.incoming.pop(peer.channel.fd, None)
        if self.current is peer:
            self.current = None
            self._tell("mirror_source_left", reason=reason)
        else:
            self._tell("mirror_stranger_left", reason=reason)

    def acknowledge(self, channel: Channel, seq: int) -> None:
        """Record the sequence number to acknowledge.

        One message in each iteration of the loop acknowledges everything up to that number.
        """
        self.applied += 1
        self._ack = (channel, seq)

    def push(self) -> None:
        if self._ack is not None:
            channel, seq = self._ack
            self._ack = None
            channel.send(Op.ACK, seq=seq)
        for peer in self.incoming.values():
            peer.channel.push()

    def close(self) -> None:
        for peer in tuple(self.incoming.values()):
            peer.channel.close()
        self.incoming.clear()
        for fd, listener in self.sockets.items():
            self.poll.unregister(fd)
            listener.close()
        self.sockets.clear()
