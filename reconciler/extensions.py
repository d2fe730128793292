"""Finds and imports the types that other packages declare as entry points.

An extension that cannot be used is reported as a problem. It never raises an exception, because
the agent and the command line must keep working for all other types.
"""

import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from reconciler.extension_guards import (
    described,
    guard_fence_type,
    guard_overrides,
    guard_resource_type,
)

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint

DIRECTORY = Path("/usr/local/lib/clusterctl")
"""Holds extensions outside the Debian package, so that an upgrade does not touch them."""


@dataclass(frozen=True, slots=True)
class Extension:
    """One type that an extension package declares.

    It has either a `model`, or a `problem` that says why the model could not be loaded.
    """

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
        problem = f"the installed packages cannot be listed: {described(error)}"
        return {"*": Extension(kind, "*", group, problem=problem)}
    found = {}
    for name in sorted(points.names):
        same = list(points.select(name=name))
        model, problem = None, ""
        if is_built_in(name):
            problem = "a built-in type has this name"
        elif len(same) > 1:
            problem = "several packages declare a type with this name"
        else:
            try:
                model = _load(same[0], base)
            except (Exception, SystemExit) as error:  # noqa: BLE001 - foreign code
                problem = described(error)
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
    is_fence = "reads_power" in found.__class_vars__
    if "level" in found.__class_vars__:
        if not hasattr(found, "level"):
            raise TypeError(f"{point.value} does not set `level`")
        guard_resource_type(found)
    elif is_fence:
        guard_fence_type(found)
    guard_overrides(found, base, is_fence=is_fence)
    return found
