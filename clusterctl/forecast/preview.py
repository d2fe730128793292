"""Predicts what an apply would do to running groups.

It runs the agents' own decisions on the current records with the new specs, until nothing changes
any more.

Every server with a session is assumed to send heartbeats, so the prediction may be wrong.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import TypeVar

from clusterctl.forecast.instances import assumed_report, with_role, with_score
from clusterctl.forecast.tables import snapshot_tables
from clusterctl.views.maintenance import pause_for
from clusterctl.views.stored import StoredRecords
from reconciler.decide.decide import decide
from reconciler.decide.hearing import PathView, PeersView, PeerView
from reconciler.decide.keys import Keys
from reconciler.decide.local.ordering import OrderError
from reconciler.decide.records import (
    GroupStatus,
    Ownership,
    Phase,
    Record,
    Release,
    ResourceStatus,
    Verdict,
    Wanted,
)
from reconciler.decide.snapshot import OwnSession, Snapshot, Specs, Stored, resource_digest
from reconciler.loops.start_order import with_dependents
from specs.diff import disturbs
from specs.instances import instance_name, is_instance, plain_name, server_of
from specs.resource import Resource
from specs.scalars import format_size

R = TypeVar("R", bound=Record)

ROUNDS = 12
GROUP_ROUNDS = 150_000
"""Limit on the groups planned over all rounds; each round changes only a few groups."""


class ImpactKind(StrEnum):
    START = "start"
    STOP = "stop"
    RESTART = "restart"
    ROLL = "rolling-restart"  # its instances restart, one server at a time
    MOVE = "move"
    MAY_MOVE = "may-move"  # it follows the primary of a new database, if one runs elsewhere
    GROW = "grow"
    STAY = "stay"  # it keeps running, or stays stopped, although its specs suggest otherwise
    NOWHERE = "nowhere"  # it should run, but no server can start it
    LATER = "later"  # a pause puts it off
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Impact:
    """The expected effect of an apply on one group.

    `about_ms` is the outage estimated from the last starts and stops, or None without measurements.
    The other fields are a machine-readable form of `text`. Empty `resources` means the whole group.
    `servers` is set for an effect on instances, and names their servers.
    """

    group: str
    text: str
    about_ms: float | None = None
    kind: ImpactKind = field(default=ImpactKind.UNKNOWN, compare=False)
    stops_on: str | None = field(default=None, compare=False)
    starts_on: str | None = field(default=None, compare=False)
    resources: tuple[str, ...] = field(default=(), compare=False)
    servers: tuple[str, ...] = field(default=(), compare=False)


@dataclass(frozen=True, slots=True)
class _Settled:
    """The simulated records after all automatic steps, or as many as fit within the time limit."""

    owned: Mapping[str, Ownership]
    verdicts: Mapping[str, Verdict]
    is_final: bool = True


def preview(records: StoredRecords, old: Specs, new: Specs, wall: float) -> tuple[Impact, ...]:
    """Return the impacts of the new specs, sorted by group.

    Changes that would also happen without the apply are omitted. The result is empty if no agent
    has a session.
    """
    before, after = _settled(records, old, wall), _settled(records, new, wall)
    keys = Keys(new.cluster.metadata.name)
    found: list[Impact] = []
    for group in sorted({*old.groups, *new.groups}):
        now, will = records.groups.get(group), after.owned.get(group)
        here = now.owner if now else None
        moved = _moved(group, now, before.owned.get(group), after)
        changes = (
            old.groups.get(group) != new.groups.get(group)
            or old.resources_of(group) != new.resources_of(group)
            or old.servers_of(group) != new.servers_of(group)
        )
        if changes and keys.group(group) in records.unreadable:
            found.append(_unreadable(records, group))
        elif not after.is_final and changes and not (moved and moved.starts_on):
            found.append(Impact(group, "effect unknown: too many groups change", stops_on=here))
        elif moved is not None:
            away = _whole(records, group, now) if moved.starts_on else None
            found.append(replace(moved, about_ms=away))
        elif now is not None and here is not None:
            found.extend(_restarted(records, group, now, old, new))
            stays = will and will.owner == here and not pause_for(records, f"group/{group}")
            if changes and stays and here not in new.servers_of(group):
                text = f"stays on {here} for now: none of its new servers can run it"
                found.append(Impact(group, text, kind=ImpactKind.STAY))
        elif changes and is_instance(group) and will is not None and will.owner is not None:
            found.append(Impact(group, "starts", kind=ImpactKind.START))  # a failed one is retried
        elif changes and group in new.groups and records.sessions:
            found.extend(_unowned(group, new, after))
    own = [one for one in found if not is_instance(one.group)]
    derived = [one for one in found if is_instance(one.group)]
    return tuple(
        sorted((*_of_instances(derived, records, old, new), *own), key=lambda one: one.group)
    )


def _of_instances(
    derived: list[Impact], records: StoredRecords, old: Specs, new: Specs
) -> Iterator[Impact]:
    """Merge the impacts on derived groups, so that each names a user's group and its servers."""
    merged: dict[tuple[str, ImpactKind, tuple[str, ...]], list[str]] = {}
    for one in derived:
        kind, server = one.kind, server_of(one.group)
        if kind in (ImpactKind.STAY, ImpactKind.NOWHERE):
            continue  # its server is down or drained, or its group is stopped
        specs = old if kind is ImpactKind.STOP else new
        names = one.resources or tuple(specs.resources_of(one.group))
        if kind is ImpactKind.RESTART and one.resources:
            if _runs_as_specified(records, one, new):
                continue  # a halted rolling restart never reached it
            kept = all(old.resources[n].spec.runs == new.resources[n].spec.runs for n in names)
            kind = ImpactKind.ROLL if kept else kind
        key = (plain_name(one.group), kind, tuple(sorted(map(plain_name, names))))
        merged.setdefault(key, []).append(server)
    for (group, kind, names), found in merged.items():
        owner = records.groups[group].owner if group in records.groups else None
        servers = sorted(found, key=lambda name: kind is ImpactKind.ROLL and name == owner)
        verb = {ImpactKind.START: "start", ImpactKind.STOP: "stop"}.get(kind, "restart")
        text = f"{_they(list(names), verb)} on {', '.join(servers)}"
        if kind is ImpactKind.UNKNOWN:
            text = f"effect unknown on {', '.join(servers)}"
        elif kind is ImpactKind.ROLL and len(servers) > 1:
            text += ", one server at a time, until one fails"
            text += f"; the group leaves {owner} first if it can" if owner in servers else ""
        stops_on = None if kind is ImpactKind.START else servers[0]
        yield Impact(group, text, None, kind, stops_on, None, names, tuple(servers))


