"""Lays out the cluster diagram: servers as columns; groups and heartbeat paths as rows."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from clusterctl.views.cordon import cordon_words
from clusterctl.views.group import GroupView
from clusterctl.views.liveness import HEARD
from clusterctl.views.mirror import MirrorView
from clusterctl.views.monitor import MonitorView
from clusterctl.views.server import ONLINE, ServerView
from clusterctl.web.console.frame.moment import Moment
from specs.relations import Relations, relations_of


@dataclass(frozen=True, slots=True)
class Row:
    """One group's row in the cluster diagram.

    `others` are its eligible servers except the owner.
    """

    group: GroupView
    others: Sequence[str]
    unfit: frozenset[str]
    mirrors: Sequence[MirrorView]
    addresses: Sequence[str]
    relations: Mapping[str, Sequence[str]]
    monitors: Sequence[MonitorView]


@dataclass(frozen=True, slots=True)
class Hearing:
    """The servers that do and do not receive one server's heartbeats on one path."""

    heard_by: Sequence[str]
    missed_by: Sequence[str]


@dataclass(frozen=True, slots=True)
class Picture:
    servers: Sequence[ServerView]
    drained: frozenset[str]
    rows: Sequence[Row]
    paths: Mapping[str, Sequence[Hearing]]


def picture_of(now: Moment, groups: Sequence[GroupView]) -> Picture:
    servers = now.health.servers
    # The last report of a suspect server does not show what it hears now.
    reports = {one.name: one.heartbeats or {} for one in servers if one.state == ONLINE}
    paths = {path for peers in reports.values() for heard in peers.values() for path in heard}

    def hearing(server: str, path: str) -> Hearing:
        said = {name: peers.get(server, {}).get(path) for name, peers in reports.items()}
        missed = [name for name, state in said.items() if state not in (HEARD, None)]
        return Hearing([name for name, state in said.items() if state == HEARD], missed)

    relations = relations_of(now.specs.groups)
    return Picture(
        servers,
        frozenset(one.name for one in servers if cordon_words(one.name, now.state.records)),
        [_row(now, group, relations) for group in groups],
        {path: [hearing(one.name, path) for one in servers] for path in sorted(paths)},
    )


def _row(now: Moment, group: GroupView, relations: Relations) -> Row:
    allowed = now.specs.eligible_servers(group.name) if group.name in now.specs.groups else ()
    if leader := relations.leader.get(group.name):
        allowed = tuple(name for name in allowed if name in now.specs.eligible_servers(leader))
    mirrors = [mirror for mirror in now.mirrors.values() if mirror.group == group.name]
    unfit = {one.server for one in group.unready}
    unfit |= {
        side.server for one in mirrors if one.record for side in one.sides if not side.current
    }
    resources = now.specs.resources_of(group.name)
    targets = (f"resource/{one.metadata.name}" for one in resources)
    return Row(
        group,
        [name for name in allowed if name != group.owner],
        frozenset(unfit),
        mirrors,
        [address for one in resources for address in one.spec.addresses()],
        _relations(now, group.name),
        now.monitors_of(f"group/{group.name}", *targets),
    )


def _relations(now: Moment, group: str) -> dict[str, list[str]]:
    """Map each relation field of the group, such as `after`, to the groups that it names.

    Groups that the caller may not see are omitted.
    """
    if group not in now.specs.groups:
        return {}
    spec = now.specs.groups[group].spec
    named = {
        "with": [one.group for one in spec.with_groups],
        "apart": [one.group for one in spec.apart],
        "after": [one.group for one in spec.after],
    }
    return {field: [n for n in names if n in now.specs.groups] for field, names in named.items()}
