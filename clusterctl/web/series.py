"""Converts data from the agent and the store into Prometheus series. Pure.

Every server reports the state of all groups and servers, so that a dead server is reported too. A
server's detailed metrics come only from that server. Unknown values are omitted, never reported as
0.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from prometheus_client import Metric, generate_latest

from clusterctl.views.cluster_state import ClusterState
from clusterctl.views.group_model import Role
from clusterctl.views.health import Health, cluster_health
from reconciler.decide.records import MonitorState, Phase, Wanted
from reconciler.events import CATALOGUE, Severity, severity_of
from reconciler.ports.store import QUOTA_BYTES, MemberHealth
from reconciler.sidecar_messages import Gauges
from specs.instances import is_instance

PREFIX = "clusterctl_"
METRICS: Mapping[str, tuple[str, str]] = {
    "agent_up": ("server", "1 if the agent responds to queries."),
    "agent_info": ("server version", "The agent's version."),
    "agent_session": ("server", "1 if the agent has a valid store session (etcd lease)."),
    "pulse_up": ("server", "1 if the heartbeat daemon is running."),
    "pulse_late_seconds": ("server", "Recent scheduling delay of the heartbeat daemon."),
    "heartbeat_up": ("server peer path", "1 if the peer's heartbeats arrive on this path."),
    "server_healthy": ("server", "0 while a server-health monitor is evacuating the server."),
    "group_serving": ("server group", "1 if GET /groups/NAME returns 200 on this server."),
    "events_total": ("server event severity", "Number of events since the agent started."),
    "store_readable": ("server", "1 if the server can read the store."),
    "store_member_up": ("member", "1 if the etcd member responds."),
    "store_size_bytes": ("member", "Size of the etcd member's database file."),
    "store_used_bytes": ("member", "Bytes in use in the etcd member's database file."),
    "store_quota_bytes": ("member", "Database size at which the etcd member refuses writes."),
    "status": ("", "Overall cluster health: 0 ok, 1 degraded, 2 critical."),
    "pair_state": ("state", "Two servers only: 1 for the pair's current state, 0 for the others."),
    "spec_revision": ("", "The current revision number of the specs."),
    "server_online": ("server", "1 if the server is online."),
    "server_drained": ("server", "1 if the server is drained."),
    "server_fencing_ok": ("server", "1 if the server's fence devices pass their self-tests."),
    "group_phase": ("group phase", "1 for the group's current phase, 0 for the others."),
    "group_wanted": ("group", "1 if the group's desired state is online."),
    "group_epoch": ("group", "Increases each time the group is assigned to a server."),
    "group_start_seconds": ("server group", "Duration of the group's last start."),
    "instance_role": ("server group role", "1 for the role of the group's instance, else 0."),
    "instance_healthy": ("server group", "0 if an instance that should run does not."),
    "instance_outdated": ("server group", "1 if the instance still runs with an older spec."),
    "resource_active": ("server group resource", "1 if the resource is running on this server."),
    "resource_restarts_total": ("server group resource", "Number of local restarts."),
    "monitor_healthy": ("server monitor", "0 while the monitor's state is faulty or parked."),
    "monitor_warning": ("server monitor", "1 if the monitor has a warning or cannot probe."),
    "monitor_duration_seconds": ("server monitor", "Duration of a recent probe."),
    "mirror_connected": ("server resource", "1 if the mirror is connected to its secondary."),
    "mirror_out_of_sync_bytes": ("server resource", "Bytes not yet copied to the secondary."),
    "disk_sync_seconds": ("server", "Duration of a synchronous write to the state directory."),
    "certificate_expiry_timestamp_seconds": ("server certificate", "When the certificate expires."),
    "notifier_up": ("notifier", "1 if the last notification was delivered."),
    "notices_total": ("notifier", "Number of notifications delivered."),
}
"""The labels and the meaning of each metric. All have the label `cluster` too."""

Sample = tuple[str, tuple[str, ...], float | None]
_COUNTED = dict.fromkeys((n for n, e in CATALOGUE.items() if e.severity is not Severity.INFO), 0)
"""These are reported from 0, because Prometheus sees no increase in the first value of a series."""


@dataclass(frozen=True, slots=True)
class Scrape:
    """The data for one metrics scrape.

    `gauges` and `state` are None if their source did not answer.
    """

    cluster: str
    me: str
    gauges: Gauges | None
    state: ClusterState | None
    members: tuple[MemberHealth, ...]

    def text(self) -> bytes:
        return generate_latest(self)

    def collect(self) -> list[Metric]:
        families: dict[str, Metric] = {}
        for name, values, value in self._samples():
            if value is None:
                continue
            labels, meaning = METRICS[name]
            if name not in families:
                kind = "counter" if name.endswith("_total") else "gauge"
                families[name] = Metric(PREFIX + name.removesuffix("_total"), meaning, kind)
            named = dict(zip(labels.split(), values, strict=True), cluster=self.cluster)
            families[name].add_sample(PREFIX + name, named, float(value))
        return list(families.values())

    def _samples(self) -> Iterator[Sample]:
        yield "agent_up", (self.me,), self.gauges is not None
        yield "store_readable", (self.me,), self.state is not None
        for member in self.members:
            yield "store_member_up", (member.server,), member.reachable
            if member.size:
                yield "store_size_bytes", (member.server,), member.size
                yield "store_used_bytes", (member.server,), member.used
                yield "store_quota_bytes", (member.server,), QUOTA_BYTES
        if self.gauges is not None:
            yield from _of_agent(self.me, self.gauges)
        if self.state is not None:
            health = cluster_health(self.state, self.members)
            yield from _of_cluster(self.state, health)
            yield from _of_server(self.me, self.state, health)


def _of_agent(me: str, gauges: Gauges) -> Iterator[Sample]:
    yield "agent_info", (me, gauges.version), 1
    yield "agent_session", (me,), gauges.session
    yield "pulse_up", (me,), gauges.pulse
    yield "pulse_late_seconds", (me,), gauges.pulse_late_s
    yield "server_healthy", (me,), gauges.healthy
    for peer, paths in gauges.heard.items():
        for path, heard in paths.items():
            yield "heartbeat_up", (me, peer, path), heard
    for group, serving in gauges.serving.items():
        if not is_instance(group):
            yield "group_serving", (me, group), serving
    for event, count in (_COUNTED | gauges.events).items():
        yield "events_total", (me, event, severity_of(event).value), count


def _of_cluster(state: ClusterState, health: Health) -> Iterator[Sample]:
    yield "status", (), health.severity
    yield "spec_revision", (), state.revision
    if health.pair is not None:
        for one in type(health.pair.state):  # `views.pair` is slow to import
            yield "pair_state", (one.value,), health.pair.state is one
    for server in health.servers:
        yield "server_online", (server.name,), server.state == "online"
        yield "server_drained", (server.name,), server.name in state.records.cordons
        yield "server_fencing_ok", (server.name,), server.fencing_ok
    for group in health.groups:
        for phase in Phase:
            yield "group_phase", (group.name, phase.value), group.phase is phase
        never_started = not group.epoch and group.phase is Phase.OFFLINE
        yield "group_wanted", (group.name,), group.wanted != Wanted.OFFLINE and not never_started
        yield "group_epoch", (group.name,), group.epoch
        for instance in group.instances:
            where = (instance.server, group.name)
            for role in Role:
                yield "instance_role", (*where, role.value), instance.role is role
            yield "instance_healthy", where, instance.role.is_healthy if instance.expected else None
            yield "instance_outdated", where, instance.outdated
    for ref in state.refs("Notifier"):
        if (delivery := state.records.notices.get(ref.name)) is not None:
            yield "notifier_up", (ref.name,), not delivery.failures
            yield "notices_total", (ref.name,), delivery.sent


def _of_server(me: str, state: ClusterState, health: Health) -> Iterator[Sample]:
    records = state.records
    for group in health.groups:
        here = [r for one in group.instances if one.server == me for r in one.resources]
        if group.owner == me and (status := records.group_status.get((me, group.name))):
            yield "group_start_seconds", (me, group.name), _seconds(status.start_ms)
            here += [one for one in group.resources if one.active_on is None]
        for one in here:
            yield "resource_active", (me, group.name, one.name), one.state == "active"
            yield "resource_restarts_total", (me, group.name, one.name), one.restarts
    for where, monitor in records.monitor_status.items():
        if monitor.server == me and monitor.state is not MonitorState.OFFLINE:
            unknown = monitor.state is MonitorState.UNKNOWN
            faulty = monitor.state in (MonitorState.FAULTY, MonitorState.PARKED)
            yield "monitor_healthy", where, None if unknown else not faulty
            yield "monitor_warning", where, monitor.warning or unknown
            yield "monitor_duration_seconds", where, _seconds(monitor.took_ms)
    for where, mirror in records.mirror_status.items():
        if mirror.server == me and mirror.serving:
            yield "mirror_connected", where, mirror.connected
            yield "mirror_out_of_sync_bytes", where, mirror.to_copy
    if (facts := records.server_facts.get(me)) is not None:
        yield "disk_sync_seconds", (me,), _seconds(facts.fsync_ms)
        for name, expiry in facts.certificates.items():
            yield "certificate_expiry_timestamp_seconds", (me, name), expiry


def _seconds(milliseconds: float | None) -> float | None:
    return None if milliseconds is None else milliseconds / 1000
