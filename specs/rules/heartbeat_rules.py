"""Checks heartbeat paths for settings that cannot work or are unwise."""

from collections.abc import Iterator

from specs.errors import SpecProblem, suggestion
from specs.heartbeat_path import BITS_PER_HEARTBEAT, HeartbeatPathSpec, is_unstable
from specs.loading.yaml_text import Path
from specs.spec_set import LoadedObject, SpecSet


def check_heartbeat_paths(specs: SpecSet, item: LoadedObject) -> Iterator[SpecProblem]:
    """Yield the problems of the heartbeat paths. `item` is the Cluster."""
    if specs.cluster is None:
        return
    spec = specs.cluster.spec
    taken = {network.name for network in spec.networks}
    for number, heartbeat in enumerate(spec.heartbeat_paths):
        path: Path = ("spec", "heartbeatPaths", number)
        if heartbeat.name in taken:
            message = f"another path or network is already named {heartbeat.name!r}"
            yield item.problem((*path, "name"), message, "E0403")
        taken.add(heartbeat.name)
        for server, device in heartbeat.devices.items():
            if server not in specs.servers:
                hint = suggestion(server, list(specs.servers))
                message = f"there is no Server {server!r}{hint}"
                yield item.problem((*path, "devices", server), message, "E0201")
            if heartbeat.type == "disk" and is_unstable(device):
                message = (
                    f"{device} may be another disk after a reboot: use a name in /dev/disk/by-id"
                )
                yield item.problem((*path, "devices", server), message, "W0402")
        yield from _speed(item, path, heartbeat, spec.timing.resolved().heartbeat_interval)


def _speed(
    item: LoadedObject, path: Path, heartbeat: HeartbeatPathSpec, interval: float
) -> Iterator[SpecProblem]:
    every = heartbeat.every(interval)
    need = BITS_PER_HEARTBEAT / every
    if heartbeat.type == "serial" and need > heartbeat.speed:
        least = BITS_PER_HEARTBEAT / heartbeat.speed
        message = (
            f"a heartbeat every {every * 1000:g}ms needs about {need:.0f} baud, but the line has "
            f"{heartbeat.speed}: set `interval` to at least {least * 1000:.0f}ms"
        )
        yield item.problem((*path, "interval"), message, "E0403")
