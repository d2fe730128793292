"""Predicts what the cluster would do if a pause ended now, using the agents' own rules."""

from collections.abc import Iterator
from dataclasses import replace

from clusterctl.forecast.preview import preview
from clusterctl.views.liveness import doubt
from clusterctl.views.server import server_view
from clusterctl.views.stored import StoredRecords
from reconciler.decide.fencing.plan import matters
from reconciler.decide.keys import Keys
from reconciler.decide.local.monitor_recovery import next_step, pause_before
from reconciler.decide.ownership.case import GroupCase, new_failures
from reconciler.decide.ownership.instance_plan import plan_instance
from reconciler.decide.ownership.plan import plan_group
from reconciler.decide.ownership.relations import places_of
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records import MonitorState, Ownership, Phase, Wanted
from reconciler.decide.servers.pause import is_spared, pause_of_group
from reconciler.decide.snapshot import Snapshot, Specs
from reconciler.loops.start_order import wanted
from specs.instances import in_plain_names, is_instance, plain_name, server_of


def after_pause(
    records: StoredRecords, paused: Snapshot, resumed: Snapshot, earlier: Specs
) -> list[str]:
    """Return a sentence for each action that the cluster would take if the pause ended now.

    `earlier` are the specs from when the pause began.
    """
    groups = [
        group
        for group in sorted(resumed.specs.groups)
        if pause_of_group(paused, group) and not pause_of_group(resumed, group)
    ]
    changes = preview(records, earlier, resumed.specs, resumed.wall)
    return [
        *_of_servers(records, paused, resumed),
        *(_line(g, text) for g in groups for text in _of_group(records, resumed, g, earlier)),
        *(
            f"group/{one.group}: {one.text}, because specs have changed"
            for one in changes
            if one.group in groups and one.resources
        ),
        *_of_monitors(paused, resumed),
    ]


def _line(group: str, text: str) -> str:
    if server := server_of(group):
        return f"group/{plain_name(group)}, instance on {server}: {in_plain_names(text, server)}"
    return f"group/{group}: {text}"


def _of_servers(records: StoredRecords, paused: Snapshot, resumed: Snapshot) -> Iterator[str]:
    for server in sorted(resumed.specs.servers):
        if not is_spared(paused, server) or is_spared(resumed, server):
            continue
        fence, why = records.fences.get(server), doubt(server, records)
        if fence is not None and fence.power_on_due:
            yield f"server/{server}: is powered on again after being fenced"
        elif why and matters(resumed, server) and not server_view(server, records).heard_by:
            yield f"server/{server}: is fenced, because it {why}"


def _of_group(
    records: StoredRecords, snapshot: Snapshot, group: str, earlier: Specs
) -> Iterator[str]:
    owned, new = records.groups.get(group), _next_ownership(snapshot, group)
    if owned is None or not runs(snapshot, group):
        if new is not None and new.owner and (owned is None or new.epoch > owned.epoch):
            yield f"starts on {new.owner}"
        elif is_instance(group):
            return  # its server is down or drained, or its group is stopped
        elif owned.wanted is Wanted.ONLINE if owned else _starts_by_itself(snapshot, group):
            yield "starts as soon as its constraints allow it"
    elif why := doubt(owned.owner or "", records):
        yield f"may be restarted or taken over, because {owned.owner} {why}"
    elif new is not None and new.releasing:
        yield f"leaves {owned.owner}: {new.cause}"
    else:
        yield from _on_its_owner(snapshot, owned, earlier)
    if (way := records.returns.get(group)) is not None:
        yield f"moves back to {way.server}"
    for operation in records.pending_operations(f"group/{group}"):
        yield f"the {operation.kind} that {operation.who} asked for continues"


def _starts_by_itself(snapshot: Snapshot, group: str) -> bool:
    return snapshot.specs.groups[group].spec.startup != "manual"


def _next_ownership(snapshot: Snapshot, group: str) -> Ownership | None:
    stored = snapshot.ownerships.get(group)
    record = stored.record if stored else None
    case = GroupCase(
        snapshot=snapshot,
        keys=Keys(snapshot.specs.cluster.metadata.name),
        name=group,
        spec=snapshot.specs.groups[group].spec,
        record=record,
        failures=new_failures(snapshot, record, group),
        operation=None,
        blocked=None,
        barrier=None,
        places=places_of(snapshot),
    )
    write = (plan_instance if is_instance(group) else plan_group)(case).ownership
    return write.record if write and isinstance(write.record, Ownership) else None


def _on_its_owner(snapshot: Snapshot, owned: Ownership, earlier: Specs) -> Iterator[str]:
    status = snapshot.group_status.get((owned.owner or "", owned.group))
    if status is None or status.epoch != owned.epoch:
        yield f"starts on {owned.owner}"
    elif status.phase is Phase.FAILED:
        yield f"has failed, so it stops on {owned.owner} and starts again"
    elif status.stuck:
        yield f"cannot be stopped, so {owned.owner} may reset itself"
    else:
        states = {resource.name: resource.state for resource in status.resources}
        for name in wanted(snapshot.specs.resources_of(owned.group), owned.stopped_resources):
            state = states.get(name, "inactive")
            if state == "unknown":
                yield f"{name} has an unknown state; it is started on {owned.owner} unless it runs"
            elif state != "active" and name in earlier.resources:
                yield f"{name} is {state}, so it is started on {owned.owner}"


def _of_monitors(paused: Snapshot, resumed: Snapshot) -> Iterator[str]:
    for (server, name), status in sorted(resumed.monitor_status.items()):
        monitor = resumed.specs.monitors.get(name)
        is_failing = status.state in (MonitorState.SUSPECT, MonitorState.FAULTY)
        if monitor is None or not is_failing or server not in resumed.sessions:
            continue
        was, stays = (
            pause_before(replace(s, me=server), monitor.spec, name) for s in (paused, resumed)
        )
        if was and not stays:
            step = next_step(status, monitor.spec).value
            yield f"monitor/{name}: fails on {server} ({status.reason}), next step: {step}"
