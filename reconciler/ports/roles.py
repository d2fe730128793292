"""The interface of a driver whose resource can be promoted and demoted."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Protocol, runtime_checkable

from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.roles.changes import Notice
from reconciler.ports.driver import Driver, Permit

OnStart = Callable[[], Awaitable[None]] | None
"""Is awaited as soon as the process of an action exists."""
ANY_START = "true"
"""The `start_id` of a resource type that cannot distinguish the starts of an instance."""


@dataclass(frozen=True, slots=True)
class RoleTiming:
    """The interval of an instance's monitor, and the timeout of a notification; 0 for none."""

    monitor_s: float
    notify_s: float = 0.0


@dataclass(frozen=True, slots=True)
class Siblings:
    """The servers that have an instance of a resource, and the change that it is part of now."""

    servers: tuple[str, ...] = ()
    notice: Notice | None = None
    has_primary: Callable[[], bool] = bool
    """Returns whether the cluster has chosen a primary, whose data a new instance would copy.

    Raises `HostError` if that is unknown.
    """


@runtime_checkable
class Promotes(Driver, Protocol):
    """The driver of one instance. It runs no monitor by itself, so that no two actions overlap."""

    async def role_timing(self) -> RoleTiming: ...

    async def check_role(self, permit: Permit, *, periodic: bool) -> InstanceRole:
        """Run the monitor now; `observe` then reflects its result.

        The result is UNKNOWN, and is not recorded, if the permit has expired meanwhile.
        """
        ...

    async def start_id(self) -> str:
        """Return a value that changes whenever the instance starts, also by hand.

        It is "" while it cannot be read; the instance then counts as restarted.
        """
        ...

    async def knows_its_position(self) -> bool:
        """Return whether an election would learn how much this replica has. Raises `HostError`."""
        ...

    async def run_action(self, action: str, permit: Permit, on_start: OnStart = None) -> None:
        """Run `promote`, `demote` or `notify`. Raises `ResourceError` or `PermitExpired`."""
        ...
