"""Provides the types with which an agent loads the stored specs, even if an extension is gone."""

import json
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from pydantic import BaseModel

from reconciler.extensions import Extension
from reconciler.files import replace_file
from reconciler.plugin import Registry
from specs.catalogue import TypeFamily
from specs.monitor import MonitorSpec
from specs.resource import ResourceSpec

_REMOVED = "the package is no longer installed"


class _UnavailableMonitor(MonitorSpec, extra="ignore"):
    """A monitor whose type cannot be loaded. It never probes, so it never starts a recovery."""


class AgentTypes:
    """The installed types, plus the package names of extensions that were installed earlier.

    The names are kept in the file `path`, so that an error can say which package to reinstall.

    Only monitor types get a placeholder. A placeholder for a resource could neither stop it nor
    tell whether its takeover needs a proof, and one for a fence device could not fence.
    """

    def __init__(self, registry: Registry, path: Path) -> None:
        self._registry = registry
        self._extensions = {(one.kind, one.name): one for one in _read(path)}
        for one in registry.extensions():
            self._extensions[one.kind, one.name] = replace(one, model=None)
        rows = [(one.kind, one.name, one.package) for one in self._extensions.values()]
        if rows:
            with suppress(OSError):  # A full disk must not stop the agent; only a hint is lost.
                replace_file(path, json.dumps(rows))

    def resource_model(self, type_or_alias: str) -> type[ResourceSpec] | None:
        return self._registry.resource_model(type_or_alias)

    def monitor_model(self, type_or_alias: str) -> type[MonitorSpec] | None:
        found = self._registry.monitor_model(type_or_alias)
        if found is None and self.problem("monitor", type_or_alias):
            return _UnavailableMonitor
        return found

    def fence_model(self, type_or_alias: str) -> type[BaseModel] | None:
        return self._registry.fence_model(type_or_alias)

    def names(self, kind: TypeFamily) -> tuple[str, ...]:
        return self._registry.names(kind)

    def problem(self, kind: TypeFamily, name: str) -> str:
        """Return why an extension that is or was installed cannot be used, or ""."""
        found = self._extensions.get((kind, name))
        return str(found) if found and found.problem else ""


def _read(path: Path) -> list[Extension]:
    """Return the extensions that earlier agents saw, or [] if the file is missing or damaged."""
    try:
        rows = [map(str, row) for row in json.loads(path.read_bytes())]
        return [Extension(kind, name, package, problem=_REMOVED) for kind, name, package in rows]
    except (OSError, ValueError, TypeError):
        return []
