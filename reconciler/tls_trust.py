"""Makes TLS clients accept the same certificates on every version of Python."""

import ssl


def client_context(ca_file: str | None = None, *, ca_text: str | None = None) -> ssl.SSLContext:
    """Return a context that trusts the given CAs, or else the system's. Raises `OSError`."""
    return with_fixed_flags(ssl.create_default_context(cafile=ca_file, cadata=ca_text))


def with_fixed_flags(context: ssl.SSLContext) -> ssl.SSLContext:
    """Set the two TLS verification flags whose defaults changed in Python 3.13.

    Strict checking is turned off, because it refuses a CA made by plain `openssl req -x509`, which
    other clients accept. Partial chains are allowed, so that an intermediate CA can be the trusted
    CA.
    """
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    return context
