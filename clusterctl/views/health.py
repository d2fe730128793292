"""Evaluates the cluster's health, and lists problems worst first. Pure; `status` prints it."""

from collections.abc import Iterable, Sequence, Set
from dataclasses import dataclass, field
from datetime import UTC, datetime
from enum import IntEnum
from typing import TYPE_CHECKING, Any

from clusterctl.views.cluster_state import ClusterState
from clusterctl.views.cordon import cordon_words, undrain
from clusterctl.views.group import GroupView, ResourceView, has_stopped, owner_lives
from clusterctl.views.group_model import Role
from clusterctl.views.incidents import Incident, recent_incidents
from clusterctl.views.instances import absent_replicas, role_resource
from clusterctl.views.jobs import job_json, job_notes
from clusterctl.views.liveness import HEARD, doubt
from clusterctl.views.maintenance import (
    maintenance_json,
    maintenance_notes,
    pause_for,
)
from clusterctl.views.mirror import MirrorState, mirror_view
from clusterctl.views.notices import STATUS_OF
from clusterctl.views.server import ServerView, server_view
from clusterctl.views.stored import StoredRecords
from clusterctl.views.strays import stray_notes
from clusterctl.views.sync import sync_warnings
from clusterctl.views.votes import count_votes
from reconciler.decide.records import MonitorState, OperationPhase, Phase
from reconciler.ports.store import MemberHealth, way_out
from specs.instances import plain_name

if TYPE_CHECKING:
    from clusterctl.views.pair import Protection


class Severity(IntEnum):
    OK = 0
    WARNING = 1
    CRITICAL = 2


_OF_MIRRORS = {
    MirrorState.COPYING: Severity.WARNING,
    MirrorState.ALONE: Severity.WARNING,
    MirrorState.SPLIT_BRAIN: Severity.CRITICAL,
    MirrorState.WAITING: Severity.CRITICAL,
}
MAX_NAMES = 10
WORDS = {Severity.OK: "ok", Severity.WARNING: "degraded", Severity.CRITICAL: "critical"}


@dataclass(frozen=True, slots=True)
class Attention:
    """One problem, with a suggested command.

    `held_by` is the server that blocks this group because it is not proven stopped. `is_aftermath`
    marks the normal results of a failover: a fenced server, or a mirror with one copy.
    `is_repeat` marks a monitor's warning that the monitored resource also reports.
    """

    severity: Severity
    subject: str
    text: str
    next_command: str = ""
    held_by: str = ""
    is_aftermath: bool = False
    is_repeat: bool = False

    def to_json(self) -> dict[str, Any]:
        return {
            "severity": self.severity.name.lower(),
            "object": self.subject,
            "text": self.text,
            "next": self.next_command,
        }


@dataclass(frozen=True, slots=True)
class Health:
    servers: tuple[ServerView, ...]
    groups: tuple[GroupView, ...]
    members: tuple[MemberHealth, ...]
    attention: tuple[Attention, ...]
    coordinator: str | None
    revision: int
    records: StoredRecords = field(default_factory=StoredRecords)
    incidents: Sequence[Incident] = ()
    pair: "Protection | None" = None

    @property
    def severity(self) -> Severity:
        return max((item.severity for item in self.attention), default=Severity.OK)

    @property
    def alarms(self) -> tuple[Attention, ...]:
        """Return the problems, merged for display.

        A server that blocks several groups counts as one problem. A failover and the degradation
        that it caused also count as one.
        """
        held: dict[str, list[Attention]] = {}
        for item in self.attention:
            held.setdefault(item.held_by, []).append(item)
        causes = {
            view.name: _blocking(view, held[view.name])
            for view in self.servers
            if len(held.get(view.name, ())) > 1
        }
        said = {item.subject for item in causes.values()}
        rest = (i for i in self.attention if i.held_by not in causes and i.subject not in said)
        rest = (item for item in rest if not item.is_repeat)
        return (*causes.values(), *_with_incidents(rest, self.incidents))

    @property
    def leader(self) -> str | None:
        return next((member.server for member in self.members if member.is_leader), None)

    def to_json(self, cluster: str) -> dict[str, Any]:
        """Return the JSON document of `status -o json`."""
        return {
            "cluster": cluster,
            "state": WORDS[self.severity],
            "revision": self.revision,
            "coordinator": self.coordinator,
            "store": {
                "leader": self.leader,
                "members": [
                    {
                        "server": member.server,
                        "endpoint": member.endpoint,
                        "reachable": member.reachable,
                        "leader": member.is_leader,
                    }
                    for member in self.members
                ],
            },
            **({"pair": self.pair.to_json()} if self.pair else {}),
            "servers": [{"name": view.name, **view.to_json()} for view in self.servers],
            "groups": [{"name": view.name, **view.to_json()} for view in self.groups],
            "jobs": [job_json(job, self.records) for _, job in sorted(self.records.jobs.items())],
            **maintenance_json(self.records),
            "incidents": [incident.to_json() for incident in self.incidents],
            "attention": [item.to_json() for item in self.attention],
        }


