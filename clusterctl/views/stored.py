"""Reads everything under run/ and status/ as typed records, once for all views."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, TypeVar

from pydantic import ValidationError

from reconciler.decide.keys import Keys
from reconciler.decide.records import (
    Answer,
    CauseCode,
    Challenge,
    Coordinator,
    Cordon,
    Departure,
    Drill,
    FenceIntent,
    FenceRecord,
    FencingTest,
    GroupStatus,
    Hold,
    Identity,
    MirrorRecord,
    MonitorStatus,
    Operation,
    Ownership,
    Promise,
    Record,
    Release,
    ServerFacts,
    ServerStatus,
    Session,
    StoreLife,
    Verdict,
)
from reconciler.decide.records.agent_metadata import Attributes
from reconciler.decide.records.jobs import JobRecord
from reconciler.decide.records.links import LinkReport
from reconciler.decide.records.maintenance import CLUSTER, ClusterStop, Pause, Procedure, WayBack
from reconciler.decide.records.mirror_status import MirrorStatus
from reconciler.decide.records.notices import Delivery, ListenerStatus, PostedFailure
from reconciler.decide.records.pair import Spare, Vote
from reconciler.decide.records.preparations import Prepared
from reconciler.decide.records.readiness import Inquiry, Lack, ReadinessWarning, ServerReadiness
from reconciler.decide.records.roles import RoleChange
from reconciler.decide.records.server_keys import ServerKeys
from reconciler.decide.records.strays import StrayReport
from reconciler.decide.records.surveys import Surveys
from reconciler.decide.records.sync import SyncControl, Syncer, SyncStatus
from reconciler.decide.records.table import OF_SERVERS, ON_SERVERS, RUN
from reconciler.decide.records.vocabulary import PublishedVocabulary
from specs.instances import is_instance, plain_name, server_of

_R = TypeVar("_R", bound=Record)
_T = TypeVar("_T")


@dataclass(frozen=True)
class StoredRecords:
    """All runtime records of the cluster, parsed into their models.

    Most mappings are keyed by server or group name. `group_status` is keyed by (server, group),
    `monitor_status` by (server, monitor), `mirrors` by resource, `mirror_status` by (server,
    resource), and `operations` by id. `unreadable` lists the keys that this version cannot parse;
    views report them and never guess their content.
    """

    coordinator: Coordinator | None = None
    fence_slot: FenceIntent | None = None
    store_life: StoreLife | None = None
    spare: Spare | None = None
    pair: Mapping[str, Vote] = field(default_factory=dict)
    sync_status: SyncStatus | None = None
    sync_control: SyncControl | None = None
    syncers: Mapping[str, Syncer] = field(default_factory=dict)
    cordons: Mapping[str, Cordon] = field(default_factory=dict)
    holds: Mapping[str, Hold] = field(default_factory=dict)
    promises: Mapping[str, Promise] = field(default_factory=dict)
    pauses: Mapping[str, Pause] = field(default_factory=dict)
    returns: Mapping[str, WayBack] = field(default_factory=dict)
    procedures: Mapping[str, Procedure] = field(default_factory=dict)
    stops: Mapping[str, ClusterStop] = field(default_factory=dict)
    jobs: Mapping[str, JobRecord] = field(default_factory=dict)
    identities: Mapping[str, Identity] = field(default_factory=dict)
    drills: Mapping[str, Drill] = field(default_factory=dict)
    mirrors: Mapping[str, MirrorRecord] = field(default_factory=dict)
    notices: Mapping[str, Delivery] = field(default_factory=dict)
    posts: Mapping[str, PostedFailure] = field(default_factory=dict)
    inquiries: Mapping[str, Inquiry] = field(default_factory=dict)
    attributes: Mapping[str, Attributes] = field(default_factory=dict)
    changes: Mapping[str, RoleChange] = field(default_factory=dict)
    sessions: Mapping[str, Session] = field(default_factory=dict)
    groups: Mapping[str, Ownership] = field(default_factory=dict)
    releases: Mapping[str, Release] = field(default_factory=dict)
    fences: Mapping[str, FenceRecord] = field(default_factory=dict)
    verdicts: Mapping[str, Verdict] = field(default_factory=dict)
    operations: Mapping[str, Operation] = field(default_factory=dict)
    preparations: Mapping[str, Prepared] = field(default_factory=dict)
    departures: Mapping[str, Departure] = field(default_factory=dict)
    surveys: Mapping[str, Surveys] = field(default_factory=dict)
    challenges: Mapping[str, Challenge] = field(default_factory=dict)
    answers: Mapping[str, Answer] = field(default_factory=dict)
    server_status: Mapping[str, ServerStatus] = field(default_factory=dict)
    server_facts: Mapping[str, ServerFacts] = field(default_factory=dict)
    server_keys: Mapping[str, ServerKeys] = field(default_factory=dict)
    server_vocabulary: Mapping[str, PublishedVocabulary] = field(default_factory=dict)
    server_readiness: Mapping[str, ServerReadiness] = field(default_factory=dict)
    server_links: Mapping[str, LinkReport] = field(default_factory=dict)
    server_strays: Mapping[str, StrayReport] = field(default_factory=dict)
    group_status: Mapping[tuple[str, str], GroupStatus] = field(default_factory=dict)
    listener_status: Mapping[tuple[str, str], ListenerStatus] = field(default_factory=dict)
    monitor_status: Mapping[tuple[str, str], MonitorStatus] = field(default_factory=dict)
    mirror_status: Mapping[tuple[str, str], MirrorStatus] = field(default_factory=dict)
    unreadable: tuple[str, ...] = ()

    @property
    def cluster_stop(self) -> ClusterStop | None:
        return self.stops.get(CLUSTER)

    def pending_operations(self, *targets: str) -> tuple[Operation, ...]:
        """Return the unfinished operations on these targets, oldest first."""
        keys = {key for target in targets for key in self._pending.get(target, ())}
        return tuple(self.operations[key] for key in sorted(keys))

    # Indexes, so that the view of one object does not go through the records of all.

    @cached_property
    def _pending(self) -> Mapping[str, list[str]]:
        found = self.operations.items()
        return _index(
            (one.target, key) for key, one in found if one.phase in ("pending", "running")
        )

    @cached_property
    def groups_on(self) -> Mapping[str, list[str]]:
        """Map each server to the sorted names of the groups that it owns, without instances."""
        owned = sorted(self.groups.items())
        return _index(
            (one.owner, name) for name, one in owned if one.owner and not is_instance(name)
        )

    @cached_property
    def instances_of(self) -> Mapping[str, list[str]]:
        """Map each group to the sorted names of the servers that have, or await, an instance."""
        kept = (
            n
            for n, one in self.groups.items()
            if one.owner or one.cause_code is not CauseCode.DELETED
        )
        names = sorted(filter(is_instance, {*kept, *self.verdicts}))
        return _index((plain_name(name), server_of(name)) for name in names)

    @cached_property
    def servers_of_monitor(self) -> Mapping[str, list[str]]:
        """Map each monitor to the sorted names of the servers that report its status."""
        return _index((monitor, server) for server, monitor in sorted(self.monitor_status))

    @cached_property
    def watchers_of(self) -> Mapping[str, list[tuple[str, ServerStatus]]]:
        """Map each server to the sorted (peer, status) pairs that report on its heartbeats."""
        reports = sorted(self.server_status.items())
        return _index((peer, (by, one)) for by, one in reports for peer in one.heartbeats)

    @cached_property
    def tests_of(self) -> Mapping[str, list[tuple[str, FencingTest]]]:
        """Map each server to the sorted (tester, result) pairs of its fence device tests."""
        reports = sorted(self.server_status.items())
        return _index((test.server, (by, test)) for by, one in reports for test in one.fencing)

    @cached_property
    def lacks_of(self) -> Mapping[str, list[tuple[str, str, Lack]]]:
        """Map each group to its missing prerequisites, as (server, resource, prerequisite).

        The lists are sorted by server, and include reports from earlier boots.
        """
        return _index(
            (plain_name(said.checked.get(resource, "")), (server, plain_name(resource), lack))
            for server, said in sorted(self.server_readiness.items())
            for resource, lacks in said.lacks.items()
            for lack in lacks
        )

    @cached_property
    def warnings_of(self) -> Mapping[str, list[tuple[str, ReadinessWarning]]]:
        """Map each group to its (server, readiness warning) pairs from any boot."""
        return _index(
            (plain_name(report.checked.get(resource, "")), (server, warning))
            for server, report in self.server_readiness.items()
            for resource, warnings in report.warnings.items()
            for warning in warnings
        )

    @cached_property
    def checkers_of(self) -> Mapping[str, list[str]]:
        """Map each resource to the servers that have checked it in any boot, sorted by name."""
        reports = sorted(self.server_readiness.items())
        return _index(
            (name, server)
            for server, said in reports
            for name in set(map(plain_name, said.checked))
        )


def _index(pairs: Iterable[tuple[str, _T]]) -> dict[str, list[_T]]:
    found: dict[str, list[_T]] = {}
    for key, value in pairs:
        found.setdefault(key, []).append(value)
    return found


class _Reader:
    def __init__(self, keys: Keys, items: Iterable[tuple[str, bytes]]) -> None:
        self.unreadable: list[str] = []
        self._items: dict[tuple[str, ...], tuple[str, bytes]] = {
            keys.parse(key): (key, value) for key, value in items
        }

    def one(self, path: tuple[str, ...], model: type[_R]) -> _R | None:
        found = self._items.get(path)
        if found is None:
            return None
        try:
            return model.from_bytes(found[1])
        except ValidationError:
            self.unreadable.append(found[0])
            return None

    def named(self, area: str, model: type[_R]) -> dict[str, _R]:
        """Return the records stored as run/<area>/<name>, keyed by name."""
        found, folder = {}, ("run", *area.split("/"))
        for path in self._items:
            if path[:-1] == folder:
                record = self.one(path, model)
                if record is not None:
                    found[path[-1]] = record
        return found

    def of_server(self, what: str, model: type[_R]) -> dict[str, _R]:
        """Return the records stored as status/<server>/<what>, keyed by server."""
        found = {}
        for path in self._items:
            if len(path) == 3 and path[0] == "status" and path[2] == what:
                record = self.one(path, model)
                if record is not None:
                    found[path[1]] = record
        return found

    def status_of(self, area: str, model: type[_R]) -> dict[tuple[str, str], _R]:
        """Return the records stored as status/<server>/<area>/<name>, by (server, name)."""
        found = {}
        for path in self._items:
            if len(path) == 4 and path[0] == "status" and path[2] == area:
                record = self.one(path, model)
                if record is not None:
                    found[path[1], path[3]] = record
        return found


def read_records(keys: Keys, items: Iterable[tuple[str, bytes]]) -> StoredRecords:
    """Read the (key, value) pairs of the cluster's prefix. Keys outside run/ and status/ are
    ignored. This raises nothing: keys that cannot be read are listed in `unreadable`."""
    reader = _Reader(keys, items)
    named: dict[str, Any] = {area: reader.named(area, model) for area, model in RUN.items()}
    of_servers: dict[str, Any] = {
        f"server_{area.removeprefix('server') or 'status'}": reader.of_server(area, model)
        for area, model in OF_SERVERS.items()
    }
    on_servers: dict[str, Any] = {
        f"{area.removesuffix('s')}_status": reader.status_of(area, model)
        for area, model in ON_SERVERS.items()
    }
    return StoredRecords(
        coordinator=reader.one(("run", "coordinator"), Coordinator),
        fence_slot=_open(reader.one(("run", "fence-slot"), FenceIntent)),
        store_life=reader.one(("run", "store"), StoreLife),
        spare=reader.one(("run", "spare"), Spare),
        sync_status=reader.one(("run", "sync", "status"), SyncStatus),
        sync_control=reader.one(("run", "sync", "control"), SyncControl),
        syncers=reader.named("sync/syncers", Syncer),
        **named,
        **of_servers,
        listener_status=reader.status_of("listeners", ListenerStatus),
        **on_servers,
        unreadable=tuple(sorted(set(reader.unreadable))),
    )


def _open(slot: FenceIntent | None) -> FenceIntent | None:
    """Return the fence in progress, or None.

    A closed fence record stays stored, and counts as none.
    """
    return None if slot is None or slot.closed else slot
