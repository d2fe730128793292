"""The public interface for resource, monitor and fence types, and the registry that finds them.

A built-in type is one file under `reconciler/resources`, `reconciler/monitors` or
`reconciler/fences`, named after the type with `_` for `-`. Other packages declare their types as
entry points, and import only the names in `__all__`; see docs/reference/extensions.md.
"""

import importlib.util
import pkgutil
from abc import abstractmethod
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from enum import IntEnum
from functools import cache, cached_property
from pathlib import Path
from types import MappingProxyType, ModuleType
from typing import (
    Any,
    ClassVar,
    Generic,
    Literal,
    Protocol,
    Self,
    TypeVar,
    cast,
    get_args,
    runtime_checkable,
)

from pydantic import BaseModel, Field, field_validator

from reconciler.config_sync.archive import ConfigArchive
from reconciler.decide.local.circumstances import Circumstances
from reconciler.decide.local.elsewhere import Elsewhere
from reconciler.decide.records import MonitorStatus
from reconciler.decide.records.readiness import Lack, LackCode, ReadinessWarning
from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.records.surveys import Presence
from reconciler.extensions import Extension, load_extensions
from reconciler.ports.claims import ResourceClaim
from reconciler.ports.clock import Clock
from reconciler.ports.disks import Consents, NoConsents
from reconciler.ports.driver import Observation, Permit, PermitExpired, ResourceError, ResourceState
from reconciler.ports.events import Events
from reconciler.ports.host import Host, HostError, RunnerState, StopPlan, Workload
from reconciler.ports.inventory import Need, StartCheck
from reconciler.ports.jobs import JobRecords
from reconciler.ports.mirrors import MirrorRecords, NoRecords
from reconciler.ports.power import FenceDevice, FenceError, PowerOffReport, PowerState, SelfTest
from reconciler.ports.probes import Probes, ProbeUnavailable, Sample
from reconciler.ports.roles import ANY_START, OnStart, RoleTiming, Siblings
from reconciler.ports.strays import Stray
from reconciler.secret_source import SecretSource, SecretUnavailable
from specs.declaration import field, group_field, live_field, monitor_field, resource_field
from specs.document import Model
from specs.monitor import MonitorSpec
from specs.resource import Resource, ResourceSpec
from specs.scalars import Address, ByteSize, Duration, Name, Port
from specs.script import Script

__all__ = [
    "ResourceType",
    "ResourceContext",
    "Place",
    "StartLevel",
    "Observation",
    "ResourceState",
    "Permit",
    "PermitExpired",
    "ResourceError",
    "HostError",
    "ResourceClaim",
    "Workload",
    "StopPlan",
    "RunnerState",
    "Stray",
    "StartCheck",
    "Need",
    "Lack",
    "LackCode",
    "ReadinessWarning",
    "MonitorType",
    "MonitorContext",
    "Site",
    "Sample",
    "ProbeUnavailable",
    "FenceType",
    "FenceDevice",
    "FenceError",
    "PowerState",
    "PowerOffReport",
    "SelfTest",
    "Clock",
    "type_field",
    "live_field",
    "monitor_field",
    "resource_field",
    "group_field",
    "Field",
    "field_validator",
    "Model",
    "Address",
    "ByteSize",
    "Duration",
    "Name",
    "Port",
    "SecretSource",
    "SecretUnavailable",
]

OBSERVE_TIMEOUT_S = 5.0

TypeKind = Literal["resource", "monitor", "fence"]
PACKAGES: Mapping[TypeKind, str] = MappingProxyType(
    {
        "resource": "reconciler.resources",
        "monitor": "reconciler.monitors",
        "fence": "reconciler.fences",
    }
)


class TypeDefinitionError(Exception):
    """A type's file breaks a rule of this module; raised when the type is loaded."""


class StartLevel(IntEnum):
    """A resource type's position in the default start order.

    A resource without `dependsOn` starts after all resources of a lower level.
    """

    ADDRESS = 10
    NAME = 20
    DISK = 30
    SHARE = 40
    CONFIG = 50
    WORKLOAD = 60
    JOB = 70


