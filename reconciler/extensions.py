"""Finds and imports the types that other packages declare as entry points.

An extension that cannot be used is reported as a problem. It never raises an exception, because
the agent and the command line must keep working for all other types.
"""

import inspect
import sys
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any

from reconciler.ports.driver import PermitExpired, ResourceError
from reconciler.ports.host import HostError

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint

DIRECTORY = Path("/usr/local/lib/clusterctl")
"""Holds extensions outside the Debian package, so that an upgrade does not touch them."""

_GUARDED = (
    "observe",
    "prepare",
    "activate",
    "deactivate",
    "changed",
    "adapt",
    "migrate",
    "give_up",
)


@dataclass(frozen=True, slots=True)
class Extension:
    """One declared type. It has either a `model`, or a `problem` that says why it has none."""

    kind: str
    name: str
    package: str
    model: type[Any] | None = None
    problem: str = ""

    def __str__(self) -> str:
        return f"{self.kind} type {self.name!r} of {self.package} cannot be used: {self.problem}"


def load_extensions(
    kind: str, base: type[Any], is_built_in: Callable[[str], bool]
) -> dict[str, Extension]:
    """Import all extensions of one kind, and return them by name."""
    # Imported here, so that commands that use only built-in types do not pay for it.
    from importlib.metadata import entry_points

    if DIRECTORY.is_dir() and str(DIRECTORY) not in sys.path:
        sys.path.append(str(DIRECTORY))  # Last, so that it cannot replace our dependencies.
    group = f"clusterctl.{kind}s"
    try:
        points = entry_points(group=group)
    except Exception as error:  # noqa: BLE001 - any installed package may have damaged metadata
        problem = f"the installed packages cannot be listed: {_described(error)}"
        return {"*": Extension(kind, "*", group, problem=problem)}
    found = {}
    for name in sorted(points.names):
        same = list(points.select(name=name))
        model, problem = None, ""
        if is_built_in(name):
            problem = "a built-in type has this name"
        elif len(same) > 1:
            problem = "several packages declare this name"
        else:
            try:
                model = _load(same[0], base)
            except (Exception, SystemExit) as error:  # noqa: BLE001 - foreign code
                problem = _described(error)
        packages = " and ".join(sorted(map(_package_of, same)))
        found[name] = Extension(kind, name, packages, model, problem)
    return found


def _package_of(point: "EntryPoint") -> str:
    return f"{point.dist.name} {point.dist.version}" if point.dist else point.module


def _load(point: "EntryPoint", base: type[Any]) -> type[Any]:
    model = point.load()
    if not (isinstance(model, type) and issubclass(model, base)):
        raise TypeError(f"{point.value} is not a subclass of {base.__name__}")
    found: type[Any] = model
    if missing := sorted(found.__abstractmethods__):
        raise TypeError(f"{point.value} does not implement {', '.join(missing)}")
    if found.tag() != point.name:
        raise TypeError(f"{point.value} defines the type {found.tag()!r}")
    if found.aliases:
        raise TypeError("an extension must not have aliases")
    found.model_rebuild()  # Models are built on demand, which would report their faults too late.
    if "level" in found.__class_vars__:
        if not hasattr(found, "level"):
            raise TypeError(f"{point.value} does not set `level`")
        for name in _GUARDED:
            if not getattr(method := getattr(found, name), "is_guarded", False):
                setattr(found, name, _guarded(method))
    return found


def _guarded(method: Callable[..., Awaitable[Any]]) -> Callable[..., Awaitable[Any]]:
    """Let an unexpected exception of a resource type fail its resource instead of the agent."""
    if not inspect.iscoroutinefunction(method):
        raise TypeError(f"{method.__qualname__} must be defined with `async def`")

    @wraps(method)
    async def call(*arguments: Any, **keywords: Any) -> Any:
        try:
            return await method(*arguments, **keywords)
        except (HostError, ResourceError, PermitExpired, TimeoutError):
            raise
        except Exception as error:
            raise HostError(f"{method.__qualname__} raised {_described(error)}") from error

    vars(call)["is_guarded"] = True
    return call


def _described(error: BaseException) -> str:
    return f"{type(error).__name__}: {' '.join(str(error).split())[:300]}"
