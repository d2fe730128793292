"""Makes one member stand for election now, with the message that `etcdctl move-leader` ends in.

etcd offers that only through its leader, so this posts raft's `MsgTimeoutNow` to the member's peer
port. That is no public interface: it is used only with the releases that the tests run against.
"""

import asyncio
import ssl
from urllib.parse import urlsplit

from reconciler.adapters.etcd.endpoints import TlsFiles
from reconciler.adapters.etcd.wire import MemberStatus
from reconciler.ports.store import Unavailable

RELEASES = ("3.4.", "3.5.")
_TIMEOUT_NOW = 14


async def campaign(
    peer_url: str, member: MemberStatus, tls: TlsFiles | None, timeout_s: float
) -> None:
    """Return once the member has taken the message. Raises `Unavailable`.

    The message names the member's term, so raft drops it if an election has begun since.
    """
    if not member.version.startswith(RELEASES):
        raise Unavailable(f"an early election is not tested with etcd {member.version}")
    if member.applied < member.index:
        # It may count votes by an old list of members, and etcd 3.4 does not check that here.
        raise Unavailable(f"{peer_url} has not applied all that is committed")
    url = urlsplit(peer_url)
    body = _message(_TIMEOUT_NOW, member.header.member_id, member.leader_id, member.term)
    head = (
        f"POST /raft HTTP/1.0\r\nContent-Length: {len(body)}\r\n"
        f"X-Etcd-Cluster-ID: {member.header.cluster_id:x}\r\n"
        f"X-Server-Version: {member.version}\r\nX-Min-Cluster-Version: 3.0.0\r\n\r\n"
    )
    try:
        async with asyncio.timeout(timeout_s):
            secure = _context(tls) if tls else None
            reader, writer = await asyncio.open_connection(url.hostname, url.port, ssl=secure)
            try:
                writer.write(head.encode() + body)
                answer = await reader.readline()
            finally:
                writer.transport.abort()
    except (OSError, ValueError) as error:
        raise Unavailable(f"{peer_url}: {str(error) or 'no answer in time'}") from None
    if answer.split()[1:2] != [b"204"]:
        raise Unavailable(f"{peer_url} refused to stand for election: {answer[:80]!r}")


def _context(tls: TlsFiles) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(tls.ca)
    context.load_cert_chain(tls.cert, tls.key)
    return context


def _message(*values: int) -> bytes:
    """Return a protocol buffer whose first fields are these numbers: type, to, from and term."""
    data = bytearray()
    for field, value in enumerate(values, 1):
        groups = [value >> shift & 0x7F for shift in range(0, value.bit_length() or 1, 7)]
        data += bytes([field << 3, *(group | 0x80 for group in groups[:-1]), groups[-1]])
    return bytes(data)
