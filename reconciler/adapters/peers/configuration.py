"""Builds the agent's messages to its heartbeat daemon: paths, timing, keys and the kill list."""

from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field
from typing import Any

from reconciler.pulse.settings import AnyPath, DiskSettings, PathSettings, SerialSettings
from specs.heartbeat_path import HeartbeatPathSpec

KillEntry = dict[str, Any]


@dataclass(frozen=True, slots=True)
class PulseConfiguration:
    """The configuration of the heartbeat daemon. Times are in seconds.

    `keys` are the cluster keys in hexadecimal, newest first. They never appear in error messages.
    `dead_man` is the timeout of the dead-man switch. `session_ttl` is the TTL of the session's
    lease, which only older daemons require. For `neighbours` see `pulse.neighbours`.

    `confirm_within` is how long groups keep running after contact with the other servers was lost.
    After that they are frozen, unless the store confirms that this server owns them. With 0 they
    are never frozen.
    """

    cluster: str
    server: str
    boot_id: str
    keys: tuple[str, ...] = field(repr=False)
    interval: float
    misses: int
    dead_man: float
    session_ttl: float
    paths: Mapping[str, AnyPath]
    confirm_within: float = 0.0
    neighbours: int = 0

    def message(self) -> dict[str, Any]:
        """Return the `configure` message that the agent sends to the heartbeat daemon."""
        return {
            "op": "configure",
            "schema": 1,
            "policy": "keep",
            "cluster": self.cluster,
            "server": self.server,
            "boot_id": self.boot_id,
            "keys": list(self.keys),
            "interval": self.interval,
            "misses": self.misses,
            "dead_man": self.dead_man,
            "session_ttl": self.session_ttl,
            "confirm_within": self.confirm_within,
            "neighbours": self.neighbours,
            "paths": {name: _path(path) for name, path in self.paths.items()},
        }


def heartbeat_paths(
    own: str,
    networks: Iterable[str],
    addresses: Mapping[str, Mapping[str, str]],
    port: int,
    other_ports: Mapping[str, int] | None = None,
) -> dict[str, PathSettings]:
    """Return the network paths of server `own`: one for each network shared with another server.

    `addresses` maps server -> network -> address. A server listens on `port`, unless it is listed
    in `other_ports`.
    """
    ports = dict.fromkeys(addresses, port) | dict(other_ports or {})
    paths: dict[str, PathSettings] = {}
    for network in networks:
        address = addresses[own].get(network)
        peers = {
            server: (by_network[network], ports[server])
            for server, by_network in sorted(addresses.items())
            if server != own and network in by_network
        }
        if address is not None and peers:
            paths[network] = PathSettings(address, ports[own], peers)
    return paths


def device_paths(
    own: str, wanted: Iterable[HeartbeatPathSpec], interval: float
) -> dict[str, AnyPath]:
    """Return the heartbeat paths of server `own` that use shared disks or serial lines.

    `interval` is the heartbeat interval of the network paths.
    """
    paths: dict[str, AnyPath] = {}
    for path in wanted:
        device, every = path.devices.get(own), path.every(interval)
        if device is None:
            continue
        if path.type == "disk":
            slots = {server: number for number, server in enumerate(path.devices)}
            paths[path.name] = DiskSettings(device, own, slots, every, path.mailbox or 0.0)
        else:
            peer = next(server for server in path.devices if server != own)
            paths[path.name] = SerialSettings(device, path.speed, peer, every)
    return paths


def kill_cgroup(folder: str, policy: str = "keep") -> KillEntry:
    """Return a kill list entry for all processes in a cgroup. For `policy` see `pulse.deadman`."""
    return {"kind": "cgroup", "path": f"{folder}/cgroup.kill", "policy": policy}


def kill_process(pid: int, start_time: int, policy: str = "keep") -> KillEntry:
    """Return a kill list entry for a process and its descendants.

    `start_time` is field 22 of /proc/PID/stat.
    """
    return {"kind": "pid", "pid": pid, "start_time": start_time, "policy": policy}


def kill_address(address: str, interface: str, policy: str = "keep") -> KillEntry:
    """Return a kill list entry that removes `address` ("10.77.2.100/24") from `interface`."""
    return {"kind": "address", "address": address, "interface": interface, "policy": policy}


def kill_link(path: str, policy: str = "keep") -> KillEntry:
    """Return a kill list entry that removes the symbolic link `path`.

    It has the form of an empty cgroup, because an older daemon refuses a list with a new kind.
    """
    return {"kind": "cgroup", "path": "", "link": path, "policy": policy}


def _path(path: AnyPath) -> dict[str, Any]:
    if isinstance(path, SerialSettings):
        return {"kind": "serial", **asdict(path)}
    if isinstance(path, DiskSettings):
        return {"kind": "disk", **asdict(path)}
    peers = {name: {"address": a, "port": p} for name, (a, p) in path.peers.items()}
    return {"address": path.address, "port": path.port, "peers": peers}
