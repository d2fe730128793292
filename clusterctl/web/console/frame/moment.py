"""Provides pages with a snapshot of the cluster, and with derived values that they share."""

from collections.abc import Iterable, Mapping
from functools import cached_property
from itertools import islice

from clusterctl.access.roles import NotFound
from clusterctl.access.visibility import group_of
from clusterctl.client.objects import Ref
from clusterctl.views.events import concerns
from clusterctl.views.group import GroupView
from clusterctl.views.health import WORDS, Attention, Severity
from clusterctl.views.mirror import MirrorView
from clusterctl.views.mirrors import mirrors_of
from clusterctl.views.monitor import MonitorView
from clusterctl.views.votes import count_votes
from clusterctl.web.api.live import View
from clusterctl.web.console.frame.causes import consequences_of
from reconciler.decide.records import EventRecord, Operation
from reconciler.decide.records.maintenance import (
    CLUSTER,
    Pause,
    ProcedureKind,
    ProcedureState,
    ProcedureStep,
    pause_name,
)
from specs.errors import nearest
from specs.loading.load import TypeCatalogue
from specs.spec_set import SpecSet

LATEST_EVENTS = 8


def missing(kind: str, name: str, known: Iterable[str] = ()) -> NotFound:
    return NotFound(f"there is no {kind}/{name[:80]}{nearest(name, known)}")


class Moment:
    """A snapshot of the cluster, available to templates as `now`.

    All callers with the same permissions share one instance.
    """

    def __init__(self, view: View, types: TypeCatalogue) -> None:
        self.state, self.members, self.events = view.cluster, view.members, view.events
        self.health, self.stale_since, self.types = view.health, view.stale_since, types
        self.specs = view.cluster.specs or SpecSet.of(())
        self.event_revisions = view.event_revisions
        self.alarms = self.health.alarms
        if self.stale_since and count_votes(self.members, self.state.records).margin < 0:
            text = "the store has no quorum: groups cannot be started or moved"
            self.alarms = (Attention(Severity.CRITICAL, "store", text), *self.alarms)
        self.verdict = "unknown" if self.stale_since else WORDS[self.health.severity]
        self._ranks: dict[str, int] = {}
        for item in self.health.attention:  # the worst comes first; a group is as bad as its parts
            self._ranks.setdefault(item.subject, -item.severity)
            if group := group_of(self.specs, item.subject):
                self._ranks.setdefault(f"group/{group}", -item.severity)

    @classmethod
    def of(cls, view: View, types: TypeCatalogue) -> "Moment":
        return view.memo("moment", lambda: cls(view, types))

    def rank(self, kind: str, name: str) -> int:
        """Return 0 for a healthy object, and lower numbers for worse states."""
        return self._ranks.get(f"{kind}/{name}", 0)

    @cached_property
    def groups(self) -> list[GroupView]:
        """Return the groups, least healthy first."""
        return sorted(self.health.groups, key=lambda group: self.rank("group", group.name))

    @cached_property
    def mirrors(self) -> Mapping[str, MirrorView]:
        return {mirror.name: mirror for mirror in mirrors_of(self.state)}

    @cached_property
    def consequences(self) -> Mapping[Attention, list[Attention]]:
        return consequences_of(self.alarms, self.health, self.mirrors.values())

    @property
    def causes(self) -> list[Attention]:
        """Return the alarms, except those shown as consequences of another alarm."""
        folded = {item for related in self.consequences.values() for item in related}
        return [item for item in self.alarms if item not in folded]

    @cached_property
    def operations(self) -> list[Operation]:
        """Return the unfinished operations, then the finished ones, each newest first."""
        found = self.state.records.operations.values()
        return sorted(found, key=lambda one: (one.is_open, one.id), reverse=True)

    def find(self, kind: str, name: str) -> Ref:
        """Return a reference to the object. Raises `NotFound` if it does not exist.

        A deleted group still counts as existing while a server owns it.
        """
        known = [one.name for one in (self.groups if kind == "Group" else self.state.refs(kind))]
        if name not in known:
            raise missing(kind.lower(), name, known)
        return Ref(kind, name)

    def problems(self, *subjects: str) -> list[Attention]:
        return [item for item in self.health.attention if item.subject in subjects]

    def pause(self, target: str) -> Pause | None:
        return self.state.records.pauses.get(pause_name(target))

    @property
    def is_shutting_down(self) -> bool:
        """Whether all servers may go down soon. After a halt at POWER, some may have begun."""
        found = self.state.records.procedures.get(CLUSTER)
        if found is None or not found.is_open or found.kind is not ProcedureKind.CLUSTER_SHUTDOWN:
            return False
        return found.state is ProcedureState.RUNNING or found.step is ProcedureStep.POWER

    def monitors_of(self, *targets: str) -> list[MonitorView]:
        names = (name for name, one in self.specs.monitors.items() if one.spec.target in targets)
        return [self.state.monitor(name) for name in sorted(names)]

    def latest_events(self, ref: Ref) -> list[EventRecord]:
        found = (event for event in reversed(self.events) if concerns(event, ref.kind, ref.name))
        return list(islice(found, LATEST_EVENTS))
