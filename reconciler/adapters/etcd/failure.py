"""Classifies why a request to an etcd member failed, and maps that to a store error."""

from enum import Enum, auto

from reconciler.ports.store import (
    Compacted,
    Denied,
    Indeterminate,
    LeaseLost,
    NoLeader,
    StoreError,
    StoreFull,
    Unavailable,
)


class Kind(Enum):
    """The ways in which a request to an etcd member can fail.

    After `UNKNOWN` or `BACKWARD` a write may have been applied. After any other kind it was not.
    """

    NOT_SENT = auto()  # no connection
    UNTRUSTED = auto()  # TLS refused, or its files cannot be read
    NO_LEADER = auto()
    BUSY = auto()  # refused for now
    BACKWARD = auto()  # an answer from another cluster or from the past
    UNKNOWN = auto()
    DENIED = auto()
    COMPACTED = auto()
    LEASE_LOST = auto()
    FULL = auto()  # NOSPACE alarm
    REFUSED = auto()  # the request itself is wrong


_FINAL = {Kind.DENIED, Kind.COMPACTED, Kind.LEASE_LOST, Kind.FULL, Kind.REFUSED}
_MEMBER_IS_AWAY = {Kind.NOT_SENT, Kind.UNTRUSTED, Kind.NO_LEADER, Kind.BACKWARD, Kind.UNKNOWN}


class AttemptFailed(Exception):
    """Raised when one request to one etcd member fails. Internal to this adapter."""

    def __init__(self, kind: Kind, detail: str) -> None:
        super().__init__(detail)
        self.kind = kind

    @property
    def is_final(self) -> bool:
        """Whether a retry is pointless, because another member would give the same answer."""
        return self.kind in _FINAL

    @property
    def may_have_happened(self) -> bool:
        return self.kind in (Kind.UNKNOWN, Kind.BACKWARD)

    @property
    def is_member_away(self) -> bool:
        """Whether to avoid the member until it answers a probe."""
        return self.kind in _MEMBER_IS_AWAY

    @property
    def is_of_another_ca(self) -> bool:
        """Whether the member's certificate was rejected for a reason other than its dates."""
        text = str(self)
        is_rejected = "CERTIFICATE_VERIFY_FAILED" in text or "certificate signature failure" in text
        return is_rejected and "has expired" not in text and "not yet valid" not in text


def store_error(failures: list[AttemptFailed], what: str) -> StoreError:
    """Return the `StoreError` for a call whose attempts failed with `failures`.

    The last failure determines the type of the error.
    """
    if not failures:
        return Unavailable(f"{what}: the request timed out")
    last = failures[-1]
    text = f"{what}: {last}"
    finals: dict[Kind, type[StoreError]] = {
        Kind.DENIED: Denied,
        Kind.COMPACTED: Compacted,
        Kind.LEASE_LOST: LeaseLost,
        Kind.REFUSED: StoreError,
        Kind.FULL: StoreFull,
    }
    if last.kind in finals:
        return finals[last.kind](text)
    if all(failure.kind is Kind.UNTRUSTED for failure in failures):
        return Denied(text)
    if any(failure.kind is Kind.NO_LEADER for failure in failures):
        return NoLeader(text)
    return Unavailable(text)


def indeterminate(failures: list[AttemptFailed], what: str) -> Indeterminate:
    reason = str(failures[-1]) if failures else "the request timed out"
    return Indeterminate(f"{what}: the write may have happened: {reason}")


# Texts of etcd 3.4 to 3.6 and of gRPC's core; the first match decides.
_BY_TEXT: tuple[tuple[str, Kind], ...] = (
    ("requested lease not found", Kind.LEASE_LOST),
    ("required revision has been compacted", Kind.COMPACTED),
    ("auth store is old", Kind.BUSY),
    ("permission denied", Kind.DENIED),
    ("user name is empty", Kind.DENIED),
    ("user name not found", Kind.DENIED),
    ("authentication failed", Kind.DENIED),
    ("invalid auth token", Kind.DENIED),
    ("no leader", Kind.NO_LEADER),
    # From a member that has no vote yet or has just started. Another member can do it.
    ("not supported for learner", Kind.NO_LEADER),
    ("etcdserver: not capable", Kind.NO_LEADER),
    ("leader changed", Kind.BUSY),
    ("database space exceeded", Kind.FULL),
    ("too many requests", Kind.BUSY),
    ("CERTIFICATE_VERIFY_FAILED", Kind.UNTRUSTED),
    ("SSL_ERROR_SSL", Kind.UNTRUSTED),
    ("failed to connect to all addresses", Kind.NOT_SENT),
    ("connection refused", Kind.NOT_SENT),
)
_BY_CODE = {
    "PERMISSION_DENIED": Kind.DENIED,
    "UNAUTHENTICATED": Kind.DENIED,
    "INVALID_ARGUMENT": Kind.REFUSED,
    "FAILED_PRECONDITION": Kind.REFUSED,
    "NOT_FOUND": Kind.REFUSED,
    "OUT_OF_RANGE": Kind.REFUSED,
    "UNIMPLEMENTED": Kind.REFUSED,
}


def classify(code: str, detail: str) -> Kind:
    """Return the kind of failure for a gRPC status. An unrecognized status is `UNKNOWN`."""
    lowered = detail.lower()
    for text, kind in _BY_TEXT:
        if text.lower() in lowered:
            return kind
    return _BY_CODE.get(code, Kind.UNKNOWN)
