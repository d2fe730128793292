"""Defines the record in which a server reports its certificate authorities."""

from reconciler.decide.records.base import Record


class ServerKeys(Record):
    """status/<server>/keys, written by its enrolment service. CAs are named by fingerprint.

    `trusts` lists the CAs of its ca.crt, the signing one first. `holds` lists those whose private
    key it has, and `signed_by` those that issued its own certificates. `rotating`: a rotation
    has not reached its last stage.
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
