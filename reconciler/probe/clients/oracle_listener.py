"""Interprets the Oracle listener's "unknown service" error, for the native and ODBC drivers."""

import time
from collections.abc import Hashable, Iterator
from contextlib import contextmanager

from reconciler.probe.result import Finding, Result

REGISTRATION_S = 75.0
"""A healthy instance registers with a restarted listener only once a minute."""

_UNKNOWN = ("ORA-12505", "ORA-12514")
_unregistered_since: dict[Hashable, float] = {}


@contextmanager
def registration(service: Hashable) -> Iterator[None]:
    """Wrap a login, allowing time for the Oracle instance to register with the listener.

    The error codes alone do not show whether the instance is dead. They are the same for an
    instance that has not registered yet, and for a pluggable database that is closed during crash
    recovery.
    """
    try:
        yield
    except Exception as error:
        if not (code := next((one for one in _UNKNOWN if one in str(error)), None)):
            _unregistered_since.pop(service, None)
            raise
        now, reason = time.monotonic(), f"the listener does not know the service ({code})"
        if now - _unregistered_since.setdefault(service, now) < REGISTRATION_S:
            raise Finding(Result.STARTING, reason) from None
        finding = Finding(Result.DOWN, reason)
        finding.answer["may_be_starting"] = True
        raise finding from None
    _unregistered_since.pop(service, None)
