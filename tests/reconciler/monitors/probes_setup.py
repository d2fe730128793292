"""Setup that `test_probes.py` shares with other tests."""

import asyncio
import ssl
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from reconciler.runner.record import identify, stat_fields

DEADLINE_S = 60.0


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(DEADLINE_S):
        while not condition():  # noqa: ASYNC110 - other processes do not tell us
            await asyncio.sleep(0.01)


def is_alive(pid: int) -> bool:
    fields = stat_fields(pid)
    return identify(pid) is not None and fields is not None and fields[0] not in ("Z", "X")


def answer_of(status: str, body: bytes = b"all is well", *fields: str) -> bytes:
    lines = [f"HTTP/1.1 {status}", f"Content-Length: {len(body)}", *fields]
    return "\r\n".join(lines).encode() + b"\r\n\r\n" + body


def self_signed(directory: Path, site: str = "127.0.0.1") -> ssl.SSLContext:
    """Return a server's TLS context. Clients that trust the file `crt` trust this server."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, site)])
    now = datetime.now(UTC)
    is_address = site[0].isdigit()
    alternative = x509.IPAddress(ip_address(site)) if is_address else x509.DNSName(site)
    own = x509.SubjectAlternativeName([alternative])
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
        .not_valid_before(now - timedelta(hours=1))
        .not_valid_after(now + timedelta(hours=1))
        .add_extension(own, critical=False)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    plain = serialization.NoEncryption()
    (directory / "crt").write_bytes(certificate.public_bytes(pem))
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, plain)
    (directory / "key").write_bytes(private)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / "crt", directory / "key")
    return context
