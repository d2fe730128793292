"""Filters the cluster state for a caller whose role is limited to some groups. Pure.

Only the kinds of record listed here are shown, so a new kind is hidden by default.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from typing import Any

from clusterctl.views.cluster_state import ClusterState
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import EventRecord
from specs.instances import plain_name
from specs.spec_set import SpecSet

_SHARED_KINDS = ("cluster", "server", "servergroup")
_SHARED_RECORDS = (
    *("coordinator", "fence_slot", "store_life", "sessions", "fences", "cordons", "holds"),
    *("drills", "challenges", "answers", "identities", "procedures", "server_status"),
    *("listener_status", "sync_status", "spare", "pair"),
)
_RECORDS_BY_NAME = {
    "group": ("groups", "releases", "verdicts", "returns", "group_status"),
    "resource": ("jobs", "mirrors", "mirror_status"),
    "monitor": ("monitor_status",),
}
_SHARED_EVENTS = ("fence_", "server_", "peer_")


def group_of(specs: SpecSet | None, target: str) -> str | None:
    """Return the group of `group/NAME`, `resource/NAME` or `monitor/NAME`, if there is one."""
    kind, _, name = plain_name(target).partition("/")
    if kind == "group":
        return name
    if specs is not None and kind == "resource" and name in specs.resources:
        return specs.resources[name].spec.group
    if specs is not None and kind == "monitor" and name in specs.monitors:
        return group_of(specs, specs.monitors[name].spec.target)
    return None


def is_visible(specs: SpecSet | None, target: str, groups: Collection[str]) -> bool:
    kind, _, name = target.partition("/")
    return kind.lower() in _SHARED_KINDS or group_of(specs, f"{kind.lower()}/{name}") in groups


def visible_state(cluster: ClusterState, groups: Collection[str]) -> ClusterState:
    """Return the cluster state, limited to the servers and these groups.

    The groups' resources and monitors are included.
    """
    specs, records = cluster.specs, cluster.records

    def sees(target: str) -> bool:
        return is_visible(specs, target, groups)

    def scores(attributes: dict[str, str]) -> dict[str, str]:
        return {
            name: value
            for name, value in attributes.items()
            if name.startswith("master-") and sees(f"resource/{name.removeprefix('master-')}")
        }

    kept: dict[str, Any] = {area: getattr(records, area) for area in _SHARED_RECORDS}
    for kind, areas in _RECORDS_BY_NAME.items():
        for area in areas:
            kept[area] = {
                key: record
                for key, record in getattr(records, area).items()
                if sees(f"{kind}/{key if isinstance(key, str) else key[1]}")
            }
    for area in ("operations", "pauses"):
        kept[area] = {
            key: record
            for key, record in getattr(records, area).items()
            if sees(subject_of(records, record.target))
        }
    kept["attributes"] = {
        place: one.model_copy(update={"kept": scores(one.kept), "passing": scores(one.passing)})
        for place, one in records.attributes.items()
    }
    objects = {name: item for name, item in cluster.stored.objects.items() if sees(name)}
    return ClusterState(
        replace(cluster.stored, objects=objects),
        StoredRecords(**kept),
        cluster.wall,
        specs and SpecSet.of(item for ref, item in specs.objects.items() if str(ref) in objects),
    )


def subject_of(records: StoredRecords, target: str) -> str:
    """Return the object that an action affects.

    For `operation/ID`, that is the operation's target.
    """
    operation = records.operations.get(target.removeprefix("operation/"))
    return operation.target if operation else target


def visible_events(
    events: Iterable[EventRecord], specs: SpecSet | None, groups: Collection[str]
) -> Iterator[EventRecord]:
    """Yield the events about these groups alone, and those about the servers."""
    for event in events:
        fields = event.fields
        named = [f"{kind}/{fields[kind]}" for kind in _RECORDS_BY_NAME if fields.get(kind)]
        named += [str(fields["target"])] if "target" in fields else []
        if isinstance(many := fields.get("groups"), list):
            named += [f"group/{name}" for name in many]
        is_known = named or event.name.startswith(_SHARED_EVENTS)
        if is_known and all(is_visible(specs, target, groups) for target in named):
            yield event