def _runs_as_specified(records: StoredRecords, impact: Impact, new: Specs) -> bool:
    report = records.group_status.get((server_of(impact.group), impact.group))
    return report is not None and all(
        report.proven.get(name) == resource_digest(new.resources[name]) for name in impact.resources
    )


def _unreadable(records: StoredRecords, group: str) -> Impact:
    """Return the impact on a group whose ownership record is unreadable.

    The group may stop on any server that reports running it.
    """
    reports = (one for one in records.group_status.values() if one.group == group)
    here = min((one.server for one in reports if one.phase is not Phase.OFFLINE), default=None)
    return Impact(
        group, "effect unknown: this version cannot read the group's record", stops_on=here
    )


def _moved(
    group: str, now: Ownership | None, was: Ownership | None, after: _Settled
) -> Impact | None:
    will = after.owned.get(group)
    here = now.owner if now else None
    there = will.owner if will else None
    if now and was and will and here and here == there and will.epoch > was.epoch == now.epoch:
        kind, text = ImpactKind.RESTART, f"restarts on {here}"
    elif there == (was.owner if was else None) or there == here:
        return None
    elif here is None:
        kind, text = ImpactKind.START, f"starts on {there}"
    elif there is None:
        kind, text = ImpactKind.STOP, f"stops on {here} and stays down{_why(group, after)}"
    else:
        kind, text = ImpactKind.MOVE, f"moves from {here} to {there}"
    return Impact(group, text, kind=kind, stops_on=here, starts_on=there)


def _unowned(group: str, new: Specs, after: _Settled) -> Iterator[Impact]:
    """Yield why a stopped group will stay down after the change, unless an operator stopped it."""
    will = after.owned.get(group)
    if will is not None and (will.owner is not None or will.wanted is Wanted.OFFLINE):
        return
    manual = new.groups[group].spec.startup == "manual"
    kind = ImpactKind.STAY if manual else ImpactKind.NOWHERE
    yield Impact(group, f"starts nowhere{_why(group, after)}", kind=kind)


