"""Defines the record in which a server reports its certificate authorities."""

from reconciler.decide.records.base import Record


class ServerKeys(Record):
    """The certificate authorities (CAs) that a server uses (status/<server>/keys).

    The server's enrolment service writes the record. CAs are identified by fingerprint. `trusts`
    lists the CAs in the server's ca.crt, with the signing CA first. `holds` lists the CAs whose
    private key the server has. `signed_by` lists the CAs that issued the server's own certificates.
    `rotating` means that a key rotation has not reached its last stage.
    """

    server: str
    trusts: tuple[str, ...] = ()
    holds: tuple[str, ...] = ()
    signed_by: tuple[str, ...] = ()
    wants_ca_key: bool = False
    rotating: bool = False

    @property
    def can_sign(self) -> bool:
        return bool(self.trusts) and self.trusts[0] in self.holds
