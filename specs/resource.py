"""Kind Resource: something that a group starts and stops. Types add their own fields.

`ResourceSpec` is the base of every resource type (`reconciler/resources/`).
"""

import math
from collections.abc import Iterator, Sequence
from typing import Annotated, ClassVar, Literal, NamedTuple

from pydantic import Field, SerializeAsAny

from specs.declaration import group_field, live_field, resource_field
from specs.document import Document, Model
from specs.loading.yaml_text import Path
from specs.scalars import Duration, Name
from specs.server_group import NameList
from specs.volume_layout import Extent

STANDBY_SUFFIX = "-standby"
"""Added to a name for the object derived for the secondary side of a hybrid disk."""

MOUNT_POINTS = ("mountPoint", "directory")
"""Fields that name a directory on which a resource mounts something."""


class Use(NamedTuple):
    """A disk or directory that belongs to one resource only.

    `field` is the spec's field with the name, which may be further `below`. `shared` means that it
    is the same thing on every server. `server` is the only server that has it; "" means all.
    `restored` means that the resource writes it from the store when it starts.
    """

    field: str
    name: str
    shared: bool = False
    below: Path = ()
    server: str = ""
    restored: bool = False

    @property
    def path(self) -> Path:
        """Return its path in the object."""
        return ("spec", self.field, *self.below)

    @property
    def is_mount_point(self) -> bool:
        """Return whether it is a directory on which the resource mounts something."""
        return self.path[-1] in MOUNT_POINTS


class DriftRule(NamedTuple):
    """How long a resource that somebody changed by hand is left as it is, and which setting says
    so. With 0 seconds it is corrected at once. `is_work` means that somebody is believed to work on
    the resource, so its monitors are suspended meanwhile."""

    pause_s: float
    setting: str
    is_work: bool = False


class Mirror(NamedTuple):
    """The properties of a mirrored disk that the checks need. Sizes are in bytes.

    `two_servers` means that each side is one server. It has either `device` or `file` (the other
    one is "") and `metadata`, the same on both, or its own one of the `devices`, which are pairs of
    server and device. An undivided disk is one of the `volumes`, without a name.
    """

    port: int
    networks: tuple[str, ...] = ()
    asynchronous: bool = False
    queue_limit: int = 0
    two_servers: bool = False
    size: int = 0
    device: str = ""
    file: str = ""
    metadata: str = ""
    devices: tuple[tuple[str, str], ...] = ()
    volumes: tuple[Extent, ...] = ()
    engine: str = "own"

    def device_on(self, server: str) -> str:
        """Return the device on this server; "" if the mirror uses a file."""
        return dict(self.devices).get(server, self.device)


class Attachment(NamedTuple):
    """An address whose group moves when clients cannot reach it.

    `link` is a name for what carries it, equal on all servers: the `interface` if the spec has one,
    else the address's subnet.
    """

    address: str
    link: str
    interface: str | None = None


