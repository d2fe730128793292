"""Runs the cluster's own certificate authority: keys, signing requests and certificates.

Used by init, join and the enrolment service.

A certificate's private key is generated on the server that uses it, and never leaves that server. A
joining server sends a signing request, but the signer decides the certificate's content. Only the
CA key is copied, to the voting servers. During a rotation, ca.crt contains two CAs, and the CA that
signs new certificates comes first.
"""

import hashlib
import ipaddress
import secrets
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from clusterctl.host.layout import BootstrapError, Layout, read_file, write_file

CA_DAYS = 3650
CERTIFICATE_DAYS = 1825
# servers' clocks differ a little when they join: without this a certificate is "not yet valid"
BACKDATED = timedelta(hours=1)

ADMIN_USER = "root"
CA_KEYS = ("ca", "ca-next")
NO_CA_KEY = (
    "this server has no CA key: fetch it from another server with `clusterctl cluster refresh`, or "
    "restore it from a backup with `clusterctl cert restore-ca FILE`"
)


def agent_user(server: str) -> str:
    """Return the name of a server's agent in certificates and in the store."""
    return f"agent-{server}"


@dataclass(frozen=True, slots=True)
class Authority:
    """The CA with its private key. Only a server that holds ca.key can create an instance."""

    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey

    @property
    def pem(self) -> bytes:
        return to_pem(self.certificate)

    @property
    def fingerprint(self) -> str:
        return fingerprint(self.pem)


def to_pem(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.PEM)


def new_key() -> ec.EllipticCurvePrivateKey:
    return ec.generate_private_key(ec.SECP256R1())


def key_to_pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )


def key_from_pem(data: bytes, source: str) -> ec.EllipticCurvePrivateKey:
    try:
        key = serialization.load_pem_private_key(data, password=None)
    except (ValueError, TypeError) as error:
        raise BootstrapError(f"{source} has no private key") from error
    if not isinstance(key, ec.EllipticCurvePrivateKey):
        raise BootstrapError(f"the key in {source} is not an EC key")
    return key


def fingerprint(certificate: bytes) -> str:
    """Return the SHA-256 of a PEM certificate's DER form, in hex.

    Join tokens identify the CA by it.
    """
    parsed = x509.load_pem_x509_certificate(certificate)
    return hashlib.sha256(parsed.public_bytes(serialization.Encoding.DER)).hexdigest()


def public_key_digest(public_key: ec.EllipticCurvePublicKey) -> str:
    """Return the SHA-256 of a public key in hex.

    The digest identifies a server that joins again.
    """
    data = public_key.public_bytes(
        serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    return hashlib.sha256(data).hexdigest()


def make_authority(cluster: str, identity: str | None = None) -> Authority:
    """Create a new self-signed CA for `cluster`.

    A CA that replaces an earlier CA inherits the cluster's `identity`.
    """
    key = new_key()
    parts = [x509.NameAttribute(NameOID.COMMON_NAME, f"{cluster} cluster CA")]
    if identity is not None:
        parts.append(x509.NameAttribute(NameOID.SERIAL_NUMBER, identity))
        # TLS libraries look up an issuer by name, so two trusted CAs must have different names.
        parts.append(x509.NameAttribute(NameOID.ORGANIZATIONAL_UNIT_NAME, secrets.token_hex(8)))
    name = x509.Name(parts)
    now = datetime.now(UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - BACKDATED)
        .not_valid_after(now + timedelta(days=CA_DAYS))
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_usage(signs_certificates=True), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .sign(key, hashes.SHA256())
    )
    return Authority(certificate, key)


def make_request(key: ec.EllipticCurvePrivateKey) -> bytes:
    """Return a certificate signing request that only proves possession of the key."""
    builder = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([]))
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


def request_key(request: bytes) -> ec.EllipticCurvePublicKey:
    """Return the public key of a request, after checking its signature."""
    try:
        parsed = x509.load_pem_x509_csr(request)
        valid = parsed.is_signature_valid
        key = parsed.public_key()
    except (ValueError, InvalidSignature) as error:
        raise BootstrapError("the signing request is invalid") from error
    if not valid or not isinstance(key, ec.EllipticCurvePublicKey):
        raise BootstrapError("the signature of the signing request is invalid")
    return key


def sign_server(
    authority: Authority, key: ec.EllipticCurvePublicKey, server: str, addresses: Sequence[str]
) -> bytes:
    """Return the certificate of a server's etcd member and enrolment service.

    The certificate is valid only for `addresses`. It allows both server and client authentication,
    because each etcd member is also a client of the other members.
    """
    names: list[x509.GeneralName] = [x509.DNSName(server), x509.DNSName("localhost")]
    loopback = ("127.0.0.1", "::1")
    names += [x509.IPAddress(ipaddress.ip_address(each)) for each in (*addresses, *loopback)]
    usages = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
    return _sign(authority, key, f"server-{server}", usages, names)


