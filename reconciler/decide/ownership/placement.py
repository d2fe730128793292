"""Ranks the servers on which a group may run, and gives the reason for each rank.

A server is eligible if the group lists it, it has a session, it is neither suspected nor being
fenced, and it has all data of the group's mirrored disks. It must also satisfy the rules for
colocation, anti-affinity, labels and required exclusion, and have the healthy instances that the
group needs. With the choice `stable`, the group must not have failed there recently.
A running group does not move to a server where it would lose an address.

Eligible servers are sorted by these criteria, in order: promotion score, reachable addresses,
readiness, healthy monitors, the previous owner's server group, preferred groups and labels,
exclusion, the fewest groups (only for `dynamic`), and the position in the group's server list.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property

from reconciler.decide.memo import memoized
from reconciler.decide.mirrors.eligibility import missing_copies
from reconciler.decide.mirrors.hybrid import held_back
from reconciler.decide.ownership.addresses import cut_off, restores, why_cut_off, would_lose
from reconciler.decide.ownership.readiness import lacking
from reconciler.decide.ownership.relations import (
    Places,
    drawbacks,
    left_behind,
    places_of,
    ruled_out,
)
from reconciler.decide.ownership.retry import recent_failures
from reconciler.decide.ownership.selection import mismatches
from reconciler.decide.records import Candidate, Failure, MonitorState
from reconciler.decide.roles.by_hand import why_passed_over
from reconciler.decide.roles.election import why_not_elected
from reconciler.decide.roles.first_primary import why_not_first
from reconciler.decide.roles.instances import has_one_primary, ruled_out_by_instances, score
from reconciler.decide.servers.agent_hold import hold_of
from reconciler.decide.servers.drain import awaits_update, cordon_of, takes_back
from reconciler.decide.servers.health import illness_of
from reconciler.decide.servers.membership import Standing, named_in_slot, session_of, standing
from reconciler.decide.servers.other_managers import armed_claim
from reconciler.decide.snapshot import Snapshot
from reconciler.decide.wall_time import clock_time
from specs.group import GroupSpec
from specs.instances import is_instance

EXCLUSIVE = ("prefer", "require")


class Owners:
    """Tracks the owner of each group during one decision, starting from the stored records.

    A group that is being released still counts for its owner. Nothing is computed until a group has
    to be placed.
    """

    def __init__(self, snapshot: Snapshot) -> None:
        self._snapshot = snapshot

    @cached_property
    def of(self) -> dict[str, str]:
        stored = self._snapshot.ownerships.items()
        return {name: owner for name, each in stored if (owner := each.record.owner) is not None}

    @cached_property
    def _load(self) -> Counter[str | None]:
        return Counter(owner for name, owner in self.of.items() if not is_instance(name))

    @cached_property
    def _exclusive(self) -> list[str]:
        groups = self._snapshot.specs.groups
        return sorted(name for name in groups if _exclusion(self._snapshot, name) in EXCLUSIVE)

    def note(self, group: str, owner: str | None) -> None:
        """Record the group's planned owner, so that later placements take it into account."""
        if is_instance(group):
            return
        self._load[owner] += 1
        self._load[self.of.pop(group, None)] -= 1
        if owner:
            self.of[group] = owner

    def load_beside(self, group: str, server: str) -> int:
        """Return how many groups other than `group` the server owns."""
        return self._load[server] - (self.of.get(group) == server)

    def exclusive_beside(self, group: str, server: str) -> Iterator[str]:
        """Yield the server's other groups that have an `exclusion` setting, sorted by name."""
        return (name for name in self._exclusive if name != group and self.of.get(name) == server)