class ResourceSpec(Model, defer_build=False):  # `SerializeAsAny` does not build on demand
    """Fields that every type of resource has; a type is a subclass with a literal `type`."""

    group: Name = group_field("Group that the resource belongs to.", example="web")
    type: str = resource_field(
        "Type of the resource; it decides the other fields.", example="floating-ip"
    )
    depends_on: NameList | None = live_field(
        "Resources of the same group that must start first. This replaces the default order by "
        "type; an empty list means no dependencies.",
        default=None,
        example=["web-ip"],
        default_text="by type: addresses, disks, workloads",
    )
    start_timeout: Annotated[Duration, Field(ge=0.1, le=86400)] = live_field(
        "Timeout for one start.", default=30.0
    )
    stop_timeout: Annotated[Duration, Field(ge=0.1, le=86400)] = live_field(
        "Timeout for one stop. A stop that takes longer has failed.", default=30.0
    )

    drift_policy: Literal["correct", "report"] = live_field(
        "What happens when the resource is changed by hand. correct: it is repaired at once; "
        "report: it is shown and left as it is until the group or its agent starts again. A "
        "resource that failed by itself is restarted either way.",
        default="correct",
    )

    @property
    def drift_rule(self) -> DriftRule:
        """Return what follows from `driftPolicy`. Types with a rule of their own override this."""
        pause_s = 0.0 if self.drift_policy == "correct" else math.inf
        return DriftRule(pause_s, f"driftPolicy: {self.drift_policy}")

    @property
    def one_writer(self) -> bool:
        """Return whether a second writer would damage the data, so that only a proven stop is
        safe."""
        return False

    @property
    def is_disk(self) -> bool:
        """Return whether it is a mirrored or shared disk."""
        return False

    @property
    def refuses_old_writer(self) -> bool:
        """Return whether the storage is known to refuse the writes of a replaced owner."""
        return False

    @property
    def has_main_process(self) -> bool:
        """Return whether one program runs as long as the resource is active. Types with one
        override this."""
        return False

    @property
    def system_unit(self) -> str:
        """Return the unit of systemd that runs while the resource is active; "" if there is none.
        Types with one override this."""
        return ""

    @property
    def migrates(self) -> bool:
        """Return whether the resource can move to another server while it runs."""
        return self.migration_port > 0

    @property
    def migration_port(self) -> int:
        """Return the TCP port on which a server receives the running resource; 0 if it can't. Types
        that can override this."""
        return 0

    @property
    def runs_in_unit(self) -> bool:
        """Return whether the main process is kept by systemd, and not by a runner of our own. Types
        that offer it override this."""
        return False

    @property
    def lacks_consent(self) -> bool:
        """Return whether the resource needs a file system that nobody has consented to create.
        Types with file systems override this."""
        return False

    def uses(self) -> tuple[Use, ...]:
        """Return disks and directories that no other resource may use. Types with any override
        this."""
        return ()

    def restores(self, path: str) -> bool:  # noqa: ARG002
        """Return whether its start replaces what is at this path with a stored version."""
        return False

    def data_directories(self) -> tuple[Use, ...]:
        """Return directories that should be on a disk of the group. Types with any override
        this."""
        return ()

    def device_at(self, server: str, server_groups: Sequence[str]) -> str | None:  # noqa: ARG002
        """Return the block device of the resource on this server, which is in `server_groups`; None
        if there is none. Types with any override this."""
        return None

    def side_of(self, server: str, server_groups: Sequence[str]) -> str | None:  # noqa: ARG002
        """Return the name in `run/mirrors/<resource>` of the side that this server would serve.
        `server_groups` are those of the group that contain the server. None means that the data are
        not mirrored. Types with a mirror override this."""
        return None

    def mirrored_groups(self) -> tuple[str, ...]:
        """Return the server groups between which the resource is mirrored. Each has a disk that its
        servers share, and the group of the resource needs exactly these. Types with any override
        this."""
        return ()

    def shared_disk(self, side: str) -> str:  # noqa: ARG002
        """Return the disk that the servers of this one of the `mirrored_groups` share; "" for any
        other name."""
        return ""

    def following(self, name: str) -> "ResourceSpec | None":  # noqa: ARG002
        """Return what a server of the other server group runs for this resource (named `name`), in
        a group of its own; see `decide.mirrors.hybrid`. None means nothing. Types with such a side
        override this."""
        return None

    def mirror(self) -> Mirror | None:
        """Return the mirror; None if the data are not mirrored. Types with a mirror override
        this."""
        return None

    def addresses(self) -> tuple[str, ...]:
        """Return the IP addresses that the resource makes reachable. Types with any override
        this."""
        return ()

    def attachment(self) -> Attachment | None:
        """Return the address whose reachability chooses the group's server. Types with one override
        this."""
        return None

    def used_addresses(self) -> tuple[str, ...]:
        """Return the addresses that nobody else may use. Types whose addresses may lie outside the
        Cluster's networks override this."""
        return self.addresses()

    def refusals(self, networks: Sequence[str]) -> Iterator[tuple[Path, str]]:  # noqa: ARG002
        """Yield (path, sentence) for settings that are refused in new specs, although stored specs
        may have them. `networks` are those of the Cluster, with prefix lengths. Types with any
        override this."""
        yield from ()


class Resource(Document):
    """One thing that a group starts and stops."""

    KIND: ClassVar[str] = "Resource"

    kind: Literal["Resource"] = live_field("Resource.", default="Resource")
    spec: SerializeAsAny[ResourceSpec] = resource_field("Common fields and the type's own.")