def cluster_health(cluster: ClusterState, members: Sequence[MemberHealth]) -> Health:
    """Return everything that `status` shows. Groups that are no longer in the specs are included
    while a server owns them."""
    records = cluster.records
    in_specs = {ref.name for ref in cluster.refs("Group")}
    owned = {
        plain_name(name) for name, record in records.groups.items() if record.owner is not None
    }
    groups = tuple(cluster.group(name) for name in sorted(in_specs | owned))
    servers = tuple(cluster.server(ref.name) for ref in cluster.refs("Server"))
    away = {view.name for view in servers if view.state != "online"}
    on = {member.server for member in members if member.reachable}
    unsynced = {(view.owner, one.reason) for view in groups for one in _unsynchronised(view)}
    found = [
        *_of_cluster(cluster, members),
        *_of_pair(cluster),
        *(item for view in groups for item in _of_group(view, view.name in in_specs, records)),
        *(item for view in servers for item in _of_server(view, away, is_on=view.name in on)),
        *(item for view in servers for item in _of_refused_specs(view, records)),
        *_of_cordons(cluster),
        *(Attention(Severity.WARNING, *note) for note in maintenance_notes(records)),
        *(Attention(Severity.WARNING, *note) for note in job_notes(records, cluster.wall)),
        *(Attention(Severity.WARNING, *one) for one in sync_warnings(records, cluster.wall)),
        *(
            Attention(Severity.CRITICAL if is_critical else Severity.WARNING, subject, text, step)
            for is_critical, subject, text, step in stray_notes(records)
        ),
        *_of_operations(records),
        *(
            item
            for ref in cluster.refs("Monitor")
            for item in _of_monitor(cluster, ref.name, unsynced)
        ),
        *_of_notifiers_and_listeners(cluster),
        *(item for name in sorted(cluster.records.mirrors) for item in _of_mirror(cluster, name)),
    ]
    return Health(
        servers=servers,
        groups=groups,
        members=tuple(members),
        attention=tuple(sorted(found, key=lambda item: (-item.severity, item.subject))),
        coordinator=records.coordinator.server if records.coordinator else None,
        revision=cluster.revision,
        records=records,
        incidents=recent_incidents(records, cluster.wall),
        pair=cluster.pair,
    )


def _with_incidents(items: Iterable[Attention], incidents: Sequence[Incident]) -> list[Attention]:
    """Replace the warnings that are mere consequences of a failover with one summary."""
    found = list(items)
    for incident in incidents:
        subjects = {f"resource/{name}" for name in incident.single_copies}
        subjects.add(f"server/{incident.report.previous_owner}")
        if folded := [item for item in found if item.is_aftermath and item.subject in subjects]:
            steps = (item.next_command for item in reversed(folded) if item.next_command)
            subject = f"group/{incident.group}"
            found[found.index(folded[0])] = Attention(
                Severity.WARNING, subject, incident.text, next(steps, "")
            )
            found = [item for item in found if item not in folded]
    return found


def _of_cluster(cluster: ClusterState, members: Sequence[MemberHealth]) -> list[Attention]:
    found = []
    away = [member.server for member in members if not member.reachable]
    if away:
        left = count_votes(members, cluster.records).margin
        text = f"no answer from store member {', '.join(away)}"
        if left >= 0:
            survives = f"; failures that the quorum can still survive: {left}"
            text += survives if left > 0 else "; one more failure loses quorum"
        found.append(Attention(Severity.WARNING, "store", text))
    if alarm := next((member.alarm for member in members if member.alarm), ""):
        text = f"{alarm}: nothing can be started, moved or fenced"
        found.append(Attention(Severity.CRITICAL, "store", text, way_out(alarm)))
    if cluster.revision == 0:
        text = "no specs have been applied yet"
        found.append(Attention(Severity.WARNING, "cluster", text, "clusterctl apply -f DIRECTORY"))
    elif cluster.records.coordinator is None:
        text = "no coordinator: no decisions are being made"
        look = "on each server: systemctl status clusterctl-agent"
        found.append(Attention(Severity.CRITICAL, "cluster", text, look))
    found += [
        Attention(Severity.WARNING, "cluster", f"cannot read {key}: written by a newer version?")
        for key in cluster.records.unreadable
    ]
    return found


