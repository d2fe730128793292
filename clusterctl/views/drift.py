"""Finds spec drift (the store differs from the files) and state drift (the servers, by their own
reports, differ from the store)."""

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass, field
from typing import Any

from clusterctl.views.group import GroupView, group_view, iso
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import Phase
from reconciler.decide.records.sync import Difference, SyncState
from specs.instances import plain_name
from specs.object_ref import ObjectRef
from specs.spec_set import SpecSet

_NOT_COMPARED = {
    SyncState.WAITING: "the spec files are still being written",
    SyncState.UNREADABLE: "the spec files cannot be read",
    SyncState.INVALID: "the spec files are not valid",
}


@dataclass(frozen=True, slots=True)
class SpecDrift:
    """The changes that applying the `files` would make.

    `unknown` gives the reason if this result may be out of date.
    """

    files: str
    differences: tuple[Difference, ...]
    unknown: str = ""
    overridden: Mapping[str, str] = field(default_factory=dict)

    def to_json(self) -> dict[str, Any]:
        return {**asdict(self), "differences": [one.model_dump() for one in self.differences]}


@dataclass(frozen=True, slots=True)
class StateDrift:
    """One difference between a spec and a server. `object` is like `resource/web-address`."""

    object: str
    server: str | None
    wanted: str
    found: str
    reason: str
    next_command: str

    def to_json(self) -> dict[str, Any]:
        shown = asdict(self)
        shown["nextCommand"] = shown.pop("next_command")
        return shown


def drift_from_sync(records: StoredRecords, wall: float) -> SpecDrift | None:
    """Return the drift that the syncer last found; None if sync is not in use."""
    status, control = records.sync_status, records.sync_control
    if status is None:
        return None
    is_running = status.syncer in records.syncers
    unknown = _NOT_COMPARED.get(status.state, "") if is_running else "no sync process is running"
    overridden = {
        ObjectRef.parse(
            name
        ).short: f"overridden by {one.who} until {iso(one.until_wall)}: {one.why}"
        for name, one in (control.overridden(wall) if control else {}).items()
    }
    files = status.origin + (f" at {status.commit}" if status.commit else "")
    return SpecDrift(files, status.differences, unknown, overridden)


def lagging(records: StoredRecords, revision: int) -> dict[str, int]:
    """Map each server whose running agent uses specs older than `revision` to its revision."""
    return {
        name: status.revision
        for name, status in sorted(records.server_status.items())
        if name in records.sessions and status.revision < revision
    }


def state_drift(specs: SpecSet, revision: int, records: StoredRecords) -> Iterator[StateDrift]:
    """Yield the differences between the specs and what the servers report.

    A server that does not report counts as a difference, because its state is unknown.
    """
    for name in specs.servers:
        if name not in records.sessions:
            why, look = "the server's agent is not reporting", f"clusterctl why server/{name}"
            yield StateDrift(f"server/{name}", name, f"at r{revision}", "unknown", why, look)
    for name, read in lagging(records, revision).items():
        why, look = (
            "its agent uses an older revision of the specs",
            "clusterctl events --name specs_refused",
        )
        yield StateDrift(f"server/{name}", name, f"at r{revision}", f"at r{read}", why, look)
    for name in specs.groups:
        pairs = [(one.metadata.name, one.spec.type) for one in specs.resources_of(name)]
        yield from _of_group(group_view(name, records, pairs), specs)


def _of_group(view: GroupView, specs: SpecSet) -> Iterator[StateDrift]:
    group, owner = f"group/{view.name}", view.owner
    look = view.next_command or f"clusterctl why {group}"
    if view.phase is Phase.OFFLINE and specs.groups[view.name].spec.startup == "manual":
        return
    if view.phase is not Phase.ONLINE:
        yield StateDrift(group, owner, "online", str(view.phase), "; ".join(view.reasons), look)
        return
    if owner not in (servers := specs.eligible_servers(view.name)):
        yield StateDrift(group, owner, f"on {' or '.join(servers)}", f"on {owner}", "", look)
    for instance in view.instances:
        if instance.needs_attention and (instance.outdated or not instance.role.is_healthy):
            why, step = instance.reason, instance.next_command
            wanted = f"running on {instance.server}"
            yield StateDrift(group, instance.server, wanted, instance.word, why, step)
    for one in view.resources:
        if one.state != "active" and (one.active_on is None or one.stopped):
            name = f"resource/{one.name}"
            why, verb = ("stopped on request", "start") if one.stopped else (one.reason, "why")
            yield StateDrift(name, owner, "active", one.state, why, f"clusterctl {verb} {name}")


def repairs(specs: SpecSet, records: StoredRecords) -> dict[str, int]:
    """Count, for each resource, the manual changes that its current owner has reverted."""
    owners = {(owned.owner, name, owned.epoch) for name, owned in records.groups.items()}
    found = Counter[str]()
    for report in records.group_status.values():
        for one in (
            report.resources if (report.server, report.group, report.epoch) in owners else ()
        ):
            if one.repairs and (name := plain_name(one.name)) in specs.resources:
                found[f"resource/{name}"] += one.repairs
    return dict(found)
