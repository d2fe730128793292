"""Loads the stored specs for an agent, even if an extension is gone or broken.

An agent without specs supervises nothing, and its server could be fenced. So a type that cannot be
used gets a placeholder, and only the objects of that type are affected.
"""

import json
from contextlib import suppress
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import ClassVar

from pydantic import BaseModel

from reconciler.extension_guards import as_value_error
from reconciler.extensions import Extension
from reconciler.files import replace_file
from reconciler.plugin import Registry
from reconciler.spec_revisions import StoredSet, load_stored
from specs.catalogue import TypeFamily
from specs.errors import SpecErrors
from specs.monitor import MonitorSpec
from specs.resource import ResourceSpec
from specs.spec_set import SpecSet

_REMOVED = "the package is no longer installed"


class _UnavailableMonitor(MonitorSpec, extra="ignore"):
    """A monitor whose type cannot be loaded. It never probes, so it never starts a recovery."""


class _UnavailableFence(BaseModel, extra="allow"):
    """A fence device whose type cannot be loaded. Its self-tests and fence attempts fail."""


class _UnavailableResource(ResourceSpec, extra="allow"):
    """A resource whose type cannot be loaded. It is neither started nor stopped."""

    problem_of_type: ClassVar[str]

    @property
    def why_type_is_unusable(self) -> str:
        return self.problem_of_type

    @property
    def one_writer(self) -> bool:
        return True  # unknown, so a takeover needs the strongest proof


@cache
def _unavailable_resource(problem: str) -> type[ResourceSpec]:
    class UnavailableResource(_UnavailableResource):
        problem_of_type = problem

    return UnavailableResource


class AgentTypes:
    """The installed types, plus placeholders for extensions that cannot be used.

    The extensions' names are kept in the file `path`, so that a removed package is recognised. A
    type that this server never had gets no placeholder: it may be a disk type of a later release,
    without which a coordinator cannot tell where the data is.
    """

    def __init__(self, registry: Registry, path: Path) -> None:
        self._registry = registry
        self._extensions = {(one.kind, one.name): one for one in _read(path)}
        for one in registry.extensions():
            self._extensions[one.kind, one.name] = replace(one, model=None)
        rows = [(one.kind, one.name, one.package) for one in self._extensions.values()]
        if rows:
            with suppress(OSError):  # A full disk must not stop the agent.
                replace_file(path, json.dumps(rows))
        self._rejecting: dict[tuple[str, str], Extension] = {}
        self._has_loaded = False

    def load(self, stored: StoredSet) -> SpecSet:
        """Validate a stored revision. Raises `SpecErrors` or `ValueError`.

        An upgraded extension may reject the specs that its earlier version accepted. If the agent
        has no older revision to keep, that extension is replaced by a placeholder too.
        """
        try:
            found = self._load(stored)
        except (SpecErrors, ValueError):
            if self._has_loaded:
                raise
            self._set_aside_rejecting(stored)
            found = self._load(stored)
        self._has_loaded = True
        return found

    def _load(self, stored: StoredSet) -> SpecSet:
        with as_value_error():
            return load_stored(stored, self)

    def _set_aside_rejecting(self, stored: StoredSet) -> None:
        """Find the extensions that reject the specs, by adding one at a time."""
        usable = {key: one for key, one in self._extensions.items() if not one.problem}
        self._rejecting = dict(usable)
        try:
            self._load(stored)
        except (SpecErrors, ValueError):
            self._rejecting = {}  # the cause is not an extension
            return
        for key, one in usable.items():
            del self._rejecting[key]
            try:
                self._load(stored)
            except (SpecErrors, ValueError) as error:
                first = str(error).partition("\n")[0]
                self._rejecting[key] = replace(one, problem=f"it rejects the specs: {first}")

    def resource_model(self, type_or_alias: str) -> type[ResourceSpec] | None:
        found = self._registry.resource_model(type_or_alias)
        if self._is_unusable("resource", type_or_alias, found):
            return _unavailable_resource(self.problem("resource", type_or_alias))
        return found

    def monitor_model(self, type_or_alias: str) -> type[MonitorSpec] | None:
        found = self._registry.monitor_model(type_or_alias)
        return _UnavailableMonitor if self._is_unusable("monitor", type_or_alias, found) else found

    def fence_model(self, type_or_alias: str) -> type[BaseModel] | None:
        found = self._registry.fence_model(type_or_alias)
        return _UnavailableFence if self._is_unusable("fence", type_or_alias, found) else found

    def _is_unusable(self, kind: TypeFamily, name: str, found: type[BaseModel] | None) -> bool:
        return (kind, name) in self._rejecting or (found is None and bool(self.problem(kind, name)))

    def names(self, kind: TypeFamily) -> tuple[str, ...]:
        return self._registry.names(kind)

    def problem(self, kind: TypeFamily, name: str) -> str:
        """Return why an extension that is or was installed cannot be used, or ""."""
        found = self._rejecting.get((kind, name)) or self._extensions.get((kind, name))
        return str(found) if found and found.problem else ""


def _read(path: Path) -> list[Extension]:
    """Return the extensions that earlier agents saw, or [] if the file is missing or damaged."""
    try:
        rows = [map(str, row) for row in json.loads(path.read_bytes())]
        return [Extension(kind, name, package, problem=_REMOVED) for kind, name, package in rows]
    except (OSError, ValueError, TypeError):
        return []