def _of_pair(cluster: ClusterState) -> list[Attention]:
    """Return the step that a pair lacks. Two servers that are not meant as one raise no alarm."""
    pair, spare = cluster.pair, cluster.records.spare
    if pair is None or pair.missing is None or spare is None or not (spare.wanted or spare.member):
        return []
    if pair.state == "forked":
        return [Attention(Severity.CRITICAL, "pair", pair.missing.text, pair.missing.next_command)]
    text = f"would not survive the loss of a server: {pair.missing.text}"
    return [Attention(Severity.WARNING, "pair", text, pair.missing.next_command)]


def _blocking(server: ServerView, groups: Sequence[Attention]) -> Attention:
    """Return one alarm that names an unfenced, lost server and all groups that it blocks."""
    names = [item.subject.removeprefix("group/") for item in groups]
    more = f" and {len(names) - MAX_NAMES} more" if len(names) > MAX_NAMES else ""
    fence = server.last_fence
    why = fence.detail if fence and not fence.proves_off else "; ".join(server.reasons)
    text = f"is not proven stopped ({why}); blocked: {', '.join(names[:MAX_NAMES])}{more}"
    command = f"check the machine; if its power is off: clusterctl fence confirm {server.name}"
    return Attention(Severity.CRITICAL, f"server/{server.name}", text, command)


def _held_by(view: GroupView, records: StoredRecords) -> str:
    """Return the group's owner if it is lost and not proven stopped; otherwise ""."""
    owned = None if pause_for(records, f"group/{view.name}") else records.groups.get(view.name)
    if owned is None or owner_lives(owned, records) or has_stopped(owned, records):
        return ""
    return "" if server_view(owned.owner or "", records).heard_by else owned.owner or ""


def _of_operations(records: StoredRecords) -> list[Attention]:
    """Return a warning for each waiting operation, such as a start waiting for another group."""
    return [
        Attention(
            Severity.WARNING,
            operation.target,
            f"the {operation.kind} requested by {operation.who} is pending: {operation.result}",
            "clusterctl operation list",
        )
        for operation in records.operations.values()
        if operation.phase is OperationPhase.PENDING and operation.result
    ]


def _of_group(view: GroupView, in_specs: bool, records: StoredRecords) -> list[Attention]:
    subject = f"group/{view.name}"
    found = []
    text = f"{view.phase}: {'; '.join(view.reasons)}" if view.reasons else str(view.phase)
    look = view.next_command or f"clusterctl describe {subject}"
    if view.phase in (Phase.BLOCKED, Phase.FAILED):
        found.append(Attention(Severity.CRITICAL, subject, text, look, _held_by(view, records)))
    elif (verdict := records.verdicts.get(view.name)) is not None and verdict.cut_off:
        found.append(Attention(Severity.CRITICAL, subject, text, look))
    elif view.phase in (Phase.STARTING, Phase.STOPPING, Phase.RECOVERING):
        found.append(Attention(Severity.WARNING, subject, text))
    elif view.phase is Phase.OFFLINE and view.wanted != "offline" and not view.needs_person:
        # One that waits for an operator here has `startup: manual`, and is as it was specified.
        found.append(Attention(Severity.WARNING, subject, text, view.next_command))
    elif view.phase is Phase.ONLINE and view.reasons:
        found.append(Attention(Severity.WARNING, subject, text, look))
    found += _of_instances(view, records) if in_specs else []
    if view.proof == "none" and view.owner not in (None, view.previous_owner):
        text = "was taken over without proof that its old owner has stopped: it may run twice"
        found.append(Attention(Severity.CRITICAL, subject, text, f"clusterctl why {subject}"))
    if view.wanted != "offline":
        servers = f"clusterctl describe {subject}"
        found += [Attention(Severity.WARNING, subject, str(one), servers) for one in view.unready]
    found += [Attention(Severity.WARNING, subject, warning) for warning in view.warnings]
    if not in_specs:
        where = view.owner or ", ".join(one.server for one in view.instances)
        gone = f"is still owned by {where}, but no longer in the specs"
        found.append(Attention(Severity.WARNING, subject, gone))
    found += [
        Attention(Severity.WARNING, subject, f"{one.name} is unknown: {one.reason}", look)
        for one in view.resources
        if view.phase is Phase.ONLINE and one.state == "unknown" and one.reason
        if one.active_on is None
    ]
    # Its monitor is optional, and files that are not synchronised must not go unnoticed.
    found += [
        Attention(Severity.WARNING, subject, f"{one.name}: {one.reason}", look)
        for one in _unsynchronised(view)
        if not _is_among_warnings(one.reason, view)
    ]
    stopped = [resource.name for resource in view.resources if resource.stopped]
    if stopped:
        gone = f"stopped by an operator: {', '.join(stopped)}"
        start = f"clusterctl start resource/{stopped[0]}"
        found.append(Attention(Severity.WARNING, subject, gone, start))
    return found


