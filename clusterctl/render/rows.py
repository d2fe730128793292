"""Prepares objects for output: table rows, and the documents of `-o json`."""

from collections.abc import Callable, Mapping
from typing import Any

from clusterctl.client.objects import Ref
from clusterctl.render.instances import roles_cell
from clusterctl.text.style import Style
from clusterctl.text.table import clean, since
from clusterctl.views.cluster_state import ClusterState
from clusterctl.views.group import operation_json
from clusterctl.views.jobs import job_json
from clusterctl.views.maintenance import (
    pause_for,
    pause_json,
    paused_mark,
)
from clusterctl.views.notices import listener_status, notifier_status
from clusterctl.views.votes import vote_json
from reconciler.decide.records import Drill

Row = tuple[str, ...]

HEADERS: Mapping[str, tuple[Row, Row]] = {
    # kind: (columns of every table, more columns of a wide one)
    "Cluster": (("NAME", "REVISION", "COORDINATOR"), ("SERVERS", "GROUPS")),
    "Server": (("NAME", "STATE", "GROUPS", "FENCING"), ("BOOT ID", "VERSION", "REASON")),
    "ServerGroup": (("NAME", "SERVERS"), ("ONLINE",)),
    "Group": (("NAME", "STATE", "ON", "SINCE", "EPOCH"), ("PREVIOUS", "CAUSE", "REASON")),
    "Resource": (("NAME", "TYPE", "GROUP", "STATE", "ON"), ("SINCE", "RESTARTS", "REASON")),
    "Monitor": (
        ("NAME", "TYPE", "TARGET", "STATE", "ON"),
        ("SINCE", "RESTARTS", "FAILOVERS", "REASON"),
    ),
    "Notifier": (("NAME", "CHANNEL", "STATE", "SENT", "WAITING"), ("LAST", "REASON")),
    "Listener": (("NAME", "STATE", "URLS"), ("REASON",)),
    "Operation": (("ID", "KIND", "TARGET", "PHASE"), ("WHO", "AGE", "RESULT")),
}
# For each kind, the kinds whose specs must be parsed to print it.
NEEDS: Mapping[str, tuple[str, ...]] = {
    "Cluster": ("Cluster",),
    "Server": ("Server",),
    "ServerGroup": ("ServerGroup",),
    "Group": ("Group", "Resource"),
    "Resource": ("Resource",),
    "Monitor": ("Monitor",),
    "Notifier": ("Notifier",),
    "Listener": ("Listener",),
    "Operation": (),
}


def headers(cluster: ClusterState, kind: str, *, wide: bool) -> Row:
    short, more = HEADERS[kind]
    if kind == "Group" and cluster.records.instances_of:
        short = (*short, "INSTANCES")
    return (*short, *more) if wide else short


def row(cluster: ClusterState, ref: Ref, style: Style, *, wide: bool) -> Row:
    """Return the coloured cells of one object's table row."""
    short, more = _ROWS[ref.kind](cluster, ref.name, style)
    return (*short, *more) if wide else short


def document(cluster: ClusterState, ref: Ref) -> dict[str, Any]:
    """Return the object's `-o json` document: apiVersion, kind, metadata, spec and status."""
    if ref.kind == "Operation":
        return _operation_document(cluster, ref.name)
    status = _STATUS[ref.kind](cluster, ref.name)
    if (pause := pause_for(cluster.records, _pause_target(cluster, ref))) is not None:
        status["pause"] = pause_json(pause)
    if ref.kind == "Server" and (vote := vote_json(ref.name, cluster.records)):
        status["spareVote"] = vote
    if ref.kind == "Resource" and (job := cluster.records.jobs.get(ref.name)) is not None:
        status["job"] = job_json(job, cluster.records)
    return {**cluster.spec_json(ref), "status": status}


def _pause_target(cluster: ClusterState, ref: Ref) -> str:
    if ref.kind == "Resource" and cluster.specs:
        return f"group/{cluster.specs.resources[ref.name].spec.group}"
    return ref.short


