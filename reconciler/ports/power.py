"""Fence devices: control the power of another server, and read it back."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Protocol, runtime_checkable


class PowerState(StrEnum):
    """The power state of a server, as a fence device reports it."""

    ON = "on"
    OFF = "off"


class FenceError(Exception):
    """A fence device refused a request, sent an invalid response or timed out.

    The server's power state is unknown afterwards.
    """


@dataclass(frozen=True, slots=True)
class SelfTest:
    """The result of testing one fence device from one server. The test changes nothing."""

    ok: bool
    detail: str
    duration_ms: float
    guid: str | None = None
    power: PowerState | None = None


@dataclass(frozen=True, slots=True)
class PowerOffReport:
    """A fence device's report of a power-off.

    It has the power state before and after the command, and the system GUID. Some devices stop one
    particular boot of the server instead of cutting its power; they report that boot in `boot_id`.
    """

    before: PowerState
    after: PowerState
    guid: str | None
    duration_ms: float
    boot_id: str | None = None


Wanted = Callable[[], None]
"""A check that raises `FenceError` if the power-off is no longer needed. Called from threads."""


def always() -> None:
    """Do nothing. This is the cancellation check for a power-off that cannot be cancelled."""


class FenceDevice(Protocol):
    """One way to control a server's power.

    Every call ends within the device's own timeout, and raises no exception but `FenceError`.
    """

    async def power_off(
        self, valid_until: float, boots: tuple[str, ...] = (), wanted: Wanted = always
    ) -> PowerOffReport:
        """Power the server off, and poll the device until it reports *off*.

        The command is sent only while the monotonic clock is before `valid_until` and `wanted()`
        does not raise. Both are checked right before each packet with the command.

        If the device reports *off* before the command, it is read a second time, and the returned
        report says before=off, after=off. The report says before=on instead if the server was on
        before an earlier command for the same `boots`, which took effect only after that call had
        returned.

        A device that stops a particular boot instead of cutting the power may only stop the boots
        listed in `boots`.
        """
        ...

    async def power_on(self) -> None: ...

    async def power_cycle(self) -> None:
        """Switch off and on again with one command, which the device completes by itself.

        A server uses this on itself, so the call normally never returns.
        """
        ...

    async def status(self) -> PowerState: ...

    async def identify(self, seconds: int) -> None: ...

    async def self_test(self) -> SelfTest: ...

    async def prepare(self) -> None:
        """Log in to the device in advance, if that speeds up a later call.

        Failures are ignored here, because the later call reports them.
        """
        ...


@runtime_checkable
class WatchableDevice(Protocol):
    """A fence device that can be read several times a second without a new login."""

    async def look(self) -> tuple[str | None, PowerState]:
        """Return the device's GUID and power state, keeping the session open as `prepare` does."""
        ...


class Power(Protocol):
    """Creates fence devices from the `fencing.levels` of a Server spec."""

    def device(self, level: Mapping[str, Any], guid: str | None = None) -> FenceDevice:
        """Return the fence device for one fencing level.

        With `guid`, a device that can read the machine's GUID refuses to act on any other machine.
        """
        ...

    def outlets(self, level: Mapping[str, Any]) -> str:
        """Return a text that identifies the outlets or the machine that the device switches.

        The text changes only if the device is set to switch something else. See
        `plugin.FenceType.outlets`.
        """
        ...

    def tells_whose(self, level: Mapping[str, Any]) -> bool:
        """Return whether the fence device can identify its server by reporting a system GUID."""
        ...
