"""Fence devices: control the power of another server, and read it back."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Protocol, runtime_checkable


class PowerState(StrEnum):
    """The state that a fence device reports."""

    ON = "on"
    OFF = "off"


class FenceError(Exception):
    """The device refused, gave a useless answer or did not answer in time. Nothing is proven."""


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
    """What the device reported: the state before and after the command, and its system GUID.

    A device that ends a boot and not the power reports the `boot_id` that it ended.
    """

    before: PowerState
    after: PowerState
    guid: str | None
    duration_ms: float
    boot_id: str | None = None


Wanted = Callable[[], None]
"""A check that raises `FenceError` if the power-off is no longer needed. Called from threads."""


def always() -> None:
    """Do nothing. This is the `Wanted` check for a power-off that is never called off."""


class FenceDevice(Protocol):
    """One way to control a server's power.

    Every call ends within the device's own timeout, and raises no exception but `FenceError`.
    """

    async def power_off(
        self, valid_until: float, boots: tuple[str, ...] = (), wanted: Wanted = always
    ) -> PowerOffReport:
        """Read the state, command *off*, and read until the state is *off*.

        The command is sent only while the monotonic clock is before `valid_until` and `wanted()`
        does not raise. Both are checked right before each packet with the command.

        If the device reads *off* before the command, it is read a second time. The report then says
        before=off, after=off. It says before=on if the device read on before an earlier command for
        the same `boots`, which took effect too late for that call. A device that ends a boot and
        not the power may only end `boots`.
        """
        ...

    async def power_on(self) -> None: ...

    async def power_cycle(self) -> None:
        """Switch off and on again with one command, which the device completes by itself.

        A server uses this on itself, and normally does not live to see this call return.
        """
        ...

    async def status(self) -> PowerState: ...

    async def identify(self, seconds: int) -> None: ...

    async def self_test(self) -> SelfTest: ...

    async def prepare(self) -> None:
        """Open a session early if that saves time later.

        Ignore failures: the real call reports them.
        """
        ...


@runtime_checkable
class WatchableDevice(Protocol):
    """A fence device that can be read several times a second without a new login."""

    async def look(self) -> tuple[str | None, PowerState]:
        """Return the device's GUID and power state, keeping the session open as `prepare` does."""
        ...


class Power(Protocol):
    """Builds devices from the `fencing.levels` of a Server spec."""

    def device(self, level: Mapping[str, Any], guid: str | None = None) -> FenceDevice:
        """Return a fence device. With a `guid` it refuses any other machine, if it can tell."""
        ...

    def outlets(self, level: Mapping[str, Any]) -> str:
        """Return a text that identifies what the device switches.

        The text changes only if it switches something else. See `plugin.FenceType.outlets`.
        """
        ...

    def tells_whose(self, level: Mapping[str, Any]) -> bool:
        """Return whether the device can report a GUID. See `plugin.FenceType.tells_whose`."""
        ...