def _of_instances(view: GroupView, records: StoredRecords) -> list[Attention]:
    """Return the problems of the instances. Those that only wait for their restart share one."""
    subject, found = f"group/{view.name}", []
    troubled = [one for one in view.instances if one.needs_attention]
    waiting = [one for one in troubled if one.outdated and one.role.is_healthy]
    primaries = [one.server for one in view.instances if one.role is Role.PRIMARY]
    if len(primaries) > 1 and role_resource(view, records) is not None:
        text = f"{' and '.join(primaries)} are primaries: demote or stop all but one by hand"
        found.append(Attention(Severity.CRITICAL, subject, text, f"clusterctl why {subject}"))
    own = next((one for one in troubled if one.server == view.owner), None)
    if view.phase is Phase.ONLINE and own is not None and own.is_down_after_failure:
        text = f"does not serve: it runs on {own.server}, whose instance has failed"
        found.append(Attention(Severity.CRITICAL, subject, text, own.next_command))
    found += [
        Attention(Severity.WARNING, subject, one.problem, one.next_command)
        for one in troubled
        if one not in waiting
    ]
    if waiting:
        servers = ", ".join(one.server for one in waiting)
        text = f"runs with an older spec on {servers}: {waiting[0].reason}"
        found.append(Attention(Severity.WARNING, subject, text, waiting[0].next_command))
    if away := absent_replicas(view, records):
        text = (
            f"no replica is known to run (drained or not reporting: {', '.join(away)}): "
            "writes may have no second copy, or wait for one if replication is synchronous"
        )
        # Ending the drain of a server that is down would start no replica.
        drained = [one for one in away if cordon_words(one, records) and not doubt(one, records)]
        step = undrain(drained[0], records) if drained else f"clusterctl describe server/{away[0]}"
        found.append(Attention(Severity.WARNING, subject, text, step))
    return found


def _unsynchronised(view: GroupView) -> list[ResourceView]:
    """Return the group's active config-sync resources that report a problem."""
    active = (one for one in view.resources if (one.type, one.state) == ("config-sync", "active"))
    return [one for one in active if one.reason]


def _is_among_warnings(reason: str, view: GroupView) -> bool:
    """Return whether `status` already shows this problem as a readiness warning of the owner."""
    warnings = (one.partition(": ") for one in view.warnings if view.wanted != "offline")
    return any(
        view.owner in servers.split(", ") and reason.startswith(text)
        for servers, _, text in warnings
    )


def _of_monitor(
    cluster: ClusterState, name: str, shown: Set[tuple[str | None, str]]
) -> list[Attention]:
    """Return a monitor's problem. `shown` has the (server, reason) pairs that groups report."""
    view = cluster.monitor(name)
    worst = view.worst
    if (warned := view.warned) is not None:
        text = f"on {warned.server}: {warned.reason}"
        is_repeat = (warned.server, warned.reason) in shown
        return [Attention(Severity.WARNING, f"monitor/{name}", text, is_repeat=is_repeat)]
    is_failing = view.state in (MonitorState.FAULTY, MonitorState.PARKED)
    if worst is None or not (is_failing or view.is_blind):
        return []
    text = f"{view.state} on {worst.server}: {worst.reason}"
    text += f"; its recovery is waiting: {worst.waiting}" if worst.waiting else ""
    look = f"clusterctl describe monitor/{name}"
    return [Attention(Severity.WARNING, f"monitor/{name}", text, look)]


def _of_notifiers_and_listeners(cluster: ClusterState) -> list[Attention]:
    refs = [ref for kind in STATUS_OF for ref in cluster.refs(kind)]
    found = {ref.short: STATUS_OF[ref.kind](ref.name, cluster.records) for ref in refs}
    return [
        Attention(Severity.WARNING, subject, text, status["nextCommand"])
        for subject, status in found.items()
        for text in status["reasons"]
    ]