def _cluster(cluster: ClusterState, name: str, _style: Style) -> tuple[Row, Row]:
    status = _cluster_status(cluster, name)
    counts = (str(len(cluster.refs("Server"))), str(len(cluster.refs("Group"))))
    return (name, f"r{cluster.revision}", status["coordinator"] or "-"), counts


def _cluster_status(cluster: ClusterState, _name: str) -> dict[str, Any]:
    records = cluster.records
    return {
        "revision": cluster.revision,
        "coordinator": records.coordinator.server if records.coordinator else None,
        "servers": {ref.name: cluster.server(ref.name).state for ref in cluster.refs("Server")},
        "unreadable": list(records.unreadable),
        **({"pair": cluster.pair.to_json()} if cluster.pair else {}),
    }


def _server(cluster: ClusterState, name: str, style: Style) -> tuple[Row, Row]:
    view = cluster.server(name)
    cells = (
        name,
        style.mark(view.state),
        ",".join(view.groups) or "-",
        fencing(cluster, name, style),
    )
    return cells, (view.boot_id or "-", view.version or "-", reason_of(view.reasons))


def fencing(cluster: ClusterState, name: str, style: Style) -> str:
    """Return the result and age of the newest self-test of the fence device, such as `● 12s`."""
    view = cluster.server(name)
    live = [test for test in view.tests if test.live]
    if not live:
        found = cluster.records.server_status.get(name)
        return "witness" if found and found.witness else style.mark("unknown", "not tested")
    newest = min(test.age_s if test.age_s is not None else 0.0 for test in live)
    last = view.last_fence
    if last is not None and not last.proves_off and last.at_wall > cluster.wall - newest:
        return style.mark("failed", f"{last.executor}: {last.outcome}")
    failed = [test for test in live if not test.test.ok]
    if not failed:
        drill = view.last_drill
        drilled = f", drill {drill_words(drill, cluster.wall)}" if drill else ""
        return style.mark("ok", since(cluster.wall - newest, cluster.wall) + drilled)
    return style.mark("failed", f"from {','.join(sorted({test.by for test in failed}))}")


def drill_words(drill: Drill | None, wall: float) -> str:
    """Return the result and age of the last fence drill, such as `passed 3d`."""
    if drill is None:
        return "-"
    if drill.is_running:
        return f"running: {drill.step}"
    return f"{'passed' if drill.passed else 'failed'} {since(drill.ended_wall, wall)}"


def _server_group(cluster: ClusterState, name: str, _style: Style) -> tuple[Row, Row]:
    status = _server_group_status(cluster, name)
    servers = status["servers"]
    online = [server for server, state in servers.items() if state == "online"]
    return (name, ",".join(servers)), (",".join(online) or "-",)


def _server_group_status(cluster: ClusterState, name: str) -> dict[str, Any]:
    specs = cluster.specs
    names = specs.server_groups[name].spec.servers if specs else ()
    return {"servers": {server: cluster.server(server).state for server in names}}


def _group(cluster: ClusterState, name: str, style: Style) -> tuple[Row, Row]:
    view = cluster.group(name)
    cells = (
        name,
        style.mark(view.phase) + paused_mark(cluster.records, f"group/{name}"),
        view.owner or "-",
        since(view.since_wall, cluster.wall),
        str(view.epoch),
        *([roles_cell(view.instances, style)] if cluster.records.instances_of else []),
    )
    reasons = (*view.reasons, *(one.problem for one in view.instances if one.needs_attention))
    return cells, (view.previous_owner or "-", clean(view.cause) or "-", reason_of(reasons))


def _resource(cluster: ClusterState, name: str, style: Style) -> tuple[Row, Row]:
    status = _resource_status(cluster, name)
    spec = cluster.specs.resources[name].spec if cluster.specs else None
    cells = (
        name,
        spec.type if spec else "-",
        spec.group if spec else "-",
        style.mark(status["state"])
        + paused_mark(cluster.records, _pause_target(cluster, Ref("Resource", name))),
        ",".join(status.get("activeOn", [status["server"] or ""])) or "-",
    )
    reason = reason_of((status["reason"],))
    return cells, (status["since"] or "-", str(status["restarts"]), reason)


