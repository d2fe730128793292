"""Checks the monitors of groups that an update has moved to another server.

A probe counts only if it ran after the group came online there. A missing result is not a pass.
"""

from collections.abc import Collection, Iterator

from reconciler.decide.ownership.relations import online_on
from reconciler.decide.records import MonitorState, MonitorStatus
from reconciler.decide.roles.derived import localised
from reconciler.decide.servers.pause import pause_of
from reconciler.decide.snapshot import Snapshot
from reconciler.decide.wall_time import CLOCK_SKEW_S
from specs.instances import is_instance, plain_name, server_of
from specs.monitor import MonitorSpec


def failed_monitors(snapshot: Snapshot, groups: Collection[str]) -> Iterator[str]:
    """Yield a message for each monitor of these groups that has used up its retries."""
    for group, monitor, server, status in _results(snapshot, groups):
        if status and status.state in (MonitorState.FAULTY, MonitorState.PARKED):
            name = plain_name(group)
            yield f"monitor {monitor} of group {name} failed on {server}: {status.reason}"


def pending_monitors(snapshot: Snapshot, groups: Collection[str]) -> Iterator[str]:
    """Yield a message for each monitor of these groups that has not passed."""
    for group, monitor, server, status in _results(snapshot, groups):
        if status is None or status.state is not MonitorState.HEALTHY:
            yield f"monitor {monitor} of group {plain_name(group)} has not passed on {server} yet"


def _results(
    snapshot: Snapshot, groups: Collection[str]
) -> Iterator[tuple[str, str, str, MonitorStatus | None]]:
    """Yield (group, monitor, probing server, status) for each monitor of these groups.

    The status is None if there is no sufficiently recent probe result.
    """
    for name, spec in _monitors(snapshot, groups):
        if pause_of(snapshot, f"monitor/{name}"):
            continue
        named = {_running_group(snapshot, text) for text in (spec.target, spec.companion or "")}
        for group in sorted(one for one in named if one in groups):
            owner = online_on(snapshot, group) or ""
            since = snapshot.group_status[owner, group].since_wall
            for server in _probing_servers(snapshot, spec, owner):
                status = snapshot.monitor_status.get((server, name))
                margin_s = 0.0 if server == owner else CLOCK_SKEW_S
                is_fresh = status is not None and status.probed_wall >= since + margin_s
                yield group, name, server, status if is_fresh else None


def _monitors(snapshot: Snapshot, groups: Collection[str]) -> Iterator[tuple[str, MonitorSpec]]:
    """Yield each monitor, and also its version for each of these instances that it probes."""
    servers = sorted({server_of(group) for group in groups if is_instance(group)})
    for name, monitor in sorted(snapshot.specs.monitors.items()):
        yield name, monitor.spec
        for server in servers:
            spec = localised(snapshot.specs, monitor, server).spec
            if spec.target != monitor.spec.target:
                yield name, spec


def _probing_servers(snapshot: Snapshot, spec: MonitorSpec, owner: str) -> list[str]:
    allowed = spec.servers or snapshot.specs.workers
    if spec.companion is None:
        return [owner] if owner in allowed else list(allowed)
    server = online_on(snapshot, _running_group(snapshot, spec.companion))
    return [server] if server is not None and server in allowed else []


def _running_group(snapshot: Snapshot, target: str) -> str:
    """Return the group of a monitor's target; "" if the target is not supposed to be running."""
    kind, _, name = target.partition("/")
    resource = snapshot.specs.resources.get(name) if kind == "resource" else None
    group = resource.spec.group if resource else name
    owner = online_on(snapshot, group)
    if owner is None:
        return ""
    # A resource also stays stopped if one that it depends on was stopped.
    has_stops = bool(snapshot.ownerships[group].record.stopped_resources)
    states = {one.name: one.state for one in snapshot.group_status[owner, group].resources}
    return "" if resource and has_stops and states.get(name) != "active" else group