def _of_mirror(cluster: ClusterState, name: str) -> list[Attention]:
    """Return the problems of a mirror.

    A stopped mirror is not reported here, but with its group.
    """
    records = cluster.records
    said = [server for server, mirror in records.mirror_status if mirror == name]
    # Sides of a hybrid disk are called by their server groups.
    servers = {ref.name for ref in cluster.refs("Server")} & set(records.mirrors[name].servers)
    sides = {server: server for server in sorted({*said, *servers})}
    view = mirror_view(name, "", sides, records)
    severity = Severity.WARNING if view.differs else None
    severity = _OF_MIRRORS.get(view.state, severity)
    if severity is None or not any(ref.name == name for ref in cluster.refs("Resource")):
        return []
    text = "; ".join((view.state.value.replace("-", " "), *view.reasons))
    if view.progress is not None:
        text = f"resynchronising the secondary: {view.progress.percent:.0f} %"
    # If the other server is up, the mirror has a problem of its own.
    waits = view.state is MirrorState.ALONE and any(doubt(server, records) for server in sides)
    return [Attention(severity, f"resource/{name}", text, view.next_command, is_aftermath=waits)]


def _of_refused_specs(view: ServerView, records: StoredRecords) -> list[Attention]:
    """Return an alarm if the server's agent could not load any specs when it last started."""
    status = records.server_status.get(view.name)
    if status is None or not status.specs_refusal or view.name in records.sessions:
        return []
    text = f"its agent cannot load the specs, so it supervises no group: {status.specs_refusal}"
    step = (
        f"on {view.name}: install the extension or release that the specs need, then run "
        "`reconciler --check` and `systemctl restart clusterctl-agent`"
    )
    severity = Severity.CRITICAL if view.groups else Severity.WARNING
    return [Attention(severity, f"server/{view.name}", text, step)]


def _of_cordons(cluster: ClusterState) -> list[Attention]:
    """Return a problem for each server that accepts no groups at an operator's request."""
    texts = {name: cordon_words(name, cluster.records) for name in sorted(cluster.records.cordons)}
    return [
        Attention(Severity.WARNING, f"server/{name}", text, undrain(name, cluster.records))
        for name, text in texts.items()
        if text
    ]


def _of_server(view: ServerView, away: Set[str], *, is_on: bool) -> list[Attention]:
    """Return the problems of a server.

    Missing heartbeats from the peers in `away` are omitted, because each of those peers has its own
    alarm.
    """
    subject = f"server/{view.name}"
    look = f"clusterctl describe {subject}"
    found = []
    if view.state != "online":
        reasons = "; ".join(view.reasons)
        text = f"{view.state}: {reasons}" if reasons else view.state
        severe = view.state == "unknown" and view.groups
        severity = Severity.CRITICAL if severe else Severity.WARNING
        stays_off = view.state == "fenced" and view.last_fence and not view.last_fence.power_on_due
        step = f"clusterctl fence on {view.name}" if stays_off and not is_on else look
        found.append(Attention(severity, subject, text, step, is_aftermath=view.state == "fenced"))
    found += [Attention(Severity.WARNING, subject, text, look) for text in view.warnings]
    if view.hold is not None:
        until = datetime.fromtimestamp(view.hold.until_wall, UTC).strftime("%H:%M:%S UTC")
        why = f": {view.hold.why}" if view.hold.why else ""
        text = f"its agent is on hold until {until} (by {view.hold.who}{why})"
        release = f"clusterctl agent release --server {view.name}"
        found.append(Attention(Severity.WARNING, subject, text, release))
    failed = sorted({test.by for test in view.tests if test.live and not test.test.ok})
    if failed:
        text = f"its fence device fails the self-tests run from {', '.join(failed)}"
        test = f"on {failed[0]}: clusterctl fence test {view.name}"
        found.append(Attention(Severity.WARNING, subject, text, test))
    drill = view.last_drill
    if drill is not None and drill.passed is False:
        text = f"its last fence drill failed at {drill.step}: {drill.detail}"
        again = f"clusterctl fence drill {view.name}"
        found.append(Attention(Severity.WARNING, subject, text, again))
    lost = sorted(
        f"{peer} on {network}"
        for peer, paths in (view.heartbeats or {}).items()
        for network, state in paths.items()
        if state != HEARD and peer not in away
    )
    if lost and view.state == "online":
        text = f"receives no heartbeats from {', '.join(lost)}"
        found.append(Attention(Severity.WARNING, subject, text, look))
    return found
