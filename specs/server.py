"""Defines the kind Server: one machine, its addresses and its fence devices."""

from collections.abc import Iterator, Mapping
from typing import Annotated, Any, ClassVar, Literal

from pydantic import AfterValidator, Field

from specs.declaration import live_field, server_field
from specs.document import Document, Model
from specs.loading.yaml_text import Path
from specs.scalars import Address, Duration, Name, Port


class FencingSpec(Model):
    """How the other servers fence this one."""

    levels: tuple[dict[str, Any], ...] = live_field(
        "Fence devices, tried in this order; `type` chooses the device (`explain fence/TYPE` "
        "lists its fields).",
        min_length=1,
        max_length=8,
        example=[
            {
                "type": "ipmi",
                "address": "10.77.3.11",
                "user": "admin",
                "passwordFrom": {"file": "/etc/clusterctl/secrets/bmc"},
            }
        ],
    )
    after_fence: Literal["on", "stay-off"] = live_field(
        "Whether a fenced server is powered on again (one attempt) or left off. A server that an "
        "operator fenced always stays off.",
        default="on",
    )


def fence_devices(level: Mapping[str, Any], path: Path = ()) -> Iterator[tuple[Path, Any]]:
    """Yield (path, device) for each device of one fence level.

    A level of type `all` combines several devices. Any other level is a single device.
    """
    parts = level.get("devices")
    if not isinstance(parts, list | tuple):
        yield path, level
        return
    for number, part in enumerate(parts):
        yield from fence_devices(part, (*path, "devices", number))


def _whole_seconds(seconds: float) -> float:
    if seconds != int(seconds):
        raise ValueError("a watchdog timeout must be whole seconds: write 1s, 2s, ...")
    return seconds


def _absolute(path: str) -> str:
    if not path.startswith("/"):
        raise ValueError(f"'{path}' is not an absolute path")
    return path


DEFAULT_WATCHDOG = "/dev/watchdog"


class WatchdogSpec(Model):
    """The watchdog device, which resets this server if it is not fed.

    Once armed, it stays armed until the next boot, even if it is removed from the spec."""

    device: Annotated[str, AfterValidator(_absolute)] = live_field(
        "The watchdog's device, or the unix socket of a program that emulates one.",
        default=DEFAULT_WATCHDOG,
    )
    timeout: Annotated[Duration, Field(ge=1, le=300), AfterValidator(_whole_seconds)] = live_field(
        "Time without a keepalive after which the watchdog resets the server, in whole seconds. A "
        "smaller value is raised to `stallTolerance` + 1s, and its sum with `deadMan` must be "
        "less than `sessionTTL`. If the device does not support such a short timeout, its "
        "shortest one is used, and `apply` and `doctor` report it.",
        example="8s",
    )
    stall: Annotated[Duration, Field(ge=5, le=3600)] | None = live_field(
        "Also reset the server if no ordinary process has run for this long. The heartbeat daemon "
        "has real-time priority, and would otherwise keep feeding the watchdog of a stalled "
        "machine.",
        default=None,
        example="60s",
        default_text="not watched",
    )


class ServerSpec(Model):
    """The addresses, fence devices and watchdog of one server."""

    addresses: dict[Name, Address] = server_field(
        "The server's own address in each network of the Cluster.",
        min_length=1,
        example={"private": "10.77.1.11", "public": "10.77.2.11"},
    )
    fencing: FencingSpec | None = live_field(
        "How to power this server off. Without it the server cannot be fenced, and its groups "
        "stay blocked after its crash until an operator confirms that it is off.",
        default=None,
        default_text="none: the server cannot be fenced",
    )
    watchdog: WatchdogSpec | None = live_field(
        "The hardware watchdog that the heartbeat daemon feeds. It resets the server if its "
        "kernel or heartbeat daemon hangs, or if it cannot stop a resource that must not run "
        "there.",
        default=None,
        default_text="none: nothing resets a hanging server",
    )
    witness: bool = server_field(
        "Whether the server only votes. A witness runs no group, needs no fence device, and its "
        "address may be outside the network that it is listed under. `cluster join --witness` "
        "sets this.",
        default=False,
    )
    heartbeat_port: Port | None = live_field(
        "UDP port on which a witness receives heartbeats. It lets one machine be the witness of "
        "several clusters.",
        default=None,
        example=7410,
        default_text="the port of the other servers",
    )


class Server(Document):
    """One machine of the cluster."""

    KIND: ClassVar[str] = "Server"

    kind: Literal["Server"] = live_field("Server.", default="Server")
    spec: ServerSpec = server_field("The settings of the server.")