def sign_client(authority: Authority, key: ec.EllipticCurvePublicKey, user: str) -> bytes:
    """Return a certificate that logs in to the store as `user`."""
    return _sign(authority, key, user, [ExtendedKeyUsageOID.CLIENT_AUTH], [])


def _sign(
    authority: Authority,
    key: ec.EllipticCurvePublicKey,
    common_name: str,
    usages: Sequence[x509.ObjectIdentifier],
    names: Sequence[x509.GeneralName],
) -> bytes:
    now = datetime.now(UTC)
    until = min(now + timedelta(days=CERTIFICATE_DAYS), authority.certificate.not_valid_after_utc)
    builder = (
        x509.CertificateBuilder()
        .subject_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)]))
        .issuer_name(authority.certificate.subject)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - BACKDATED)
        .not_valid_after(until)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_usage(signs_certificates=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(authority.key.public_key()),
            critical=False,
        )
    )
    if names:
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    certificate = builder.sign(authority.key, hashes.SHA256())
    return certificate.public_bytes(serialization.Encoding.PEM)


def _usage(*, signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=True,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        encipher_only=False,
        decipher_only=False,
    )


def stored_key(layout: Layout, name: str) -> ec.EllipticCurvePrivateKey:
    """Return this server's private key with the given name.

    The key is created only if it does not exist yet, so a repeated join is recognised as coming
    from the same server.
    """
    path = layout.key(name)
    if path.exists():
        return key_from_pem(path.read_bytes(), str(path))
    key = new_key()
    write_file(path, key_to_pem(key))
    return key


def by_fingerprint(authorities: bytes) -> dict[str, x509.Certificate]:
    """Return the CA certificates in a PEM text, keyed by fingerprint, in their original order."""
    try:
        found = x509.load_pem_x509_certificates(authorities)
    except ValueError as error:
        raise BootstrapError("ca.crt is damaged: copy it from another server") from error
    return {fingerprint(to_pem(each)): each for each in found}


def trusted(layout: Layout) -> dict[str, x509.Certificate]:
    """Return the CAs that this server trusts. The CA that signs new certificates comes first."""
    return by_fingerprint(read_file(layout.certificate("ca"), "the CA's certificate"))


def _key_file(layout: Layout, name: str) -> ec.EllipticCurvePrivateKey | None:
    try:
        return key_from_pem(layout.key(name).read_bytes(), name)
    except (FileNotFoundError, BootstrapError):
        return None  # a damaged copy is fetched again, like a missing one


def held_authorities(layout: Layout) -> list[Authority]:
    """Return the trusted CAs whose private key is on this server. The signing CA comes first."""
    keys = [key for name in CA_KEYS if (key := _key_file(layout, name)) is not None]
    found = {
        name: Authority(certificate, key)
        for name, certificate in (trusted(layout) if keys else {}).items()
        for key in keys
        if key.public_key() == certificate.public_key()
    }
    return list(found.values())


def can_sign(layout: Layout) -> bool:
    """Return whether this server has the key of the signing CA."""
    held = held_authorities(layout)
    return bool(held) and held[0].fingerprint == next(iter(trusted(layout)))


def stored_authority(layout: Layout) -> Authority:
    """Return the signing CA. Raises `BootstrapError` if its key is not on this server."""
    if not can_sign(layout):
        raise BootstrapError(NO_CA_KEY)
    return held_authorities(layout)[0]


def keep_keys(layout: Layout, offered: Sequence[bytes]) -> int:
    """Store each given key that belongs to a trusted CA, and return how many were stored."""
    public = [each.public_key() for each in trusted(layout).values()]
    keys = [key_from_pem(each, "the enrolment service's response") for each in offered]
    useful = [key for key in keys if key.public_key() in public]
    for key in useful:
        name = "ca" if key.public_key() == public[0] else "ca-next"
        write_file(layout.key(name), key_to_pem(key))
    return len(useful)


def settle_keys(layout: Layout) -> None:
    """Update the CA key files during a CA rotation.

    The new CA's key becomes the current key once the new CA signs certificates. That key is deleted
    if its CA is not trusted.
    """
    key = _key_file(layout, "ca-next")
    if key is None:
        return
    public = [each.public_key() for each in trusted(layout).values()]
    if key.public_key() == public[0]:
        write_file(layout.key("ca"), key_to_pem(key))
    if key.public_key() not in public[1:]:
        layout.key("ca-next").unlink()