def _why(group: str, after: _Settled) -> str:
    verdict, will = after.verdicts.get(group), after.owned.get(group)
    if verdict is None or not verdict.reasons:
        return f": {will.cause}" if will is not None and will.cause else ""
    said = "; ".join(verdict.reasons)
    unfit = [
        f"{one.server}: {one.reason}"
        for one in verdict.candidates
        if not one.eligible and one.reason not in said
    ]
    return f": {said}" + (f" ({'; '.join(unfit)})" if unfit else "")


def _restarted(
    records: StoredRecords, group: str, now: Ownership, old: Specs, new: Specs
) -> list[Impact]:
    """Return the resources that stop or start without their group moving, and their dependents."""
    before, after = old.resources_of(group), new.resources_of(group)
    report = records.group_status.get((now.owner or "", group))
    waiting = {retry.resource for retry in report.retries} if report else set()
    stopped = set(now.stopped_resources)
    running = set(before) - stopped - waiting
    changed = {n for n in before if n in after and disturbs(before[n], after[n])}
    gone = running - set(after)
    ending = _with_dependents((changed & running) | gone, before)
    again = [name for name in ending if name in running and name in after]

    def impact(kind: ImpactKind, names: list[str], away: float | None = None) -> Impact:
        stops_on = None if kind is ImpactKind.START else now.owner
        starts_on = None if kind is ImpactKind.STOP else now.owner
        text = f"{_they(names, kind.value)} on {now.owner}"
        return Impact(group, text, away, kind, stops_on, starts_on, tuple(names))

    found = []
    if gone:
        found.append(impact(ImpactKind.STOP, sorted(gone)))
    if again:
        found.append(impact(ImpactKind.RESTART, again, _away_ms(records, group, now, again)))
    found += [Impact(group, text, kind=ImpactKind.GROW) for text in _grown(before, after, again)]
    if fresh := sorted(((set(after) - set(before)) | (changed & waiting)) - stopped):
        found.append(impact(ImpactKind.START, fresh))
    return found


def _they(names: list[str], verb: str) -> str:
    return f"{', '.join(names)} {verb}{'s' if len(names) == 1 else ''}"


def _grown(
    before: Mapping[str, Resource], after: Mapping[str, Resource], again: list[str]
) -> Iterator[str]:
    """Yield a sentence for each mirrored disk that grows, either in use or at its restart."""
    for name in sorted(set(before) & set(after)):
        was, now = before[name].spec.mirror(), after[name].spec.mirror()
        if was is not None and now is not None and was.size < now.size:
            how = "when it is restarted" if name in again else "while in use"
            yield f"{name} grows from {format_size(was.size)} to {format_size(now.size)} {how}"
            if not now.file:
                yield f"{name} grows only once the added range of both devices is all zeros"


def _with_dependents(names: set[str], resources: Mapping[str, Resource]) -> list[str]:
    try:
        return with_dependents(names, resources)
    except OrderError:
        return sorted(names)


# -- how long ------------------------------------------------------------------------------------


def _measured(records: StoredRecords, group: str, now: Ownership) -> tuple[ResourceStatus, ...]:
    status = records.group_status.get((now.owner or "", group))
    return status.resources if status is not None else ()


def _away_ms(records: StoredRecords, group: str, now: Ownership, names: list[str]) -> float | None:
    found = [one for one in _measured(records, group, now) if one.name in names]
    starts = [one.start_ms for one in found if one.start_ms is not None]
    if not starts:
        return None
    return sum(starts) + sum(one.stop_ms or 0.0 for one in found)


def _whole(records: StoredRecords, group: str, now: Ownership | None) -> float | None:
    if now is None or now.owner is None:
        return None
    status = records.group_status.get((now.owner, group))
    if status is None or status.start_ms is None:
        return None
    return status.start_ms + (status.stop_ms or 0.0)


# -- deciding ahead ------------------------------------------------------------------------------