@dataclass(frozen=True, slots=True)
class Placing:
    """The inputs for choosing a server for a group, apart from the state of the servers.

    `planned` maps each group to its owner after this decision, and `places` gives the locations of
    related groups. If either is None, the stored records are used. `leaving` is the server that has
    just released the group on its own initiative. `previous` is the last owner, which the rule
    about failover across server groups refers to. An operator's request overrides that rule and
    past failures.

    `failover` enables load balancing for the mode `dynamic`. `spotless` rejects servers with a
    faulty monitor. `again` means that the group has failed on all servers. Failures then exclude no
    server, and the server whose failure is oldest comes first. `instances` is False if the
    group's instances are still to be started. `forced` is the server that an admin has chosen
    although it may lack a lost primary's last commits.
    """

    planned: Owners | None = None
    places: Places | None = None
    failures: Sequence[Failure] = ()
    leaving: str | None = None
    previous: str | None = None
    by_operator: bool = False
    failover: bool = False
    spotless: bool = False
    again: bool = False
    instances: bool = True
    forced: str | None = None


def server_group_of(snapshot: Snapshot, group: GroupSpec, server: str) -> str | None:
    """Return the first of the group's server groups that contains this server."""
    for name in group.server_groups or ():
        server_group = snapshot.specs.server_groups.get(name)
        if server_group is not None and server in server_group.spec.servers:
            return name
    return None


@memoized
def availability(snapshot: Snapshot, server: str) -> str | None:
    """Explain why no group can be placed on this server now; None if one can."""
    return _unavailable(snapshot, server, despite_drain=False)


def _unavailable(snapshot: Snapshot, server: str, *, despite_drain: bool) -> str | None:
    if server not in snapshot.specs.servers:
        return "not in the specs"
    if server in snapshot.specs.witnesses:
        return "a witness"
    if named_in_slot(snapshot, server):
        return "being fenced"
    if (hold := hold_of(snapshot, server)) is not None:
        return f"its agent may be stopped (agent hold) until {clock_time(hold.until_wall)}"
    if not despite_drain and (cordon := cordon_of(snapshot, server)) is not None:
        return "drained until its next boot" if cordon.boot_id else "drained"
    if server == snapshot.me and not snapshot.peers.pulse_alive:
        return "heartbeat daemon not running"
    where = standing(snapshot, server)
    if where is not Standing.ONLINE:
        return where.value
    peer = snapshot.peers.peers.get(server)
    session = session_of(snapshot, server)
    if server == snapshot.me or session is None:
        return None
    boot_id = session.record.boot_id
    is_other_boot_heard = peer is not None and peer.boot_id not in (None, boot_id)
    if is_other_boot_heard or (server, boot_id) in _ended_boots(snapshot):
        return "rebooted, and has no store session yet"
    return None


@memoized
def _ended_boots(snapshot: Snapshot) -> frozenset[tuple[str, str]]:
    """Return the servers and boots whose groups a later boot has released.

    Without heartbeats, nothing else shows that such a boot's session is outdated.
    """
    return frozenset(
        (release.record.server, owned.record.boot_id)
        for group, release in snapshot.releases.items()
        if (owned := snapshot.ownerships.get(group)) is not None
        and (owned.record.owner, owned.record.epoch)
        == (release.record.server, release.record.epoch)
        and owned.record.boot_id != release.record.boot_id
    )


@memoized
def _as_stored(snapshot: Snapshot) -> tuple[Owners, Places]:
    return Owners(snapshot), places_of(snapshot)


def candidates(snapshot: Snapshot, group: str, placing: Placing) -> tuple[Candidate, ...]:
    """Return a `Candidate` for each of the group's servers, with the reason for its rank.

    Eligible servers come first, in order of preference.
    """
    listed = snapshot.specs.servers_of(group)
    choice = _Choice(snapshot, group, placing, listed)
    ranked = [choice.judge(place, server) for place, server in enumerate(listed)]
    ranked.sort(key=lambda item: item[0])
    return tuple(candidate for _, candidate in ranked)