@dataclass(frozen=True, slots=True)
class ResourceContext:
    """The context of one resource: its names, and its access to this server.

    `probes` runs short commands. `circumstances` says why the group is being started or stopped.
    `servers` maps each server that may run the group to its addresses by network. `server_groups`
    lists the servers of each server group. `mount_points` are the directories on which the cluster
    mounts disks. `records` says which servers have all data of a mirrored disk. `archive` opens the
    stored versions of a resource's files.
    """

    name: str
    group: str
    server: str
    host: Host
    clock: Clock
    events: Events
    run_directory: Path
    probes: Probes
    circumstances: Callable[[], Circumstances] = Circumstances
    servers: Callable[[], Mapping[str, Mapping[str, str]]] = dict
    server_groups: Callable[[], Mapping[str, tuple[str, ...]]] = dict
    mount_points: tuple[str, ...] = ()
    elsewhere: Callable[[], Elsewhere] = Elsewhere
    records: MirrorRecords = NoRecords()  # noqa: RUF009 - it has no state
    consents: Consents = NoConsents()  # noqa: RUF009 - it has no state
    archive: Callable[[str], ConfigArchive] | None = None
    jobs: JobRecords | None = None
    other_groups_units: Callable[[], Mapping[str, str]] = dict
    """Returns the systemd units that other groups' resources use, each with its group."""
    group_addresses: tuple[str, ...] = ()
    """The floating addresses of the resource's group, for use in `readiness`."""
    stall_tolerance: Callable[[], float] = float
    siblings: Callable[[], Siblings] = Siblings
    """Describes the other instances of a resource that runs on every server."""

    async def look_for(self, *needs: Need) -> StartCheck:
        """Check a resource's prerequisites on this server, for `readiness`. A path on a disk that
        the cluster mounts exists only on the owner, so it never counts as missing. Raises
        `HostError`."""
        return await self.host.inventory.check(needs, self.mount_points)


Place = ResourceContext


@dataclass(frozen=True, slots=True)
class StandbyScript:
    """A script that a standby server runs for a resource whose group runs on another server.

    `is_the_owners` means that the owner starts or stops the workload with the same script.
    """

    script: Script
    timeout_s: float
    environment: Mapping[str, str]
    directory: str
    is_the_owners: bool = False


T = TypeVar("T", bound=str)
_TYPE_WORDS = {"resource": "resource", "monitor": "monitor", "none": "fence device"}


def type_field(
    name: T, aliases: tuple[str, ...] = (), *, impact: Literal["resource", "monitor", "none"]
) -> T:
    """Declare a model's `type` field, whose only allowed value is `name`.

    `impact` is "resource" for a resource type, "monitor" for a monitor type, and "none" for a fence
    type.
    """
    label = "alias" if len(aliases) == 1 else "aliases"
    also = f" ({label}: {', '.join(aliases)})" if aliases else ""
    text = f"Type of the {_TYPE_WORDS[impact]}{also}."
    return cast(T, field(text, default=name, impact=impact))


class _Typed(Model):
    """The base of all types. It holds the type's name and the aliases that spec files may use."""

    aliases: ClassVar[tuple[str, ...]] = ()

    @field_validator("type", mode="before", check_fields=False)
    @classmethod
    def _canonical_type(cls, value: Any) -> Any:
        return cls.tag() if value in cls.aliases else value

    @classmethod
    def tag(cls) -> str:
        """The type's name, such as "floating-ip"."""
        names = get_args(cls.model_fields["type"].annotation)
        if len(names) != 1 or not isinstance(names[0], str):
            raise TypeDefinitionError(
                f"{cls.__name__}.type must be a Literal with exactly one name"
            )
        return names[0]


