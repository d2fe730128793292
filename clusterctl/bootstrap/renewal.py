"""Reports when a server's certificates expire, and renews them.

Used by commands/cert.py and the enrolment service.

A server that holds the CA key signs its own certificates. Other servers ask an enrolment service.
They prove their identity with the private key that they joined with, which does not expire. No
restart is needed, because etcd reads its certificate at each handshake and agents reconnect. To
replace the CA itself, see `rotation`.
"""

import json
import secrets
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from clusterctl.bootstrap import certificates
from clusterctl.host.layout import BootstrapError, Layout, context_text, write_file
from reconciler.config import load_config

NAMES = ("ca", "server", "agent", "admin")
WARN_DAYS = 30
CLOCKS_DIFFER_S = 300.0


@dataclass(frozen=True, slots=True)
class Validity:
    """The validity of one certificate of this server. `until` is the expiry time in UTC."""

    name: str
    subject: str
    begins: datetime
    until: datetime

    def days_left(self, now: datetime) -> float:
        return (self.until - now).total_seconds() / 86400

    def word(self, now: datetime) -> str:
        if self.begins > now:
            return "not valid yet"
        left = self.days_left(now)
        return "expired" if left <= 0 else "WARN" if left < WARN_DAYS else "ok"


def inspect(layout: Layout) -> list[Validity]:
    """Return all certificates of this server.

    Raises `BootstrapError` if there are none, or if a file is not a certificate.
    """
    found = []
    for name in NAMES:
        path = layout.certificate(name)
        if not path.exists():
            continue
        try:
            parsed = x509.load_pem_x509_certificate(path.read_bytes())
        except ValueError as error:
            raise BootstrapError(f"{path} is not a certificate: clusterctl cert renew") from error
        names = parsed.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
        found.append(
            Validity(
                name,
                str(names[0].value) if names else "",
                parsed.not_valid_before_utc,
                parsed.not_valid_after_utc,
            )
        )
    if not found:
        raise BootstrapError(
            f"{layout.pki} has no certificates: this machine is not a server of a cluster"
        )
    return found


def issuer(layout: Layout, name: str) -> str:
    """Return the fingerprint of the trusted CA that signed this certificate, or "" if none did."""
    try:
        parsed = x509.load_pem_x509_certificate(layout.certificate(name).read_bytes())
    except ValueError:
        return ""
    known = certificates.trusted(layout).items()
    return next((each for each, authority in known if _issued_by(parsed, authority)), "")


def issuers(layout: Layout) -> set[str]:
    """Return the issuers of all certificates of this server."""
    return {issuer(layout, name) for name in NAMES[1:] if layout.certificate(name).exists()}