def _settled(records: StoredRecords, specs: Specs, wall: float) -> _Settled:
    """Return the ownership of each group once all automatic steps have happened."""
    snapshot = coordinators_view(records, specs, wall)
    if snapshot is None:
        return _Settled(records.groups, records.verdicts)
    count, is_final = len(specs.groups) + 1, False
    for number in range(2, 2 + ROUNDS + min(count, GROUP_ROUNDS // count)):
        owned, verdicts = dict(snapshot.ownerships), dict(snapshot.verdicts)
        releases = dict(snapshot.releases)
        for write in decide(snapshot).writes:
            if isinstance(write.record, Ownership):
                owned[write.record.group] = Stored(write.record, number, snapshot.now)
            elif isinstance(write.record, Verdict):
                verdicts[write.record.group] = Stored(write.record, number, snapshot.now)
        for name, stored in owned.items():
            record = stored.record
            if record.owner is not None and record.releasing:
                release = Release(
                    group=name,
                    epoch=record.epoch,
                    server=record.owner,
                    boot_id=record.boot_id,
                    cause=record.cause,
                )
                releases[name] = Stored(release, number, snapshot.now)
        known = (_plain(snapshot.ownerships), _plain(snapshot.verdicts), _plain(snapshot.releases))
        if is_final := (_plain(owned), _plain(verdicts), _plain(releases)) == known:
            break
        started = _online(owned, snapshot)
        snapshot = replace(snapshot, ownerships=owned, releases=releases, verdicts=verdicts)
        snapshot = _with_reports(snapshot, started, number)
    return _Settled(_plain(snapshot.ownerships), _plain(snapshot.verdicts), is_final)


def _with_reports(
    snapshot: Snapshot, started: Mapping[tuple[str, str], GroupStatus], revision: int
) -> Snapshot:
    """Add the reports of started groups, and the roles and scores that result from them."""
    specs, attributes = snapshot.specs, dict(snapshot.attributes)
    reports = {**snapshot.group_status, **started}
    for (server, group), report in started.items():
        for other in specs.servers_of(group) if group in specs.cloned else ():
            if instance := with_role(specs, reports, group, other, is_primary=other == server):
                reports[other, instance_name(group, other)] = instance
        known, boot_id = attributes.get(server), snapshot.ownerships[group].record.boot_id
        if scored := with_score(specs, report, known.record if known else None, boot_id):
            attributes[server] = Stored(scored, revision, snapshot.now)
    return replace(snapshot, group_status=reports, attributes=attributes)


def _plain(records: Mapping[str, Stored[R]]) -> dict[str, R]:
    return {name: stored.record for name, stored in records.items()}


def _online(
    owned: Mapping[str, Stored[Ownership]], snapshot: Snapshot
) -> dict[tuple[str, str], GroupStatus]:
    """Return simulated reports that each newly assigned group is online.

    Other groups may be waiting for it.
    """
    found = {}
    for name, stored in owned.items():
        record, before = stored.record, snapshot.ownerships.get(name)
        if record.owner is None or (before and before.record.epoch == record.epoch):
            continue
        found[record.owner, name] = assumed_report(
            snapshot.specs, name, record.owner, record.epoch, Phase.ONLINE
        )
    return found


def coordinators_view(records: StoredRecords, specs: Specs, wall: float) -> Snapshot | None:
    """Build the coordinator's snapshot, assuming that all servers with a store session are
    healthy."""
    leader = records.coordinator.server if records.coordinator else ""
    me = leader if leader in records.sessions else next(iter(sorted(records.sessions)), None)
    if me is None:
        return None
    mine = records.sessions[me]
    peers = {}
    for name in specs.servers:
        session = records.sessions.get(name)
        heard_at = 0.0 if session is not None else None
        missed = 0 if session is not None else 10_000
        away = session is None
        boot_id = session.boot_id if session is not None else None
        path = {"forecast": PathView(heard_at, missed)}
        if name != me:
            peers[name] = PeerView(name, path, heard_at, away, away, boot_id)
    return Snapshot(
        now=0.0,
        wall=wall,
        me=me,
        boot_id=mine.boot_id,
        specs=specs,
        peers=PeersView(taken_at=0.0, peers=peers, pulse_alive=True),
        own_session=OwnSession(mine.incarnation, mine.lease, 1, 1.0),
        fresh_at=0.0,
        proof_at=0.0,
        **snapshot_tables(records),
    )