class ResourceType(_Typed, ResourceSpec):
    """The base class of resource types. A type keeps no state: it asks the host what is running.

    Each method gets a `ResourceContext`. `bind` makes a `ports.driver.Driver` of both, adds the
    timeouts and turns `HostError` into `ResourceError`.
    """

    level: ClassVar[StartLevel]
    readiness_only_looks: ClassVar[bool] = False
    """True if `readiness` runs no program, so that many resources can be checked at once."""
    follows: ClassVar[bool] = False
    """Whether the type has a background task (`follow`) for every server of the group."""

    async def follow(self, place: ResourceContext) -> None:
        """Run the resource's background task on any server of the group, until cancelled.

        The task needs no permit, because it only carries out requests of the group's owner, after
        checking the owner's epoch. It must report failures and keep running.
        """

    async def unfollow(self, place: ResourceContext) -> None:
        """Stop whatever the resource's background task (`follow`) started on this server.

        This is called when the resource was deleted, or this server may no longer run its group. If
        it raises `HostError`, it is called again.
        """

    async def find_stray(self, place: ResourceContext) -> Stray | None:  # noqa: ARG002 - not all can have one
        """Return an instance of the resource that the cluster did not start, or None.

        This is called on servers where the cluster has not started the group. It changes nothing.
        Raises `HostError` if the check is not possible.
        """
        return None

    async def stop_stray(self, place: ResourceContext, permit: Permit) -> None:
        """Stop the stray instance that `find_stray` identified with certainty.

        Stop nothing else, and check the permit right before stopping it.
        """

    async def stray_check_is_costly(self, place: ResourceContext) -> bool:  # noqa: ARG002 - most only read
        """Whether `find_stray` runs a program, so that a large cluster must call it less often."""
        return False

    @property
    def stray_check_id(self) -> str:
        """Return an id for a user-supplied check that might see another server's instance.

        Return "" if the resource's stray check can only see this server.
        """
        return ""

    def shares_instance_with(self, other: ResourceSpec) -> bool:  # noqa: ARG002 - most do not
        """Whether `find_stray` would also find the instance of this other resource."""
        return False

    @property
    def has_standby(self) -> bool:
        """Return whether the resource has any script for standby servers."""
        return False

    def standby(self, action: str) -> StandbyScript | None:  # noqa: ARG002 - most have none
        """Return the resource's standby script for `action`, or None if it has none.

        The actions are defined in `decide.local.standby_scripts`.
        """
        return None

    @property
    def observe_timeout(self) -> float:
        """Seconds that one `observe` may take; afterwards the state is unknown."""
        return OBSERVE_TIMEOUT_S

    async def start_limit(self, place: ResourceContext) -> float:  # noqa: ARG002 - most need not ask
        """Return the timeout for starting the resource, in seconds.

        This method must return in bounded time, and must not raise.
        """
        return self.start_timeout

    async def stop_limit(self, place: ResourceContext) -> float:  # noqa: ARG002 - most need not ask
        """Return the timeout for stopping the resource, in seconds.

        This method must return in bounded time, and must not raise.
        """
        return self.stop_timeout

    @abstractmethod
    async def observe(self, place: ResourceContext) -> Observation:
        """Return the resource's current state. Changes nothing."""

    async def prepare(self, place: ResourceContext) -> None:
        """Run checks and preparations while the group is being granted to this server.

        There is no permit yet, so nothing may be started. Raises `ResourceError` if `activate`
        could not succeed.
        """

    async def warm_up(self, place: ResourceContext) -> None:
        """Do optional work that speeds up a start. No start waits for it, and it never fails."""

    async def readiness(self, place: ResourceContext) -> StartCheck:  # noqa: ARG002 - some need nothing
        """Check the resource's prerequisites on this server, without changing anything.

        Return the missing prerequisites, and facts that should be equal on all servers; see
        `look_for`. This is called on every server that may run the group, every few minutes and
        whenever a path in the result's `looked` changes. Raises `HostError` if the check was not
        possible.
        """
        return StartCheck()

    @abstractmethod
    async def activate(self, place: ResourceContext, permit: Permit) -> None:
        """Start the resource, and return once it is ready for use.

        Call `permit.check()` right before each irreversible step. The method must be idempotent.
        `prepare` has run before it, unless the resource was already active.
        """

    async def refresh_observation(self, place: ResourceContext, permit: Permit) -> bool:  # noqa: ARG002
        """Repeat the periodic check whose result `observe` returns, if the type has one.

        This is called before a later resource of the group starts. Return False if this resource is
        down.
        """
        return True

    async def give_up(self, place: ResourceContext, epoch: int) -> str:  # noqa: ARG002 - most need not
        """Abort a start whose `activate` has timed out.

        The returned text is added to the failure's reason. The method must return in bounded time,
        and may raise `HostError`.
        """
        return ""

    async def migrate(
        self,
        place: ResourceContext,  # noqa: ARG002 - most can't
        epoch: int,  # noqa: ARG002
        to: str,  # noqa: ARG002
        tell: Callable[[str], None],  # noqa: ARG002
    ) -> bool:
        """Live-migrate the resource to the server `to`; return whether that succeeded.

        Types that support migration override this; see `ports.driver.Driver.migrate`. The method
        must return in bounded time. Raising `HostError` has the same effect as returning False. If
        the call is cancelled, all copying must stop.
        """
        return False

    @abstractmethod
    async def deactivate(self, place: ResourceContext, epoch: int) -> None:
        """Stop the instance started at `epoch` or earlier, and wait until it has stopped.

        The method must be idempotent.
        """

    async def adapt(
        self,
        place: ResourceContext,  # noqa: ARG002 - most types cannot
        new: ResourceSpec,  # noqa: ARG002
        permit: Permit,  # noqa: ARG002
    ) -> bool:
        """Apply a new spec of the same type to the running resource, without stopping it.

        Check the permit right before the change. Return False if a restart is needed instead.
        Raising `HostError` has the same effect as returning False.
        """
        return False

    @abstractmethod
    async def changed(self, place: ResourceContext) -> None:
        """Wait until the kernel reports an event that may have changed the resource's state."""

    async def health(self, site: "MonitorContext", name: str, timeout_s: float) -> Sample:  # noqa: ARG002
        """Check the resource `name` more deeply than `observe`, for the monitor of its type.
        Changes nothing. Raises `HostError` if the check was not possible."""
        return Sample(None, f"resource type {self.type} has no built-in health check")

    async def keep(self, place: ResourceContext, permit: Permit) -> None:
        """Do periodic work while the resource is active, such as announcing an address.

        This runs from `activate` until `deactivate`. It must do nothing while the permit is
        invalid.
        """


