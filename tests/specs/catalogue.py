"""Two small types that stand in for the installed ones."""

from typing import Literal

from pydantic import BaseModel

from specs.catalogue import TypeFamily
from specs.declaration import live_field, resource_field
from specs.document import Model
from specs.monitor import MonitorSpec
from specs.resource import ResourceSpec
from specs.scalars import Duration, InterfaceAddress, Port


class FloatingIp(ResourceSpec):
    """An address that follows the group."""

    type: Literal["floating-ip"] = resource_field("Type.")
    address: InterfaceAddress = resource_field("The address.", example="10.77.2.100/24")
    interface: str | None = resource_field("Interface.", default=None)

    def addresses(self) -> tuple[str, ...]:
        return (self.address.partition("/")[0],)


class Application(ResourceSpec):
    """A program."""

    type: Literal["application"] = resource_field("Type.")
    command: tuple[str, ...] = resource_field("What to run.", min_length=1)


class Secret(Model):
    file: str = live_field("File.")


class Ipmi(Model):
    """Power through a BMC."""

    type: Literal["ipmi"] = live_field("Type.")
    address: str = live_field("Address of the BMC.")
    port: Port = live_field("UDP port.", default=623)
    password_from: Secret | None = live_field("Where the password is.", default=None)
    timeout: Duration = live_field("Bound of a call.", default=5.0)


class Catalogue:
    """specs.loading.load.TypeCatalogue over the types above."""

    resources: dict[str, type[ResourceSpec]] = {  # noqa: RUF012
        "floating-ip": FloatingIp,
        "fip": FloatingIp,
        "application": Application,
    }

    def resource_model(self, type_or_alias: str) -> type[ResourceSpec] | None:
        return self.resources.get(type_or_alias)

    def monitor_model(self, type_or_alias: str) -> type[MonitorSpec] | None:
        return None

    def problem(self, kind: str, name: str) -> str:
        return ""

    def fence_model(self, type_or_alias: str) -> type[BaseModel] | None:
        return Ipmi if type_or_alias == "ipmi" else None

    def names(self, kind: TypeFamily) -> tuple[str, ...]:
        return {"resource": ("application", "floating-ip"), "monitor": (), "fence": ("ipmi",)}[kind]
