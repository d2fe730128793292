"""Reads and checks the agent's `configure` message. `process` applies it."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from reconciler.pulse.judge import Settings
from reconciler.pulse.packet import KeyRing


@dataclass(frozen=True, slots=True)
class PathSettings:
    """The heartbeat settings of one network: the local address and port, and those of each peer."""

    address: str
    port: int
    peers: Mapping[str, tuple[str, int]]


@dataclass(frozen=True, slots=True)
class SerialSettings:
    """A serial line to one other server. `speed` is in baud, `interval` in seconds."""

    device: str
    speed: int
    peer: str
    interval: float

    @property
    def peers(self) -> tuple[str, ...]:
        return (self.peer,)


@dataclass(frozen=True, slots=True)
class DiskSettings:
    """The settings of a shared disk that is used for heartbeats (see `disk_layout`).

    `slots` maps each server to the number of its slot. `server` is the name of this server. If
    `patience` is set, the disk is also a mailbox for poison pills. A server that cannot read its
    own mailbox for `patience` seconds is then reset by its watchdog.
    """

    device: str
    server: str
    slots: Mapping[str, int]
    interval: float
    patience: float = 0.0

    @property
    def slot(self) -> int:
        return self.slots[self.server]

    @property
    def peers(self) -> tuple[str, ...]:
        return tuple(name for name in self.slots if name != self.server)

    @property
    def others(self) -> tuple[int, ...]:
        return tuple(self.slots[name] for name in self.peers)


AnyPath = PathSettings | SerialSettings | DiskSettings


@dataclass(frozen=True, slots=True)
class Configuration:
    """A complete `configure` message. Times are in seconds.

    `dead_man` is the timeout of the dead-man switch. `confirm_within` is explained in the module
    `contact`; with 0, no group is frozen. `neighbours` is explained in the module of that name;
    with 0, all servers are neighbours.
    """

    cluster: str
    server: str
    boot_id: str
    keys: tuple[bytes, ...]
    interval: float
    misses: int
    dead_man: float
    paths: Mapping[str, AnyPath]
    confirm_within: float = 0.0
    neighbours: int = 0

    def __repr__(self) -> str:  # keys must not appear in a log
        return f"Configuration({self.cluster}/{self.server})"

    def judge_settings(self) -> Settings:
        peers: dict[str, list[str]] = {}
        for name, path in self.paths.items():
            for peer in path.peers:
                peers.setdefault(peer, []).append(name)
        by_peer = {peer: tuple(sorted(paths)) for peer, paths in sorted(peers.items())}
        intervals = {
            name: max(self.interval, path.interval)
            for name, path in self.paths.items()
            if not isinstance(path, PathSettings)
        }
        return Settings(self.cluster, self.server, self.interval, self.misses, by_peer, intervals)

    @property
    def pace(self) -> tuple[object, ...]:
        """The timing values by which other servers decide whether our heartbeats are late."""
        slow = {n: p.interval for n, p in self.paths.items() if not isinstance(p, PathSettings)}
        return self.interval, self.misses, slow

    def key_ring(self) -> KeyRing:
        return KeyRing(self.keys)


def parse(message: Mapping[str, Any]) -> Configuration:
    """Return the configuration in a message.

    Raises `ValueError` if the message is invalid. The error never contains a cluster key.
    """
    try:
        if message.get("policy", "keep") != "keep":
            raise ValueError("only the store-loss policy 'keep' is supported")
        configuration = Configuration(
            cluster=str(message["cluster"]),
            server=str(message["server"]),
            boot_id=str(message["boot_id"]),
            keys=_keys(message["keys"]),
            interval=float(message["interval"]),
            misses=int(message["misses"]),
            dead_man=float(message["dead_man"]),
            paths={str(name): _path(path) for name, path in message["paths"].items()},
            confirm_within=float(message.get("confirm_within", 0.0)),
            neighbours=int(message.get("neighbours", 0)),
        )
    except (KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"configure: missing or malformed field {error}") from None
    if not 0.001 <= configuration.interval <= 60 or not 2 <= configuration.misses <= 1000:
        raise ValueError("configure: `interval` must be 1 ms to 60 s, and `misses` at least 2")
    if configuration.confirm_within < 0:
        raise ValueError("configure: confirm_within must not be negative")
    if configuration.neighbours < 0:
        raise ValueError("configure: neighbours must not be negative")
    if configuration.dead_man <= 0:
        raise ValueError("configure: dead_man must be positive")
    if any(configuration.server in path.peers for path in configuration.paths.values()):
        raise ValueError("configure: a server must not be listed as its own peer")
    configuration.key_ring()  # refuses short or missing keys
    return configuration


def _keys(raw: Any) -> tuple[bytes, ...]:
    try:
        return tuple(bytes.fromhex(key) for key in raw)
    except (TypeError, ValueError):
        raise ValueError("configure: a cluster key is not hexadecimal") from None


def _path(raw: Mapping[str, Any]) -> AnyPath:
    kind = raw.get("kind", "udp")
    if kind == "serial":
        return SerialSettings(
            str(raw["device"]), int(raw["speed"]), str(raw["peer"]), float(raw["interval"])
        )
    if kind == "disk":
        slots = {str(name): int(number) for name, number in raw["slots"].items()}
        interval, patience = float(raw["interval"]), float(raw.get("patience", 0.0))
        return DiskSettings(str(raw["device"]), str(raw["server"]), slots, interval, patience)
    peers = {str(n): (str(p["address"]), int(p["port"])) for n, p in raw["peers"].items()}
    return PathSettings(str(raw["address"]), int(raw["port"]), peers)