class PromotableType(ResourceType):
    """The base class of resource types with roles; see `ports.roles.Promotes`."""

    @property
    def has_roles(self) -> bool:
        return True

    @abstractmethod
    async def role_timing(self, place: ResourceContext) -> RoleTiming:
        """Return how often to monitor, and how long a notification may take. Never raises."""

    @abstractmethod
    async def check_role(
        self, place: ResourceContext, permit: Permit, *, periodic: bool
    ) -> InstanceRole:
        """Run the monitor now, and return the instance's role."""

    async def start_id(self, place: ResourceContext) -> str:  # noqa: ARG002
        """Return a value that changes with each start; "" if unreadable. Never raises."""
        return ANY_START

    async def knows_its_position(self, place: ResourceContext) -> bool:  # noqa: ARG002
        """Return whether an election would learn how much this replica has. Raises `HostError`."""
        return True

    @abstractmethod
    async def run_action(
        self, place: ResourceContext, action: str, permit: Permit, on_start: OnStart = None
    ) -> None:
        """Run `promote`, `demote` or `notify`, within its own timeout."""


@runtime_checkable
class AdoptableType(Protocol):
    """The methods of a resource type that can be adopted and released; see `ports.driver.Adopts`.

    All are idempotent, and may raise `HostError`. Such a type also overrides `why_not_adoptable`.
    """

    async def survey(self, place: ResourceContext) -> Presence: ...

    async def adopt(self, place: ResourceContext, permit: Permit) -> None:
        """Record the resource as started. `survey` has just found it running as its spec says."""
        ...

    async def let_go(self, place: ResourceContext, epoch: int) -> None: ...


