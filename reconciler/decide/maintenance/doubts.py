"""Finds the reasons why a server cannot be taken out of service now.

Each function yields messages, the most serious first.
"""

from collections.abc import Iterable, Iterator

from reconciler.decide.mirrors.eligibility import missing_copies
from reconciler.decide.mirrors.hybrid import followed
from reconciler.decide.ownership.departures import drain_targets, followers_on
from reconciler.decide.ownership.readiness import lacking
from reconciler.decide.ownership.relations import online_on
from reconciler.decide.records import MonitorState, Wanted
from reconciler.decide.roles.instances import why_no_restart
from reconciler.decide.servers.drain import groups_on, is_leaving
from reconciler.decide.servers.going_down import about_to_be_fenced
from reconciler.decide.servers.membership import Standing, slot_open, standing
from reconciler.decide.servers.pause import pause_of
from reconciler.decide.servers.spare_vote import partner, spare_can_replace, spare_replaces
from reconciler.decide.snapshot import Snapshot

_UNHEALTHY = (MonitorState.SUSPECT, MonitorState.FAULTY, MonitorState.PARKED)


def about_servers(snapshot: Snapshot, servers: Iterable[str]) -> Iterator[str]:
    """Yield the problems of these servers, their etcd members and their monitors."""
    for server in servers:
        if (where := standing(snapshot, server)) is not Standing.ONLINE:
            yield f"{server} is {where.value}"
        if any(m.server == server and m.answered_at is None for m in snapshot.store_members):
            yield f"the etcd member on {server} does not answer"
        for monitor in sorted(snapshot.specs.monitors):
            status = snapshot.monitor_status.get((server, monitor))
            if (
                status
                and status.state in _UNHEALTHY
                and not pause_of(snapshot, f"monitor/{monitor}")
            ):
                yield f"monitor {monitor} is {status.state.value} on {server}: {status.reason}"


def about_readiness(snapshot: Snapshot, server: str) -> Iterator[str]:
    """Yield the reasons why the server could not take over a group that should be online."""
    said, session = snapshot.readiness.get(server), snapshot.sessions.get(server)
    if said is not None and session is not None and said.boot_id != session.record.boot_id:
        yield f"{server} has not yet reported whether it is ready"
    for group in _wanted(snapshot, snapshot.specs.groups):
        if server not in snapshot.specs.servers_of(group):
            continue
        if (lack := lacking(snapshot, group).get(server)) is not None:
            yield f"{server} is not ready for group {group}: {lack}"


def about_copies(snapshot: Snapshot) -> Iterator[str]:
    """Yield a message for each mirrored disk that is not in sync."""
    for group in _wanted(snapshot, snapshot.specs.groups):
        behind = missing_copies(snapshot, group, snapshot.specs.servers_of(group))
        yield from (
            f"{server} lacks the current data of {missing}" for server, missing in behind.items()
        )


def about_groups(snapshot: Snapshot, groups: Iterable[str]) -> Iterator[str]:
    """Yield a message for each of these groups that should be online but is not fully running."""
    for group in _wanted(snapshot, groups):
        server = online_on(snapshot, group)
        if server is None or snapshot.ownerships[group].record.releasing:
            yield f"group {group} is not online"
        elif group in snapshot.specs.cloned and (why := why_no_restart(snapshot, group)):
            yield why
        elif retries := snapshot.group_status[server, group].retries:
            yield f"resource {retries[0].resource} cannot start: {retries[0].reason}"


def about_quorum(snapshot: Snapshot, server: str) -> Iterator[str]:
    """Yield the reasons why the cluster would lose its quorum without this server."""
    if slot_open(snapshot) or any(about_to_be_fenced(snapshot)):
        yield "a server is being fenced"
    if (other := partner(snapshot, server)) is not None:
        is_enough = spare_replaces if is_leaving(snapshot, server) else spare_can_replace
        if not is_enough(snapshot, server) or standing(snapshot, other) is not Standing.ONLINE:
            yield f"the store would lose its quorum: {other} does not have the spare vote"
        return
    members, servers = snapshot.store_members, snapshot.specs.servers
    answering = sum(m.server != server and m.answered_at is not None for m in members)
    if answering * 2 <= len(members):
        yield f"the store would lose its quorum without {server} (other members up: {answering})"
    online = sum(name != server and standing(snapshot, name) is Standing.ONLINE for name in servers)
    if online * 2 <= len(servers):
        yield f"the other servers would have no majority without {server} (online: {online})"


def about_moves(snapshot: Snapshot, server: str) -> Iterator[str]:
    """Yield a message for each group on the server that no other server can take."""
    for group in leading_groups(snapshot, server):
        if not destinations(snapshot, group, server):
            yield f"no other server can run group {group}; use --stop-groups to stop it instead"


def leading_groups(snapshot: Snapshot, server: str) -> list[str]:
    """Return the server's groups, except those whose placement follows a colocated group."""
    here = [group for group in groups_on(snapshot, server) if group in snapshot.specs.groups]
    leaders = snapshot.specs.relations.leader
    return [g for g in here if not followed(snapshot, g) and leaders.get(g) not in here]


def destinations(snapshot: Snapshot, group: str, server: str) -> set[str]:
    """Return the servers that are ready to take over the group when `server` is drained."""
    party = (group, *followers_on(snapshot, group, server))
    unready = {other for name in party for other in lacking(snapshot, name)}
    return set(drain_targets(snapshot, group, server)) - unready


def _wanted(snapshot: Snapshot, groups: Iterable[str]) -> Iterator[str]:
    for group in sorted(groups):
        owned = snapshot.ownerships.get(group)
        is_own = group in snapshot.specs.groups and not followed(snapshot, group)
        if is_own and owned is not None and owned.record.wanted is Wanted.ONLINE:
            yield group
