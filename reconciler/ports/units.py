"""The services that systemd manages on this server, as resource types see them.

What a resource started is kept as a claim below /run, so that the next agent of this boot finds it.
Every call ends in bounded time and raises no exception but `HostError`, and `PermitExpired` if it
takes a permit.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Protocol

from reconciler.ports.driver import Permit


class UnitState(StrEnum):
    """The state of a unit. BUSY means that systemd is starting or stopping it."""

    ACTIVE = "active"
    BUSY = "busy"
    INACTIVE = "inactive"


@dataclass(frozen=True, slots=True)
class UnitClaim:
    """A unit that a resource started. `cgroup` is the directory of its processes, if known."""

    unit: str
    epoch: int
    cgroup: str = ""


@dataclass(frozen=True, slots=True)
class UnitView:
    """One unit, as systemd sees it now.

    `doing` is the job that systemd works on, such as "stop". For an inactive unit, `by_hand` means
    that somebody asked systemd to stop it, and `ended` tells how it ended otherwise, such as
    "exited with code 1". `left` counts processes that it left behind.
    """

    state: UnitState
    doing: str = ""
    by_hand: bool = False
    ended: str = ""
    left: int = 0


class Obstacle(StrEnum):
    """Why the cluster cannot manage a unit."""

    NO_SYSTEMD = "no-systemd"
    MISSING = "missing"
    MASKED = "masked"
    BROKEN = "broken"
    ALIAS = "alias"
    SYSV = "sysv"
    AT_BOOT = "at-boot"
    ENDS = "ends"


@dataclass(frozen=True, slots=True)
class UnitObstacle:
    """An obstacle, and the unit that it comes from.

    For AT_BOOT this is the unit itself, or another one that starts it. For ALIAS it is the unit's
    own name, for MISSING the most similar name of any unit, or "".
    """

    code: Obstacle
    unit: str


class Units(Protocol):
    """The units of this server. A `unit` is a full name, such as "nginx.service"."""

    def claims(self) -> Mapping[str, UnitClaim]:
        """Return what resources started here in this boot, by resource."""
        ...

    async def obstacle(self, unit: str) -> UnitObstacle | None:
        """Return why the cluster cannot manage this unit, or None if it can. Change nothing."""
        ...

    async def look(self, unit: str) -> UnitView:
        """Return the state of the unit, whoever started it. Change nothing."""
        ...

    def is_absent(self, unit: str) -> bool:
        """Return whether the unit surely does not run, without asking systemd, which may hang."""
        ...

    async def start(
        self, unit: str, resource: str, variables: Mapping[str, str], permit: Permit
    ) -> None:
        """Claim the unit for a resource, start it, and return once it is active.

        The unit finds `variables` in its environment, and systemd does not restart it by itself.
        The permit is checked right before systemd is asked, and once more after it has answered.
        """
        ...

    async def stop(self, unit: str, grace_s: float) -> None:
        """Stop the unit, and return when it is inactive and none of its processes is left.

        After `grace_s` seconds everything that is left gets SIGKILL.
        """
        ...

    async def disclaim(self, resource: str) -> None:
        """Forget what a resource started, after it was seen stopped."""
        ...

    async def changed(self, unit: str) -> None:
        """Return when systemd reports a change of the unit, or may have missed to."""
        ...
