"""Finds out by a TLS handshake which certificates a running etcd member accepts."""

import asyncio
import ssl
from pathlib import Path

from reconciler.decide.records.member_facts import MemberFacts
from reconciler.tls_trust import client_context

TIMEOUT_S = 10.0


async def accepts(host: str, port: int, ca: Path, certificate: Path, key: Path) -> bool | None:
    """Return whether a TLS server accepts this client certificate, or None if that is unknown."""
    try:
        context = client_context(str(ca))
        context.load_cert_chain(certificate, key)
        # In TLS 1.3 the client's handshake ends before the server has judged its certificate.
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        async with asyncio.timeout(TIMEOUT_S):
            _, writer = await asyncio.open_connection(host, port, ssl=context)
    except ssl.SSLError as error:
        return False if "ALERT" in (error.reason or "") else None
    except (OSError, TimeoutError):
        return None
    writer.transport.abort()
    return True


async def tested(member: MemberFacts | None, pki: Path) -> MemberFacts | None:
    """Test whether etcd's peer port accepts the agent's certificate although it is set not to.

    Return `member` with the result in `ignores_members_only`. The test is needed because etcd
    silently ignores configuration keys that it does not know.
    """
    if member is None or not member.members_only or not member.peer_addresses:
        return member
    files = pki / "ca.crt", pki / "agent.crt", pki / "agent.key"
    found = await accepts(member.peer_addresses[0], member.ports[1], *files)
    return member.model_copy(update={"ignores_members_only": found})