class FenceType(_Typed):
    """The base class of fence types."""

    type: str = live_field("Type of the fence device; it decides the other fields.", example="ipmi")

    reads_power: ClassVar[bool] = True
    """Whether the device switches the power and can read it."""

    @property
    def tells_whose(self) -> bool:
        """Whether the device is known to control the right server, or can prove that it does.

        If not, a reading of *off* before the power-off command does not prove that the server is
        off.
        """
        return True

    @property
    def spares_the_server(self) -> bool:
        """Whether the server keeps running after *off*, and only loses its disks or networks."""
        return False

    @property
    def dies_with_the_server(self) -> bool:
        """Whether the device shares the server's power supply, so that both fail together."""
        return False

    @abstractmethod
    def device(self, clock: Clock) -> FenceDevice:
        """Return the device. It must not open a connection before its first call."""

    def outlets(self) -> frozenset[str]:
        """Return an identifier for each outlet that the device switches, independent of the other
        settings. Two servers that share one would be powered off together.

        The default names nothing, so `apply` cannot detect a device that two servers share.
        """
        return frozenset()

    def bound_to(self, guid: str) -> Self:  # noqa: ARG002 - most cannot compare
        """Return a copy pinned to this machine GUID. A GUID in the spec takes precedence."""
        return self

    def mistake(self, server: str) -> tuple[str, str] | None:  # noqa: ARG002 - most name no server
        """Return (field, message) if these fence settings are wrong for `server`, else None."""
        return None


@dataclass(frozen=True, slots=True)
class MonitorContext:
    """The context of one monitor.

    It holds the monitor's name, this server's name and server groups, and the resources of the
    specs. `monitors` returns the status of each monitor on this server.
    """

    name: str
    server: str
    host: Host
    probes: Probes
    resources: Mapping[str, Resource]
    server_groups: tuple[str, ...] = ()
    monitors: Callable[[], Mapping[str, MonitorStatus]] = dict
    posted: Callable[[str], Sample] = lambda _: Sample(True)
    """Returns what outside monitors have posted for a monitor on this server."""


Site = MonitorContext


class MonitorType(_Typed, MonitorSpec):
    """The base class of monitor types, which only have to implement one probe (`sample`)."""

    @abstractmethod
    async def sample(self, site: MonitorContext) -> Sample:
        """Make one probe within `timeout`, and change nothing. Calls that can hang must go through
        `site.probes`. Raises `ProbeUnavailable` or `HostError` if no probe was possible."""


_Base = TypeVar("_Base", bound=_Typed)


class _Family(Generic[_Base]):
    """The types of one kind. A type's module is imported when the type is first named."""

    def __init__(self, base: type[Any], types: Iterable[type[_Base]]) -> None:
        self._base = base
        self._loaded: dict[str, type[_Base]] = {}  # by name and by alias
        self._modules: dict[str, str] = {}  # by the type's name
        self._kind: TypeKind | None = None
        for found in types:
            self._add(found)

    def discover(self, kind: TypeKind) -> None:
        self._kind, package = kind, PACKAGES[kind]
        for info in pkgutil.iter_modules(importlib.import_module(package).__path__):
            if not info.name.startswith("_"):
                self._modules[info.name.replace("_", "-")] = f"{package}.{info.name}"

    @cached_property
    def extensions(self) -> Mapping[str, Extension]:
        if self._kind is None:
            return {}
        return load_extensions(self._kind, self._base, lambda name: bool(self._built_in(name)))

    def names(self) -> tuple[str, ...]:
        built_in = self._modules or {found.tag() for found in self._loaded.values()}
        usable = (name for name, found in self.extensions.items() if found.model)
        return tuple(sorted((*built_in, *usable)))

    def all(self) -> tuple[type[_Base], ...]:
        return tuple(found for name in self.names() if (found := self.get(name)))

    def get(self, name: str) -> type[_Base] | None:
        if name in self._loaded:
            return self._loaded[name]
        if found := self._built_in(name):
            return found
        if (extension := self.extensions.get(name)) is not None:
            if extension.model is not None:
                self._loaded[name] = extension.model
            return extension.model
        return self._by_alias(name, self._modules)

    def _built_in(self, name: str) -> type[_Base] | None:
        if name in self._modules:
            return self._load(name)
        # Only a type knows its aliases. Import only the files that contain the word.
        likely = (other for other, module in self._modules.items() if _quotes(module, name))
        return self._by_alias(name, likely)

    def _by_alias(self, alias: str, names: Iterable[str]) -> type[_Base] | None:
        return next((found for found in map(self._load, names) if alias in found.aliases), None)

    def _load(self, name: str) -> type[_Base]:
        if name not in self._loaded:
            self._add(_type_of(importlib.import_module(self._modules[name]), self._base))
        return self._loaded[name]

    def _add(self, found: type[_Base]) -> None:
        if taken := sorted(self._modules.keys() & found.aliases):
            raise TypeDefinitionError(
                f"alias {taken[0]!r} of {found.__name__} is already a type name"
            )
        for name in (found.tag(), *found.aliases):
            if (first := self._loaded.setdefault(name, found)) is not found:
                raise TypeDefinitionError(
                    f"type name {name!r} is used by {first.__name__} and {found.__name__}"
                )


