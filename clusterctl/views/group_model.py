"""Defines how a group, its resources and its instances are shown. `views.group` builds these."""

from dataclasses import dataclass
from datetime import UTC, datetime
from enum import StrEnum
from typing import Any

from clusterctl.views.readiness import Unready
from reconciler.decide.records import Candidate, Failure, Phase


def iso(wall: float | None) -> str | None:
    """Format a time as RFC 3339 in UTC with milliseconds; return None when it is not known."""
    if not wall:
        return None
    return datetime.fromtimestamp(wall, UTC).isoformat(timespec="milliseconds")


@dataclass(frozen=True, slots=True)
class ResourceView:
    """A resource as shown to users. `active_on` is None unless it runs on every server."""

    name: str
    type: str
    state: str
    reason: str = ""
    since_wall: float = 0.0
    start_ms: float | None = None
    stop_ms: float | None = None
    restarts: int = 0
    stopped: bool = False
    active_on: tuple[str, ...] | None = None

    def to_json(self) -> dict[str, Any]:
        return {
            "name": self.name,
            "type": self.type,
            "state": self.state,
            "reason": self.reason,
            "since": iso(self.since_wall),
            "startMs": self.start_ms,
            "stopMs": self.stop_ms,
            "restarts": self.restarts,
            "stoppedByOperator": self.stopped,
            **({} if self.active_on is None else {"activeOn": list(self.active_on)}),
        }


class Role(StrEnum):
    PRIMARY = "primary"
    REPLICA = "replica"
    RUNNING = "running"
    STARTING = "starting"
    STOPPING = "stopping"
    STOPPED = "stopped"
    FAILED = "failed"
    UNKNOWN = "unknown"

    @property
    def is_healthy(self) -> bool:
        return self in (Role.PRIMARY, Role.REPLICA, Role.RUNNING)


@dataclass(frozen=True, slots=True)
class InstanceView:
    """A group's instance on one server.

    `expected` is False if the server is down or drained, or the group is stopped. `outdated` means
    that it runs with an older spec. `needs_attention` means that `reason` is worth a warning.
    """

    server: str
    role: Role
    reason: str = ""
    expected: bool = True
    outdated: bool = False
    needs_attention: bool = False
    next_command: str = ""
    score: str | None = None
    epoch: int = 0
    resources: tuple[ResourceView, ...] = ()
    failures: tuple[Failure, ...] = ()

    @property
    def is_down_after_failure(self) -> bool:
        """Return whether it has failed and not recovered. Each retry starts and stops it."""
        is_retrying = self.role in (Role.STARTING, Role.STOPPING, Role.STOPPED)
        has_failed = any(f.kind != "lost" and f.epoch >= self.epoch - 1 for f in self.failures)
        return self.role is Role.FAILED or (is_retrying and has_failed)

    @property
    def word(self) -> str:
        return f"{self.role} (outdated)" if self.outdated else str(self.role)

    @property
    def state(self) -> str:
        """Return the state whose symbol and colour the instance gets."""
        if self.role.is_healthy:
            return "warning" if self.needs_attention else "ok"
        if self.role is Role.STOPPED:
            return "warning" if self.needs_attention else "offline"
        return str(self.role)

    @property
    def text(self) -> str:
        return f"{self.word}: {self.reason}" if self.reason else self.word

    @property
    def problem(self) -> str:
        if self.role is Role.FAILED:
            return f"the instance on {self.server} has {self.text}"
        if self.role in (Role.PRIMARY, Role.REPLICA):
            return f"the instance on {self.server} is a {self.text}"
        return f"the instance on {self.server} is {self.text}"

    def to_json(self) -> dict[str, Any]:
        return {
            "server": self.server,
            "role": str(self.role),
            "outdated": self.outdated,
            "expected": self.expected,
            "needsAttention": self.needs_attention,
            "reason": self.reason,
            "nextCommand": self.next_command,
            "score": self.score,
        }


@dataclass(frozen=True, slots=True)
class GroupView:
    """A group as shown to users.

    `live` means that the state comes from a current report of the owner. `needs_person` means that
    the group will not recover without an operator, and `next_command` is the suggested command.
    """

    name: str
    phase: Phase
    reasons: tuple[str, ...] = ()
    owner: str | None = None
    epoch: int = 0
    resources: tuple[ResourceView, ...] = ()
    since_wall: float = 0.0
    previous_owner: str | None = None
    cause: str = ""
    proof: str = ""
    wanted: str = ""
    live: bool = False
    needs_person: bool = False
    next_command: str = ""
    candidates: tuple[Candidate, ...] = ()
    failures: tuple[Failure, ...] = ()
    next_try_wall: float = 0.0
    waits_since_wall: float = 0.0
    unready: tuple[Unready, ...] = ()
    warnings: tuple[str, ...] = ()
    instances: tuple[InstanceView, ...] = ()

    def to_json(self) -> dict[str, Any]:
        return {
            "owner": self.owner,
            "epoch": self.epoch,
            "phase": str(self.phase),
            "reasons": list(self.reasons),
            "resources": [resource.to_json() for resource in self.resources],
            "since": iso(self.since_wall),
            "previousOwner": self.previous_owner,
            "cause": self.cause,
            "proof": self.proof,
            "wanted": self.wanted,
            "live": self.live,
            "needsPerson": self.needs_person,
            "nextCommand": self.next_command,
            "candidates": [
                {"server": c.server, "eligible": c.eligible, "reason": c.reason}
                for c in self.candidates
            ],
            "failures": [
                {"server": f.server, "epoch": f.epoch, "reason": f.reason, "at": iso(f.at_wall)}
                for f in self.failures
            ],
            "nextTry": iso(self.next_try_wall),
            "waitsSince": iso(self.waits_since_wall),
            "notReady": [found.to_json() for found in self.unready],
            **({"instances": [one.to_json() for one in self.instances]} if self.instances else {}),
        }
