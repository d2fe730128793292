"""Turns an unexpected exception of an extension type into the failure that its caller expects.

Such an exception must not end the agent, and must never count as success or as a proof.
"""

import inspect
import sys
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from functools import cached_property, wraps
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
from specs.errors import SpecErrors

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

_CAUTIOUS: dict[str, Callable[[str], object]] = {
    "one_writer": lambda _: True,
    "refusals": lambda error: iter([(("spec", "type"), error)]),
}
"""Fallback results for the synchronous members whose default would skip a safety check."""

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
            _warn(text)
            return _FALLBACKS[name](spec)

    vars(call)["is_guarded"] = True
    return call


def guard_overrides(model: type[Any], base: type[Any], *, is_fence: bool) -> None:
    """Wrap every other public method and property of `base` that the extension overrides."""
    ours = (one for one in base.__mro__ if one.__module__.startswith(("reconciler.", "specs.")))
    for name in {name for one in ours for name in vars(one) if not name.startswith("_")}:
        default = _function_of(inspect.getattr_static(base, name))
        member = inspect.getattr_static(model, name, None)
        own = _function_of(member)
        if default is None or own is None or own is default or hasattr(own, "is_guarded"):
            continue
        if inspect.iscoroutinefunction(default):
            call = _without_exit(own)
        else:
            call = _fence_member(own) if is_fence else _with_fallback(name, own, default)
        vars(call)["is_guarded"] = True
        setattr(model, name, call if member is own else property(call))


def _function_of(member: object) -> Callable[..., Any] | None:
    if isinstance(member, property):
        return member.fget
    if isinstance(member, cached_property):
        return member.func
    return member if inspect.isfunction(member) else None


def _without_exit(method: Callable[..., Any]) -> Callable[..., Any]:
    """Turn `sys.exit()` in a coroutine into `HostError`. Its callers handle any `Exception`."""

    @wraps(method)
    async def call(*arguments: Any, **keywords: Any) -> Any:
        try:
            return await method(*arguments, **keywords)
        except SystemExit as error:
            raise HostError(f"{method.__qualname__} raised {described(error)}") from error

    return call


def _with_fallback(
    name: str, method: Callable[..., Any], default: Callable[..., Any]
) -> Callable[..., Any]:
    """Use the base class's result if a synchronous member raises, because no caller expects it."""
    has_warned = False

    @wraps(method)
    def call(*arguments: Any, **keywords: Any) -> Any:
        nonlocal has_warned
        try:
            result = method(*arguments, **keywords)
            return iter(list(result)) if inspect.isgenerator(result) else result
        except (Exception, SystemExit) as error:  # noqa: BLE001 - foreign code
            text = f"{method.__qualname__} raised {described(error)}"
        if not has_warned:  # Decisions call these members many times a second.
            has_warned = True
            _warn(text)
        return _CAUTIOUS[name](text) if name in _CAUTIOUS else default(*arguments, **keywords)

    return call


def _fence_member(method: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(method)
    def call(settings: Any, *arguments: Any, **keywords: Any) -> Any:
        with as_fence_error(settings.type):
            return method(settings, *arguments, **keywords)

    return call


def _warn(text: str) -> None:
    import structlog  # Imported here, because the command line rarely needs it.

    if structlog.is_configured():
        structlog.get_logger().warning("extension_raised", error=text)
    else:  # The default logger would write into a command's output.
        sys.stderr.write(f"warning: {text}\n")


@contextmanager
def as_value_error() -> Iterator[None]:
    """Convert whatever a type's field validators raise in the block to `ValueError`."""
    try:
        yield
    except (SpecErrors, ValueError):
        raise
    except (Exception, SystemExit) as error:
        where = extract_tb(error.__traceback__)[-1].filename
        raise ValueError(f"validating the specs raised {described(error)} in {where}") from error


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
