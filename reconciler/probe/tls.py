"""TLS for probes. Settings: verify, ca_file, server_name, expiry_warning (seconds)."""

import os
import ssl
import time
from datetime import UTC, datetime
from functools import lru_cache

from reconciler.probe import ber
from reconciler.probe.answer import Answer
from reconciler.probe.result import Finding, Result, Settings, found, peer_of
from reconciler.tls_trust import client_context

_UTC_TIME = 0x17


def context(settings: Settings) -> ssl.SSLContext:
    """Return a TLS client context, cached until its CA file changes.

    Reading the system's certificates costs as much as dozens of probes.
    """
    if not settings.get("verify", True):
        return _trusting_all()
    ca_file = settings.get("ca_file")
    watched = ca_file or ssl.get_default_verify_paths().cafile
    try:
        return _trusting(ca_file, os.stat(watched).st_ctime_ns if watched else 0)
    except OSError as error:
        reason = f"cannot read certificates from {watched}: {error.strerror}"
        raise Finding(Result.MISCONFIGURED, reason) from None


@lru_cache(maxsize=64)
def _trusting(ca_file: str | None, _changed_ns: int) -> ssl.SSLContext:
    return client_context(ca_file)


@lru_cache(maxsize=1)
def _trusting_all() -> ssl.SSLContext:
    made = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    made.check_hostname = False
    made.verify_mode = ssl.CERT_NONE
    return made


def server_name(settings: Settings) -> str:
    """Return the name that the certificate must be valid for."""
    return str(settings.get("server_name") or settings["address"])


def failure(settings: Settings, error: ssl.SSLError) -> Finding:
    """Return the probe error (`Finding`) that describes a failed TLS handshake.

    A server that just disconnects is not counted as a TLS problem.
    """
    reason = f"TLS with {peer_of(settings)}: {error.reason or error}"
    if isinstance(error, ssl.SSLCertVerificationError):
        reason += f": {error.verify_message}"
    hung_up = isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError | ssl.SSLSyscallError)
    return Finding(Result.BAD_ANSWER if hung_up else Result.TLS, reason)


def with_expiry(answer: Answer, certificate: bytes | None, settings: Settings) -> Answer:
    """Turn a healthy result into `expiring` if the server's certificate (DER) expires soon."""
    if not (answer["healthy"] and certificate and settings.get("expiry_warning")):
        return answer
    begins, ends = _validity(certificate)
    left_s = ends.timestamp() - time.time()
    # A certificate that is renewed daily would otherwise warn all its life.
    if left_s > min(settings["expiry_warning"], (ends - begins).total_seconds() / 4):
        return answer
    verb = "expires" if left_s > 0 else "expired"
    reason = f"the certificate of {peer_of(settings)} {verb} on {ends:%Y-%m-%d %H:%M} UTC"
    return found(Result.EXPIRING, reason)


def _validity(certificate: bytes) -> list[datetime]:
    """Return the validity dates of a DER certificate.

    They are parsed here because `ssl` decodes only certificates that it has verified.
    """
    signed = ber.elements(ber.elements(certificate)[0][1])[0][1]
    _algorithm, _issuer, dates, *_ = (v for tag, v in ber.elements(signed) if tag == ber.SEQUENCE)
    return [
        datetime.strptime(
            text.decode(), "%y%m%d%H%M%S%z" if tag == _UTC_TIME else "%Y%m%d%H%M%S%z"
        ).astimezone(UTC)
        for tag, text in ber.elements(dates)
    ]