def _resource_status(cluster: ClusterState, name: str) -> dict[str, Any]:
    group = cluster.specs.resources[name].spec.group if cluster.specs else ""
    view = cluster.group(group)
    found = next((r for r in view.resources if r.name == name), None)
    if found is None:
        return {"state": "unknown", "server": None, "reason": "", "since": None, "restarts": 0}
    shown = found.to_json()
    return {**shown, "server": view.owner, "epoch": view.epoch, "groupPhase": str(view.phase)}


def _monitor(cluster: ClusterState, name: str, style: Style) -> tuple[Row, Row]:
    spec = cluster.specs.monitors[name].spec if cluster.specs else None
    view = cluster.monitor(name)
    cells = (
        name,
        spec.type if spec else "-",
        spec.target if spec else "-",
        style.mark("warning" if view.warned else view.state.value)
        + paused_mark(cluster.records, f"monitor/{name}"),
        ",".join(view.on) or "-",
    )
    worst = view.warned or view.worst
    if worst is None:
        return cells, ("-", "-", "-", "-")
    counts = (str(worst.restarts), str(worst.failovers))
    reason = reason_of((worst.reason, worst.waiting))
    return cells, (since(worst.since_wall, cluster.wall), *counts, reason)


def _notifier(cluster: ClusterState, name: str, style: Style) -> tuple[Row, Row]:
    status = notifier_status(name, cluster.records)
    channel = cluster.specs.notifiers[name].spec.channel if cluster.specs else "-"
    counts = (str(status["sent"]), str(status["waiting"]))
    more = (status["lastSent"] or "-", reason_of(status["reasons"]))
    return (name, channel, style.mark(status["state"]), *counts), more


def _listener(cluster: ClusterState, name: str, style: Style) -> tuple[Row, Row]:
    status = listener_status(name, cluster.records)
    cells = (name, style.mark(status["state"]), ",".join(status["urls"].values()))
    return cells, (reason_of(status["reasons"]),)


def _operation(cluster: ClusterState, name: str, style: Style) -> tuple[Row, Row]:
    found = cluster.records.operations[name]
    cells = (found.id, str(found.kind), found.target, style.mark(found.phase))
    age = since(found.created_wall, cluster.wall)
    return cells, (clean(found.who) or "-", age, clean(found.result) or "-")


def _operation_document(cluster: ClusterState, name: str) -> dict[str, Any]:
    found = cluster.records.operations[name]
    return {
        "apiVersion": "clusterctl/v1",
        "kind": "Operation",
        "metadata": {"name": found.id},
        "spec": {
            "kind": str(found.kind),
            "target": found.target,
            "to": found.to,
            "who": found.who,
            "why": found.why,
        },
        "status": operation_json(found),
    }


def reason_of(reasons: tuple[str, ...]) -> str:
    """Join the reasons for an object's state into the text of one table cell."""
    return clean("; ".join(reason for reason in reasons if reason)) or "-"


_ROWS: Mapping[str, Callable[[ClusterState, str, Style], tuple[Row, Row]]] = {
    "Cluster": _cluster,
    "Server": _server,
    "ServerGroup": _server_group,
    "Group": _group,
    "Resource": _resource,
    "Monitor": _monitor,
    "Notifier": _notifier,
    "Listener": _listener,
    "Operation": _operation,
}
_STATUS: Mapping[str, Callable[[ClusterState, str], dict[str, Any]]] = {
    "Cluster": _cluster_status,
    "Server": lambda cluster, name: cluster.server(name).to_json(),
    "ServerGroup": _server_group_status,
    "Group": lambda cluster, name: cluster.group(name).to_json(),
    "Resource": _resource_status,
    "Monitor": lambda cluster, name: cluster.monitor(name).to_json(),
    "Notifier": lambda cluster, name: notifier_status(name, cluster.records),
    "Listener": lambda cluster, name: listener_status(name, cluster.records),
}
