"""Builds fence devices from the `fencing.levels` of Server specs (`ports.power.Power`)."""

import json
from collections.abc import Mapping
from typing import Any

from pydantic import ValidationError

from reconciler.extension_guards import as_fence_error
from reconciler.plugin import FenceType, Registry
from reconciler.ports.clock import Clock
from reconciler.ports.power import FenceDevice, FenceError

_MAX_DEVICES = 1024


class RegisteredPower:
    """Creates the fence device for a fencing level, according to the level's `type`.

    Equal levels share one device object, so that fencing can use a session that `prepare` opened
    earlier.
    """

    def __init__(self, registry: Registry, clock: Clock) -> None:
        self._registry = registry
        self._clock = clock
        self._devices: dict[str, FenceDevice] = {}

    def device(self, level: Mapping[str, Any], guid: str | None = None) -> FenceDevice:
        """Return a level's fence device. Raises `FenceError` if its settings are invalid."""
        key = json.dumps([dict(level), guid], sort_keys=True, default=str)
        if key not in self._devices:
            if len(self._devices) >= _MAX_DEVICES:
                self._devices.clear()  # mostly levels that no spec names any more
            with as_fence_error(level.get("type")):
                settings = self._settings(level)
                bound = settings if guid is None else settings.bound_to(guid)
                self._devices[key] = bound.device(self._clock)
        return self._devices[key]

    def outlets(self, level: Mapping[str, Any]) -> str:
        """Return an ID of the outlets that a fence device switches; "" for invalid settings."""
        try:
            with as_fence_error(level.get("type")):
                return ", ".join(sorted(self._settings(level).outlets()))
        except FenceError:
            return ""

    def tells_whose(self, level: Mapping[str, Any]) -> bool:
        """Return whether the level's fence device can report the GUID of the machine it controls.

        Return False for an invalid level.
        """
        try:
            with as_fence_error(level.get("type")):
                return self._settings(level).tells_whose
        except FenceError:
            return False

    def _settings(self, level: Mapping[str, Any]) -> FenceType:
        try:
            return self._registry.fence_settings(level)
        except KeyError:
            name = str(level.get("type"))
            problem = self._registry.problem("fence", name)
            raise FenceError(problem or f"there is no fence type {name!r}") from None
        except ValidationError as error:
            first = error.errors(include_input=False, include_url=False)[0]
            where = ".".join(str(part) for part in first["loc"])
            raise FenceError(f"fence level {level.get('type')!r}: {where} {first['msg']}") from None
