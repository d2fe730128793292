"""Defines heartbeat paths that are not networks: shared disks and serial lines. A part of kind
Cluster."""

import re
from typing import Annotated, Literal, Self

from pydantic import AfterValidator, Field, model_validator

from specs.declaration import live_field
from specs.document import Model
from specs.scalars import Duration, Name

BITS_PER_HEARTBEAT = 5000
"""About 400 bytes with escapes, and ten bits for each byte on the line."""
_DISK_FACTOR = 5
"""A disk shares its queue with others and is read in turns, so its heartbeats are rarer."""
_UNSTABLE = re.compile(r"/dev/(sd|vd|xvd|nvme|dm-)[^/]*")


def _device(path: str) -> str:
    if not path.startswith("/"):
        raise ValueError(f"{path!r} is not an absolute path")
    return path


def is_unstable(device: str) -> bool:
    """Return whether `device` is a kernel name, which may refer to another disk after a reboot."""
    return _UNSTABLE.fullmatch(device) is not None


class HeartbeatPathSpec(Model):
    """A heartbeat path other than a network. A server counts as silent only when it is silent on
    every path, so the slowest path determines how fast a crash is detected."""

    name: Name = live_field(
        "Name of the path. It must differ from the names of all networks.", example="quorum-disk"
    )
    type: Literal["disk", "serial"] = live_field(
        "disk: a device that all these servers share, prepared with `clusterctl disk prepare`; "
        "serial: a line between two servers.",
        example="disk",
    )
    devices: dict[Name, Annotated[str, AfterValidator(_device)]] = live_field(
        "The device on each server. For a disk, the order determines each server's slot: append "
        "new servers at the end.",
        min_length=2,
        max_length=32,
        example={"n1": "/dev/disk/by-id/wwn-0x5", "n2": "/dev/disk/by-id/wwn-0x5"},
    )
    interval: Annotated[Duration, Field(ge=0.005, le=10)] | None = live_field(
        "Time between two heartbeats on this path, at least `heartbeatInterval`.",
        default=None,
        example="200ms",
        default_text="heartbeatInterval; five times that for a disk",
    )
    mailbox: Annotated[Duration, Field(ge=0.2, le=60)] | None = live_field(
        "Also use this shared disk as a mailbox for poison pills (fence type poison-pill). A "
        "server with an armed watchdog is reset if it cannot read its mailbox for this long, so "
        "every such server then depends on the disk.",
        default=None,
        example="2s",
        default_text="no mailbox",
    )
    speed: Literal[9600, 19200, 38400, 57600, 115200, 230400, 460800, 921600] = live_field(
        "Speed of a serial line, in baud.", default=115200
    )

    def every(self, heartbeat_interval: float) -> float:
        """Return the seconds between two heartbeats on this path."""
        usual = heartbeat_interval * (_DISK_FACTOR if self.type == "disk" else 1)
        return max(heartbeat_interval, self.interval or usual)

    @model_validator(mode="after")
    def _two_ends(self) -> Self:
        if self.type == "serial" and len(self.devices) != 2:
            raise ValueError("a serial line joins exactly two servers")
        return self