def _issued_by(certificate: x509.Certificate, authority: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(authority)
    except (ValueError, TypeError, InvalidSignature):
        return False
    return True


def renew_here(layout: Layout, server: str) -> list[str]:
    """Sign new certificates with this server's CA key, and return their names."""
    authority = certificates.stored_authority(layout)
    require_living_authority(authority)
    renewed = {"server": _server(layout, authority, server)}
    renewed["agent"] = certificates.sign_client(
        authority,
        certificates.stored_key(layout, "agent").public_key(),
        certificates.agent_user(server),
    )
    if layout.key("admin").exists():
        key = certificates.stored_key(layout, "admin").public_key()
        renewed["admin"] = certificates.sign_client(authority, key, certificates.ADMIN_USER)
    for name, pem in renewed.items():
        write_file(layout.certificate(name), pem)
    return list(renewed)


def restore_ca_key(layout: Layout, key: bytes) -> None:
    """Install the CA key from a backup. Raises `BootstrapError` if it belongs to another CA."""
    if not certificates.keep_keys(layout, [key]):
        raise BootstrapError(
            "the backup's CA key is not this cluster's current CA key: use a newer backup, or "
            "make a new CA with `clusterctl cluster rotate-ca`"
        )
    config = load_config(layout.agent_config)
    if not layout.certificate("admin").exists():  # it joined with --no-admin
        public = certificates.stored_key(layout, "admin").public_key()
        authority = certificates.stored_authority(layout)
        write_file(layout.context, context_text(config.cluster, config.endpoints, Path("pki")))
        signed = certificates.sign_client(authority, public, certificates.ADMIN_USER)
        write_file(layout.certificate("admin"), signed)


def require_living_authority(authority: certificates.Authority) -> None:
    """Raise `BootstrapError` if the CA has expired.

    No certificate is valid for longer than its CA.
    """
    if authority.certificate.not_valid_after_utc <= datetime.now(UTC):
        raise BootstrapError(
            "the CA has expired before it was rotated: create a new cluster, and apply the specs "
            "there with `clusterctl apply`"
        )


def require_former_admin(
    trusted: Iterable[x509.Certificate], key: ec.EllipticCurvePublicKey, shown: str | None
) -> None:
    """Raise `BootstrapError` unless the request shows an administrator's certificate.

    The certificate must be for the same key, and may have expired.
    """
    try:
        former = x509.load_pem_x509_certificate((shown or "").encode())
        names = former.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    except (ValueError, TypeError, InvalidSignature) as error:
        raise BootstrapError("the request has no administrator's certificate") from error
    if not any(_issued_by(former, authority) for authority in trusted):
        raise BootstrapError("the request has no administrator's certificate")
    same = certificates.public_key_digest(key) == _digest(former)
    if [each.value for each in names] != [certificates.ADMIN_USER] or not same:
        raise BootstrapError("the certificate in the request is not an administrator's")


def _server(layout: Layout, authority: certificates.Authority, server: str) -> bytes:
    key = certificates.stored_key(layout, "server").public_key()
    return certificates.sign_server(authority, key, server, addresses_of(layout))


def addresses_of(layout: Layout) -> list[str]:
    """Return the addresses in the current server certificate, without loopback."""
    parsed = x509.load_pem_x509_certificate(layout.certificate("server").read_bytes())
    names = parsed.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    found = [str(each) for each in names.get_values_for_type(x509.IPAddress)]
    return [each for each in found if each not in ("127.0.0.1", "::1")]


# -- asking the enrolment service -----------------------------------------------------------------


def sign_request(key: ec.EllipticCurvePrivateKey, body: Mapping[str, Any]) -> dict[str, Any]:
    """Return the request with a timestamp, a nonce and a signature made with `key`."""
    signed = {**body, "at": time.time(), "nonce": secrets.token_hex(16)}
    signature = key.sign(_canonical(signed), ec.ECDSA(hashes.SHA256()))
    return {**signed, "signature": signature.hex()}


def verify_request(key: ec.EllipticCurvePublicKey, ask: Mapping[str, Any], now: float) -> None:
    """Raise `BootstrapError` unless the request was signed recently by the owner of `key`."""
    body = {name: value for name, value in ask.items() if name != "signature"}
    try:
        at = float(body["at"])
        key.verify(
            bytes.fromhex(str(ask["signature"])), _canonical(body), ec.ECDSA(hashes.SHA256())
        )
    except (KeyError, ValueError, TypeError, InvalidSignature) as error:
        raise BootstrapError("the signature of the request is invalid") from error
    if abs(now - at) > CLOCKS_DIFFER_S:
        raise BootstrapError(
            f"the clocks of the two servers differ by {abs(now - at):.0f} s; correct them first"
        )


def _canonical(body: Mapping[str, Any]) -> bytes:
    return json.dumps(body, sort_keys=True, separators=(",", ":")).encode()


def make_ask(layout: Layout, server: str, what: str, **more: Any) -> dict[str, Any]:
    """Return a request to the enrolment service, signed with this server's agent key."""
    key = certificates.stored_key(layout, "agent")
    return sign_request(key, {"ask": what, "server": server, **more})


def write_renewed(layout: Layout, answer: Mapping[str, Any]) -> list[str]:
    """Check and write the certificates from the service, and return their names."""
    sent = answer.get("certificates")
    if not isinstance(sent, dict) or not sent:
        raise BootstrapError("the enrolment service sent no certificates")
    ca = x509.load_pem_x509_certificate(layout.certificate("ca").read_bytes())
    for name, text in sent.items():
        if name not in NAMES[1:]:
            raise BootstrapError(f"the enrolment service sent an unknown certificate {name!r}")
        try:
            parsed = x509.load_pem_x509_certificate(str(text).encode())
            parsed.verify_directly_issued_by(ca)
        except (ValueError, TypeError, InvalidSignature) as error:
            raise BootstrapError(
                f"the certificate {name} is not signed by this cluster's CA"
            ) from error
        mine = certificates.stored_key(layout, name).public_key()
        if certificates.public_key_digest(mine) != _digest(parsed):
            raise BootstrapError(f"the enrolment service signed a key other than {name}.key")
    for name, text in sent.items():
        write_file(layout.certificate(name), str(text))
    return list(sent)


def _digest(certificate: x509.Certificate) -> str:
    key = certificate.public_key()
    if not isinstance(key, ec.EllipticCurvePublicKey):
        raise BootstrapError("the enrolment service signed a key that is not an EC key")
    return certificates.public_key_digest(key)


def requests(layout: Layout) -> dict[str, str]:
    """Return signing requests for the certificates that this server has."""
    names = [name for name in NAMES[1:] if layout.key(name).exists()]
    return {
        name: certificates.make_request(certificates.stored_key(layout, name)).decode()
        for name in names
    }
