"""Reports each group's state after the faults, and which further fault would stop a group."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from clusterctl.forecast.instances import assumed_attributes
from clusterctl.forecast.model import Model
from clusterctl.forecast.scenario import (
    FENCE,
    START,
    STOP,
    Faults,
    Subject,
    addresses_of,
    network_of,
)
from clusterctl.text.style import Style
from clusterctl.text.table import clean, table
from clusterctl.views.group_model import Role
from clusterctl.views.timeline import Step
from reconciler.decide.actions import Reason
from reconciler.decide.records import EventRecord
from reconciler.decide.records.maintenance import CLUSTER, pause_words, resume_command
from specs.instances import instance_name, is_instance, plain_name

_TOLD = ("fence_confirmed", "fence_failed", "group_granted", "failover_asked")


class Fate(StrEnum):
    STAYS = "stays"
    MOVES = "moves"
    STARTS = "starts"
    OFFLINE = "offline"  # before and after
    DOWN = "down"
    UNREACHABLE = "unreachable"  # it runs, but serves nobody
    TWICE = "twice"


_MARKS = {Fate.STAYS: "ok", Fate.MOVES: "ok", Fate.STARTS: "ok", Fate.OFFLINE: "offline"}


@dataclass(frozen=True)
class GroupOutcome:
    """The simulated result for one group.

    `at_least` means that the outage is a lower bound, because some steps were never measured.
    `roles` has the role of each server's instance afterwards.
    """

    name: str
    before: str | None
    after: Sequence[str]
    serves: bool
    outage_s: float = 0.0
    at_least: bool = False
    reason: str = ""
    next_command: str = ""
    roles: Mapping[str, str] = field(default_factory=dict)

    @property
    def fate(self) -> Fate:
        if not self.after:
            return Fate.DOWN if self.before else Fate.OFFLINE
        if len(self.after) > 1:
            return Fate.TWICE
        if not self.serves:
            return Fate.UNREACHABLE
        return {None: Fate.STARTS, self.after[0]: Fate.STAYS}.get(self.before, Fate.MOVES)


@dataclass(frozen=True)
class Outcome:
    """The result of a simulation.

    `story` lists what happened, with the seconds since the faults. `weak_points` maps each server,
    network and client cable to the groups that would stop if it failed too. It is None if that is
    unknown.
    """

    groups: Sequence[GroupOutcome]
    story: Sequence[tuple[float, str]]
    has_quorum: bool
    weak_points: Mapping[str, Sequence[str]] | None
    notes: Sequence[str] = ()

    @property
    def is_survived(self) -> bool:
        return all(group.fate in _MARKS for group in self.groups)

    def to_json(self) -> dict[str, Any]:
        """Return the JSON document of `simulate -o json` and `rehearse -o json`."""
        groups = [
            {
                "name": one.name,
                "result": one.fate,
                "before": one.before,
                "after": one.after,
                "outageSeconds": round(one.outage_s, 2) if one.serves else None,
                "outageIsLowerBound": one.at_least,
                "reason": one.reason,
                "next": one.next_command,
                **({"instances": dict(one.roles)} if one.roles else {}),
            }
            for one in self.groups
        ]
        weak = [{"object": n, "stops": stops} for n, stops in (self.weak_points or {}).items()]
        return {
            "survived": self.is_survived,
            "quorum": self.has_quorum,
            "groups": groups,
            "steps": [{"seconds": round(at, 2), "text": text} for at, text in self.story],
            "singlePointsOfFailure": None if self.weak_points is None else weak,
            "notes": self.notes,
        }

    def lines(self, style: Style) -> Iterator[str]:
        if self.story:
            yield from (*(f"{at:6.2f} s  {clean(text)}" for at, text in self.story), "")
        rows = (_row(one, style) for one in self.groups)
        heads: tuple[str, ...] = ("GROUP", "RESULT", "BEFORE", "AFTER", "OUTAGE")
        if any(one.roles for one in self.groups):
            heads += ("INSTANCES",)
        yield from table(heads, (cells[: len(heads)] for cells in rows))
        yield ""
        causes: dict[tuple[str, str], list[str]] = {}
        for one in self.groups:
            if one.reason:
                causes.setdefault((one.reason, one.next_command), []).append(one.name)
        for (reason, way_out), names in causes.items():
            yield clean(f"{', '.join(names)}: {reason}")
            yield from [clean(f"  to recover: {way_out}")] if way_out else []
        if not self.has_quorum:
            yield style.mark("critical", "the store has no quorum: nothing starts or moves")
        if self.weak_points is not None and any(one.serves for one in self.groups):
            yield "single points of failure afterwards:" + ("" if self.weak_points else " none")
            yield from (f"  {name}: {', '.join(lost)}" for name, lost in self.weak_points.items())
        yield from (f"note: {note}" for note in self.notes)


def _row(one: GroupOutcome, style: Style) -> tuple[str, ...]:
    outage = f"{'at least' if one.at_least else 'about'} {one.outage_s:.1f} s"
    outage = (outage if one.outage_s else "none") if one.serves else "lasts" if one.before else ""
    result = style.mark(_MARKS.get(one.fate, "failed"), one.fate)
    roles = ", ".join(f"{server} {role}" for server, role in one.roles.items())
    return one.name, result, one.before or "", ",".join(one.after), outage, roles


def simulate(subject: Subject, faults: Faults) -> Outcome:
    now = before = Model(subject)
    if subject.has_new_specs:
        before = before.after(Faults(), timed=False)
        before.history = subject.history
    after = before.after(faults)
    events = [event_of(reason, server, at) for at, server, reason in after.story]
    return Outcome(
        groups=list(_groups(before, after)),
        story=story_of(events, after.began),
        has_quorum=after.wiring.has_quorum,
        weak_points=dict(_weak_points(after)),
        notes=[
            *_effects_of_files(now, before),
            *_notes(after, faults),
            *_assumptions(subject, after),
        ],
    )


def event_of(reason: Reason, server: str, at: float) -> EventRecord:
    fields = dict(reason.fields)
    return EventRecord(id="", name=reason.name, server=server, at_wall=at, fields=fields)


def story_of(events: Sequence[EventRecord], began: float) -> list[tuple[float, str]]:
    """Return the main steps of the scenario. A retried step is listed only once."""
    first: dict[str, float] = {}
    for event in events:
        is_derived = is_instance(str(event.fields.get("group")))
        if event.name in _TOLD and event.at_wall >= began and not is_derived:
            timeless = event.model_copy(update={"fields": event.fields | {"duration_ms": 0}})
            first.setdefault(Step.of(timeless).text, event.at_wall - began)
    return [(at, text) for text, at in first.items()]


def _written(model: Model) -> set[str]:
    """Return the groups, except instances and those for the secondary of a hybrid disk."""
    following = {name for name, pairing in model.specs.pairings.items() if pairing.follows}
    return {name for name in model.specs.groups if not is_instance(name)} - following


def _groups(before: Model, after: Model) -> Iterator[GroupOutcome]:
    ran, runs, serving = before.running(), after.running(), after.serving()
    stranded = before.stranded()
    for name in sorted(_written(after)):
        was, servers = ran.get(name, [stranded.get(name, "")])[0], runs.get(name, [])
        reason, way_out = ("", "") if name in serving else _why_not(after, name, servers)
        unknown = after.unmeasured & {(START, name), (STOP, name), (FENCE, was)}
        at_least = bool(unknown) or name in stranded
        outage_s = after.outages.get(name, 0.0)
        yield GroupOutcome(
            name,
            was or None,
            servers,
            name in serving,
            outage_s,
            at_least,
            reason,
            way_out,
            _roles(after, name, runs),
        )


def _roles(model: Model, group: str, runs: Mapping[str, Sequence[str]]) -> dict[str, str]:
    if (cloned := model.specs.cloned.get(group)) is None:
        return {}

    def role(server: str) -> Role:
        if instance_name(group, server) not in runs:
            return Role.STOPPED
        if cloned.one_primary and server not in runs.get(group, ()):
            return Role.REPLICA
        return Role.PRIMARY if cloned.promotable else Role.RUNNING

    return {server: role(server).value for server in model.specs.servers_of(group)}


def _why_not(model: Model, group: str, servers: Sequence[str]) -> tuple[str, str]:
    waits = model.pair_waits
    if servers and group in model.suspended and waits:
        return f"writes to the mirror wait: {waits.text}", waits.next_command
    if servers and group in model.suspended:
        return "writes wait, because the mirror has lost both its peer and the store", ""
    if servers:
        return (
            f"clients cannot reach {', '.join(model.wiring.cut_addresses(servers[0], group))}",
            "",
        )
    if waits:
        return waits.text, waits.next_command
    if not model.wiring.has_quorum:
        return model.stop_causes.get(group, "no group may start without the store"), ""
    for stored in model.store.area("pauses").values():
        if stored.record.target in (CLUSTER, f"group/{group}"):
            return pause_words(stored.record), resume_command(stored.record)
    if (verdict := model.store.area("verdicts").get(group)) and verdict.record.reasons:
        said = verdict.record
        refused = [f"{one.server}: {one.reason}" for one in said.candidates if not one.eligible]
        return "; ".join((*said.reasons, *refused)), said.next_command
    return model.stop_causes.get(group, ""), ""


def _weak_points(model: Model) -> Iterator[tuple[str, list[str]]]:
    servers = sorted(model.specs.servers.keys() - model.wiring.off)
    further = {f"server/{name}": Faults(killed=frozenset({name})) for name in servers}
    for network in model.specs.cluster.spec.networks:
        cuts = frozenset((name, network.name) for name in servers)
        if cuts - model.wiring.cuts:
            further[f"network/{network.name}"] = Faults(cuts=cuts)
    serving = model.serving() & _written(model)
    for server, name in sorted(_client_cables(model, serving) - model.wiring.cuts):
        further[f"cable/{server}/{name}"] = Faults(cuts=frozenset({(server, name)}))
    for name, faults in further.items():
        if serving and (lost := serving - model.after(faults, timed=False).serving()):
            yield name, sorted(lost)


def _client_cables(model: Model, groups: set[str]) -> set[tuple[str, str]]:
    """Return each (server, network) over which clients reach one of these groups."""
    running = model.running()
    return {
        (server, network)
        for group in groups
        for address in addresses_of(model.specs, group)
        if (network := network_of(model.specs, address))
        for server in running[group]
    }


def _effects_of_files(now: Model, applied: Model) -> Iterator[str]:
    """Yield the effects of applying the spec files.

    They happen before the simulated faults, so the result table does not show them.
    """
    ran, runs = now.running(), applied.running()
    for group in sorted(ran.keys() & _written(now)):
        if ran[group] != runs.get(group):
            then = f"starts on {runs[group][0]}" if group in runs else "starts nowhere"
            yield f"with these files, {group} first stops on {ran[group][0]} and {then}"


def _assumptions(subject: Subject, model: Model) -> Iterator[str]:
    if subject.records is None and assumed_attributes(model.specs):
        yield "every server is assumed to have the attributes that `placement` asks for"
    if model.is_pair and subject.records is None:
        yield "the two servers are assumed to be a pair whose fence levels have all passed a drill"


def _notes(model: Model, faults: Faults) -> Iterator[str]:
    verbs = {START: "starting", STOP: "stopping", FENCE: "fencing"}
    for what, verb in verbs.items():
        names = sorted({plain_name(name) for kind, name in model.unmeasured if kind == what})
        if names and model.outages.keys() & model.serving() & _written(model):
            yield f"steps never measured are assumed to take no time: {verb} {', '.join(names)}"
    if any(cloned.promotable for cloned in model.specs.cloned.values()):
        yield "resource agents are not simulated; their promotion scores are assumed not to change"
    if faults.cuts and model.specs.monitors:
        yield "monitors are not simulated; a real monitor may detect the cut link and move a group"
    if faults.cuts:
        addresses = (
            a for group in sorted(model.serving()) for a in addresses_of(model.specs, group)
        )
        if routed := [one for one in addresses if not network_of(model.specs, one)]:
            yield f"routes are not simulated; clients may lose {', '.join(routed)}"
    if model.wiring.off - faults.killed:
        yield f"also powered off in the end: {', '.join(sorted(model.wiring.off - faults.killed))}"
