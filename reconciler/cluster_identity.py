"""Identifies a cluster, even after its CA was rotated.

The identity is the SHA-256 of the cluster's first CA certificate. Reservations of shared disks are
derived from it, so it must never change: each later CA carries it as its subject's serial number.
"""

import hashlib

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import NameOID


def cluster_identity(authorities: bytes) -> str:
    """Return the identity from the content of ca.crt. Raises `ValueError`."""
    certificate = x509.load_pem_x509_certificates(authorities)[0]
    inherited = certificate.subject.get_attributes_for_oid(NameOID.SERIAL_NUMBER)
    if inherited:
        return str(inherited[0].value)
    return hashlib.sha256(certificate.public_bytes(Encoding.DER)).hexdigest()