class _Choice:
    """Ranks the servers for one group, and holds the inputs that are common to all of them."""

    def __init__(
        self, snapshot: Snapshot, group: str, placing: Placing, listed: Sequence[str]
    ) -> None:
        self._snapshot, self._group, self._placing = snapshot, group, placing
        spec = self._spec = snapshot.specs.groups[group].spec
        previous = placing.previous
        self._planned = _as_stored(snapshot)[0] if placing.planned is None else placing.planned
        self._places = _as_stored(snapshot)[1] if placing.places is None else placing.places
        self._home = server_group_of(snapshot, spec, previous) if previous else None
        self._dynamic = spec.failover.mode == "dynamic"
        watched = self._dynamic or spec.failover.choice == "stable"
        self._sick = faulty_monitors(snapshot, group) if watched else {}
        self._uncopied = missing_copies(snapshot, group, listed)
        self._unready = lacking(snapshot, group)
        # These moves began because the followers can come along, so their requirements count too.
        self._is_cut_off = bool(cut_off(snapshot, group, previous))
        self._takes_along = self._is_cut_off or cordon_of(snapshot, previous or "") is not None
        followers = snapshot.specs.relations.followers.get(group, ()) if self._takes_along else ()
        self._unready_to_follow = {name for one in followers for name in lacking(snapshot, one)}

    def _is_away(self, server: str) -> bool:
        home = self._home
        return home is not None and server_group_of(self._snapshot, self._spec, server) != home

    def _why_not(self, server: str) -> str | None:
        """Explain which mandatory placement rule excludes the server; None if none does."""
        snapshot, group, placing, planned = (
            self._snapshot,
            self._group,
            self._placing,
            self._planned,
        )
        obstacle = availability(snapshot, server)
        if obstacle is not None and takes_back(snapshot, server, group):
            obstacle = _unavailable(snapshot, server, despite_drain=True)
        if obstacle is None and (claim := armed_claim(snapshot, group)):
            obstacle = str(claim)
        if obstacle is None and server in self._uncopied:
            obstacle = str(self._uncopied[server])
        asked, faulty = placing.by_operator, self._sick.get(server)
        obstacle = obstacle or held_back(snapshot, group, server, planned.of, by_operator=asked)
        obstacle = obstacle or ruled_out(snapshot, group, server, self._places)
        obstacle = obstacle or next(iter(mismatches(snapshot, group, server, "require")), None)
        if placing.instances:
            is_forced = server == placing.forced
            obstacle = obstacle or why_passed_over(snapshot, group, server, is_forced=is_forced)
            obstacle = obstacle or ruled_out_by_instances(snapshot, group, server)
            obstacle = obstacle or why_not_first(snapshot, group, server, is_forced=is_forced)
        if placing.instances and server != placing.forced:
            obstacle = obstacle or why_not_elected(snapshot, group, server)
        obstacle = obstacle or would_lose(snapshot, group, server)
        obstacle = obstacle or _obstacle(snapshot, group, placing, server, planned, faulty)
        if obstacle is None and not asked and self._is_away(server):
            forbid = self._spec.failover.across_server_groups == "forbid"
            obstacle = f"outside server group {self._home}" if forbid else None
        return obstacle

    def judge(self, place: int, server: str) -> tuple[tuple[float, ...], Candidate]:
        """Return the server's sort key (lower is better) and its `Candidate` with the reason.

        `place` is the server's position in the group's server list.
        """
        snapshot, group, placing, spec = self._snapshot, self._group, self._placing, self._spec
        obstacle, faulty, unready = self._why_not(server), self._sick.get(server), self._unready
        illness = illness_of(snapshot, server)
        minds = spec.exclusion in EXCLUSIVE
        shared = next(self._planned.exclusive_beside(group, server), None) if minds else None
        load = self._planned.load_beside(group, server) if self._dynamic else 0
        lost = cut_off(snapshot, group, server)
        against = drawbacks(snapshot, group, server, self._places)
        against += mismatches(snapshot, group, server, "prefer")
        points = score(snapshot, group, server) if has_one_primary(snapshot, group) else None
        last = max((f.at_wall for f in placing.failures if f.server == server), default=0.0)
        rank = (
            int(obstacle is not None),
            last if placing.again else 0.0,
            -(points or 0.0),
            int(self._is_cut_off and not restores(snapshot, group, placing.previous, server)),
            len(lost),
            int(
                self._takes_along and left_behind(snapshot, group, server, self._places) is not None
            ),
            int(server in unready),
            int(server in self._unready_to_follow),
            int(illness is not None),
            int(faulty is not None),
            int(self._is_away(server) and spec.failover.across_server_groups == "prefer-same"),
            len(against),
            int(shared is not None),
            int(awaits_update(snapshot, server)),
            load if placing.failover else 0,
            place,
        )
        reason = obstacle or "; ".join(
            text
            for text in (
                f"promotion score {points:g}" if points is not None else "",
                f"preference {place + 1}",
                f"runs {load} other group{'' if load == 1 else 's'}" if self._dynamic else "",
                f"but {why_cut_off(snapshot, server, lost[0])}" if lost else "",
                f"but not ready: {unready[server]}" if server in unready else "",
                f"but {faulty}" if faulty else "",
                f"but unhealthy ({illness})" if illness and not faulty else "",
                *(f"but {drawback}" for drawback in against),
                f"but it also runs group {shared}" if shared else "",
                "but it is still to be updated" if awaits_update(snapshot, server) else "",
            )
            if text
        )
        return rank, Candidate(server=server, eligible=obstacle is None, reason=reason)


