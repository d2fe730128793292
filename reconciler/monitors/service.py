"""Checks that a systemd service is active on this server."""

from typing import Annotated, ClassVar, Literal, Self

from pydantic import BeforeValidator, model_validator

from reconciler.plugin import MonitorType, Site, type_field
from reconciler.ports.probes import ProbeUnavailable, Sample
from reconciler.ports.units import UnitState
from specs.declaration import monitor_field
from specs.resource import ResourceSpec
from specs.scalars import Name
from specs.unit import unit_name


class Service(MonitorType):
    """Checks that a systemd service, of a resource or given by name, is active on this server.

    The cluster restarts the services of its own resources by itself, as soon as they end. This
    monitor is a second check, and can watch services that the cluster does not start. A service
    that systemd is just starting, stopping or restarting counts as unknown.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: time-is-kept}
    spec:
      type: service
      target: group/web
      unit: chrony.service
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("servicew",)

    type: Literal["service"] = type_field("service", aliases, impact="monitor")
    resource: Name | None = monitor_field(
        "Resource whose service is checked. Set exactly one of `resource` and `unit`.",
        default=None,
        example="web-server",
    )
    unit: Annotated[str, BeforeValidator(unit_name)] | None = monitor_field(
        "systemd unit to check.",
        default=None,
        example="chrony.service",
    )

    @model_validator(mode="after")
    def _one_thing(self) -> Self:
        if (self.resource is None) == (self.unit is None):
            raise ValueError("give either resource or unit")
        return self

    def resources(self) -> tuple[tuple[str, str], ...]:
        return (("resource", self.resource),) if self.resource else ()

    def blind_to(self, resource: ResourceSpec) -> str:
        return "" if resource.system_unit else "systemd unit"

    async def sample(self, site: Site) -> Sample:
        unit = self.unit or self._of_resource(site)
        view = await site.host.units.look(unit)
        match view.state:
            case UnitState.ACTIVE:
                return Sample(True, f"{unit} is active")
            case UnitState.BUSY:
                return Sample(None, f"systemd is starting or stopping {unit}")
        how = "was stopped manually" if view.by_hand else view.ended
        return Sample(False, f"{unit} is not active" + (f": it {how}" if how else ""))

    def _of_resource(self, site: Site) -> str:
        resource = site.resources.get(self.resource or "")
        unit = resource.spec.system_unit if resource else ""
        if not unit:
            raise ProbeUnavailable(f"resource {self.resource} has no systemd unit")
        return unit
