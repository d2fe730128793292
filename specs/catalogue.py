"""Tells the loader which types are installed; `reconciler.plugin.Registry` implements it."""

from typing import Literal, Protocol, get_args

from pydantic import BaseModel

from specs.monitor import MonitorSpec
from specs.resource import ResourceSpec

TypeFamily = Literal["resource", "monitor", "fence"]


class TypeCatalogue(Protocol):
    """The models of the installed types, by name or alias."""

    def resource_model(self, type_or_alias: str) -> type[ResourceSpec] | None: ...

    def monitor_model(self, type_or_alias: str) -> type[MonitorSpec] | None: ...

    def fence_model(self, type_or_alias: str) -> type[BaseModel] | None: ...

    def names(self, kind: TypeFamily) -> tuple[str, ...]:
        """Return the canonical names of the installed types, sorted."""
        ...

    def problem(self, kind: TypeFamily, name: str) -> str:
        """Return why an installed extension cannot be used, or ""."""
        ...


def model_for(types: TypeCatalogue, family: TypeFamily, name: str) -> type[BaseModel] | None:
    """Return the model of one type, or None if it is not installed."""
    if family == "resource":
        return types.resource_model(name)
    if family == "monitor":
        return types.monitor_model(name)
    return types.fence_model(name)


def canonical_name(model: type[BaseModel], given: str) -> str:
    """Return a type's canonical name, from its model's `type` field. `given` may be an alias."""
    info = model.model_fields.get("type")
    names = get_args(info.annotation) if info else ()
    return str(names[0]) if names else given