def _obstacle(
    snapshot: Snapshot,
    group: str,
    placing: Placing,
    server: str,
    planned: Owners,
    faulty: str | None,
) -> str | None:
    """Explain why an online server with current data cannot run the group; None if it can."""
    spec = snapshot.specs.groups[group].spec
    if spec.exclusion == "require":
        for name in planned.exclusive_beside(group, server):
            if _exclusion(snapshot, name) == "require":
                return f"reserved for group {name} (exclusion)"
    if placing.by_operator or placing.again:
        return None
    if server == placing.leaving:
        return "the group has just failed there"
    recent = recent_failures(placing.failures, spec.failover.window, snapshot.wall)
    failed = next((f for f in reversed(recent) if f.server == server), None)
    if failed is not None and spec.failover.choice == "stable":
        return f"the group failed there: {failed.reason}"
    return faulty if placing.spotless else None


def faulty_monitors(snapshot: Snapshot, group: str) -> dict[str, str]:
    """Return a message, by server, for each faulty monitor of the group or of the server itself."""
    targets = {f"group/{group}", "all-groups", "server"}
    targets |= {f"resource/{name}" for name in snapshot.specs.resources_of(group)}
    if (cloned := snapshot.specs.cloned.get(group)) is not None:
        targets |= {f"resource/{name}" for name in cloned.resources}
    found: dict[str, str] = {}
    faulty = _faulty_by_target(snapshot)
    for server, name in sorted(key for target in targets for key in faulty.get(target, ())):
        status = snapshot.monitor_status[server, name]
        why = f": {status.reason}" if status.reason else ""
        found.setdefault(server, f"monitor {name} is {status.state.value} there{why}")
    return found


@memoized
def _faulty_by_target(snapshot: Snapshot) -> dict[str | None, list[tuple[str, str]]]:
    found: dict[str | None, list[tuple[str, str]]] = {}
    bad = (MonitorState.FAULTY, MonitorState.PARKED)
    for (server, name), status in snapshot.monitor_status.items():
        if status.state in bad and (monitor := snapshot.specs.monitors.get(name)) is not None:
            found.setdefault(monitor.spec.target, []).append((server, name))
    return found


def _exclusion(snapshot: Snapshot, group: str) -> str:
    found = snapshot.specs.groups.get(group)
    return found.spec.exclusion if found else "none"


def rivals(snapshot: Snapshot, group: str) -> tuple[str, ...]:
    """Return the groups that must not share a server with this group.

    The transaction that grants the group checks that they have not moved.
    """
    if _exclusion(snapshot, group) != "require":
        return ()
    others = (name for name in sorted(snapshot.specs.groups) if name != group)
    return tuple(name for name in others if _exclusion(snapshot, name) == "require")


def choose(found: Sequence[Candidate], requested: str | None = None) -> Candidate | None:
    """Return the first eligible candidate, or None if there is none.

    If `requested` names a server, only that server is considered.
    """
    for candidate in found:
        if candidate.eligible and (requested is None or candidate.server == requested):
            return candidate
    return None
