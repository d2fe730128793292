"""Result codes of service probes. The monitor decides how to react to each."""

import errno
import socket
from collections.abc import Mapping
from enum import StrEnum
from typing import Any

from reconciler.probe.answer import Answer, bad

Settings = Mapping[str, Any]


class Result(StrEnum):
    """The result code of a probe. `docs/guides/monitors.md` explains each code."""

    OK = "ok"
    DOWN = "down"
    TIMEOUT = "timeout"
    BAD_ANSWER = "bad-answer"
    UNEXPECTED = "unexpected"
    ERROR = "error"
    STARTING = "starting"
    STOPPING = "stopping"
    READ_ONLY = "read-only"
    FULL = "full"
    BUSY = "busy"
    LOCKED = "locked"
    LAGGING = "lagging"
    DEGRADED = "degraded"
    DENIED = "denied"
    TLS = "tls"
    EXPIRING = "expiring"
    MISCONFIGURED = "misconfigured"


def found(result: Result, reason: str, output: str = "") -> Answer:
    """Build the message in which a probe reports a result code and its reason to the agent."""
    healthy = None if result is Result.MISCONFIGURED else result is Result.OK
    return {**bad(reason, output), "healthy": healthy, "result": result.value}


def timed_out(timeout_s: float) -> Answer:
    return found(Result.TIMEOUT, f"no answer within {timeout_s:g} s")


class Finding(Exception):
    """An exception that stops a probe early and carries the probe's result."""

    def __init__(self, result: Result, reason: str, output: str = "") -> None:
        super().__init__(reason)
        self.result, self.answer = result, found(result, reason, output)


def peer_of(settings: Settings) -> str:
    """Return the probe's target as text for messages: a socket path, or an address and port."""
    if settings.get("socket"):
        return str(settings["socket"])
    address, port = settings["address"], settings["port"]
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def no_connection(settings: Settings, error: OSError) -> Finding:
    """Return the `Finding` that describes a failed connection attempt.

    A local lack of file descriptors, or a DNS problem, does not count as a failure of the service.
    """
    is_ours = error.errno in (errno.EMFILE, errno.ENFILE)
    # The name in a URL is part of what its monitor checks.
    is_ours |= isinstance(error, socket.gaierror) and "url" not in settings
    why = "connection refused" if isinstance(error, ConnectionRefusedError) else error.strerror
    reason = f"no connection to {peer_of(settings)}: {why or error}"
    return Finding(Result.MISCONFIGURED if is_ours else Result.DOWN, reason)
