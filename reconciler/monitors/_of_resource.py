"""Base class of monitors that delegate the check to a resource (`ResourceType.health`)."""

import asyncio
from typing import ClassVar, Self

from pydantic import model_validator

from reconciler.plugin import MonitorType, ResourceType, Site
from reconciler.ports.probes import ProbeUnavailable, Sample
from specs.declaration import monitor_field
from specs.scalars import Name


class OfResource(MonitorType):
    """A monitor that checks one resource. The class attribute `watches` names the resource type."""

    watches: ClassVar[str]

    resource: Name | None = monitor_field(
        "Resource that is checked.",
        default=None,
        example="office-shares",
        default_text="the monitor's target, if that is a resource",
    )

    @model_validator(mode="after")
    def _names_a_resource(self) -> Self:
        if self.resource is None and not self.target.startswith("resource/"):
            raise ValueError(f"set the field resource to the {self.watches} that is to be checked")
        return self

    @property
    def _name(self) -> str:
        return self.resource or self.target.removeprefix("resource/")

    def resources(self) -> tuple[tuple[str, str], ...]:
        return (("resource" if self.resource else "target", self._name),)

    def resource_types(self) -> tuple[str, ...]:
        return (self.watches,)

    async def sample(self, site: Site) -> Sample:
        return await self._health(site, self.timeout)

    async def _health(self, site: Site, timeout_s: float) -> Sample:
        found = site.resources.get(self._name)
        if found is None or not isinstance(found.spec, ResourceType):
            raise ProbeUnavailable(f"there is no {self.watches} {self._name}")
        try:
            async with asyncio.timeout(timeout_s):
                return await found.spec.health(site, self._name, timeout_s)
        except TimeoutError:
            return Sample(False, f"{self._name} does not answer within {timeout_s:g} s")
