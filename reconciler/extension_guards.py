"""Turns an unexpected exception of an extension type into the failure that its caller expects.

Such an exception must not end the agent, and must never count as success or as a proof.
"""

import inspect
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from functools import wraps
from traceback import extract_tb
from typing import Any, cast

from reconciler.ports.clock import Clock
from reconciler.ports.driver import PermitExpired, ResourceError
from reconciler.ports.host import HostError
from reconciler.ports.power import (
    FenceDevice,
    FenceError,
    PowerOffReport,
    PowerState,
    SelfTest,
    Wanted,
    WatchableDevice,
    always,
)

_EXPECTED: dict[str, tuple[type[Exception], ...]] = {
    "observe": (HostError, TimeoutError),
    "prepare": (HostError, TimeoutError, ResourceError),
    "activate": (HostError, TimeoutError, ResourceError, PermitExpired),
    "deactivate": (HostError, TimeoutError, ResourceError),
    "changed": (HostError, ResourceError),
    "adapt": (HostError, TimeoutError, PermitExpired),
    "migrate": (HostError,),
    "give_up": (HostError, TimeoutError),
    "refresh_observation": (PermitExpired,),
    "warm_up": (),
    "start_limit": (),
    "stop_limit": (),
}
"""The guarded methods of a resource type, each with the exceptions that its callers handle."""

_FALLBACKS: dict[str, Callable[[Any], object]] = {
    "refresh_observation": lambda _: False,
    "warm_up": lambda _: None,
    "start_limit": lambda spec: spec.start_timeout,
    "stop_limit": lambda spec: spec.stop_timeout,
}
"""Fallback results for extension methods that raise but have no way to report a failure.

Letting the exception fail a stop would reset a healthy server.
"""


def guard_resource_type(model: type[Any]) -> None:
    """Wrap a resource type's methods, so that unexpected exceptions become normal failures.

    Raises `TypeError` if one of those methods is not a coroutine.
    """
    for name in _EXPECTED:
        if not getattr(method := getattr(model, name), "is_guarded", False):
            setattr(model, name, _guarded(name, method))


def _guarded(name: str, method: Callable[..., Awaitable[Any]]) -> Callable[..., Awaitable[Any]]:
    if not inspect.iscoroutinefunction(method):
        raise TypeError(f"{method.__qualname__} must be defined with `async def`")

    @wraps(method)
    async def call(spec: Any, *arguments: Any, **keywords: Any) -> Any:
        try:
            return await method(spec, *arguments, **keywords)
        except _EXPECTED[name]:
            raise
        except (Exception, SystemExit) as error:
            text = f"{method.__qualname__} raised {described(error)}"
            if name not in _FALLBACKS:
                raise HostError(text) from error
            import structlog  # Imported here, because the command line does not need it.

            structlog.get_logger().warning("extension_raised", error=text)
            return _FALLBACKS[name](spec)

    vars(call)["is_guarded"] = True
    return call


def guard_fence_type(model: type[Any]) -> None:
    """Make a fence type's `device`, and the device that it returns, raise only `FenceError`."""
    build = model.device
    if getattr(build, "is_guarded", False):
        return

    @wraps(build)
    def device(settings: Any, clock: Clock) -> FenceDevice:
        with as_fence_error(settings.type):
            # Without these two, the device cannot be checked against its server: do not use it.
            _ = sorted(settings.outlets()), settings.tells_whose
            built = build(settings, clock)
            guard = _GuardedWatchable if isinstance(built, WatchableDevice) else _GuardedDevice
            return guard(settings.type, built)

    vars(device)["is_guarded"] = True
    model.device = device


@contextmanager
def as_fence_error(fence_type: object) -> Iterator[None]:
    """Convert unexpected exceptions in the block to `FenceError`.

    The original message is dropped, because it may contain a password.
    """
    try:
        yield
    except FenceError:
        raise
    except (Exception, SystemExit) as error:  # noqa: BLE001 - foreign code
        frame = extract_tb(error.__traceback__)[-1]
        where = f"{frame.filename}:{frame.lineno}"
        text = f"fence type {fence_type!r} raised {type(error).__name__} at {where}"
        raise FenceError(text) from None


class _GuardedDevice:
    """Wraps an extension's fence device, so that its methods raise only `FenceError`."""

    def __init__(self, fence_type: str, device: Any) -> None:
        self._type, self._device = fence_type, device

    async def _call(self, name: str, returns: type[Any], *arguments: object) -> Any:
        with as_fence_error(self._type):
            result = await getattr(self._device, name)(*arguments)
        if not isinstance(result, returns):
            raise FenceError(f"{name} of fence type {self._type!r} returned no {returns.__name__}")
        return result

    async def power_off(
        self, valid_until: float, boots: tuple[str, ...] = (), wanted: Wanted = always
    ) -> PowerOffReport:
        report = await self._call("power_off", PowerOffReport, valid_until, boots, wanted)
        return cast(PowerOffReport, report)

    async def power_on(self) -> None:
        await self._call("power_on", object)

    async def power_cycle(self) -> None:
        await self._call("power_cycle", object)

    async def status(self) -> PowerState:
        return cast(PowerState, await self._call("status", PowerState))

    async def identify(self, seconds: int) -> None:
        await self._call("identify", object, seconds)

    async def self_test(self) -> SelfTest:
        try:
            return cast(SelfTest, await self._call("self_test", SelfTest))
        except FenceError as error:
            return SelfTest(False, str(error), 0.0)

    async def prepare(self) -> None:
        await self._call("prepare", object)


class _GuardedWatchable(_GuardedDevice):
    async def look(self) -> tuple[str | None, PowerState]:
        return cast(tuple[str | None, PowerState], await self._call("look", tuple))


def described(error: BaseException) -> str:
    """Return an exception's class and text, as one short line."""
    return f"{type(error).__name__}: {' '.join(str(error).split())[:300]}"