class Registry:
    """The registry of all installed types; implements `specs.loading.load.TypeCatalogue`.

    A method that returns a type may have to import its module. It raises `TypeDefinitionError` if
    that module defines the type incorrectly.
    """

    def __init__(
        self,
        resources: Iterable[type[ResourceType]] = (),
        monitors: Iterable[type[MonitorType]] = (),
        fences: Iterable[type[FenceType]] = (),
    ) -> None:
        self._resources = _Family(ResourceType, resources)
        self._monitors = _Family(MonitorType, monitors)
        self._fences = _Family(FenceType, fences)
        self._families: dict[TypeKind, _Family[Any]] = {
            "resource": self._resources,
            "monitor": self._monitors,
            "fence": self._fences,
        }

    def fence_device(self, level: Mapping[str, Any], clock: Clock) -> FenceDevice:
        """Return the fence device of one `fencing.levels` entry."""
        return self.fence_settings(level).device(clock)

    @classmethod
    def discover(cls) -> Self:
        """Return the registry of this installation. Nothing is imported until it is needed."""
        registry = cls()
        for kind, family in registry._families.items():
            family.discover(kind)
        return registry

    def resource_types(self) -> tuple[type[ResourceType], ...]:
        return self._resources.all()

    def monitor_types(self) -> tuple[type[MonitorType], ...]:
        return self._monitors.all()

    def resource_model(self, type_or_alias: str) -> type[ResourceSpec] | None:
        return self._resources.get(type_or_alias)

    def monitor_model(self, type_or_alias: str) -> type[MonitorSpec] | None:
        return self._monitors.get(type_or_alias)

    def fence_model(self, type_or_alias: str) -> type[BaseModel] | None:
        return self._fences.get(type_or_alias)

    def names(self, kind: TypeKind) -> tuple[str, ...]:
        """Names of all types of a kind, without aliases, sorted."""
        return self._families[kind].names()

    def extensions(self) -> tuple[Extension, ...]:
        """Import the types of other packages, and return them. Some may be unusable."""
        families = self._families.values()
        return tuple(found for family in families for found in family.extensions.values())

    def problem(self, kind: TypeKind, name: str) -> str:
        """Return why an installed extension cannot be used, or ""."""
        found = self._families[kind].extensions.get(name)
        return str(found) if found and found.problem else ""

    def fence_settings(self, level: Mapping[str, Any]) -> FenceType:
        """Parse one `fencing.levels` entry, and return the model of its fence type.

        Raises `KeyError` for an unknown type, and pydantic's `ValidationError` for invalid fields.
        """
        if (model := self._fences.get(str(level.get("type")))) is None:
            raise KeyError(level.get("type"))
        return model.model_validate(dict(level))


@cache
def installed() -> Registry:
    """Return the shared registry of this installation."""
    return Registry.discover()


def _quotes(module: str, word: str) -> bool:
    """Return whether a module's source code contains the word as a quoted string."""
    found = importlib.util.find_spec(module)
    source = Path(found.origin).read_bytes() if found and found.origin else b""
    return f'"{word}"' in source.decode(errors="replace")


def _type_of(module: ModuleType, base: type[_Base]) -> type[_Base]:
    """Return the single subclass of `base` that the module defines."""
    stem = module.__name__.rpartition(".")[2]
    types = [
        value
        for value in vars(module).values()
        if isinstance(value, type) and issubclass(value, base) and value is not base
        if value.__module__ == module.__name__ and not value.__name__.startswith("_")
    ]
    if len(types) != 1:
        raise TypeDefinitionError(
            f"{module.__name__} must define one type, but defines {len(types)}"
        )
    if types[0].tag().replace("-", "_") != stem:
        raise TypeDefinitionError(
            f"{module.__name__} defines type {types[0].tag()!r}: name the module after the type"
        )
    return types[0]
