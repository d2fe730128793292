"""Makes a group wait for the instances and groups that it needs, and leave when they fail."""

from dataclasses import replace

from reconciler.decide.ownership.case import GroupCase, GroupPlan, verdict_of
from reconciler.decide.ownership.placement import candidates, choose
from reconciler.decide.ownership.relations import online_on
from reconciler.decide.ownership.selection import mismatches
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records import Candidate, Cause, CauseCode, Ownership, Phase
from reconciler.decide.roles import instances
from reconciler.decide.roles.by_hand import owner_waits_for, switched_to
from reconciler.decide.roles.election import forced_start, why_election_is_unsafe
from reconciler.decide.roles.first_primary import found_on, why_admin_chooses
from reconciler.decide.roles.unchecked import lasting, unchecked_words
from reconciler.decide.snapshot import Snapshot
from reconciler.decide.wall_time import clock_time

ELECTION_S = 60.0
"""How long a group counts as starting while its resource agents give no server a score."""


def starting_on(snapshot: Snapshot, group: str) -> list[str]:
    """Return the group's servers on which an instance that it needs is still starting."""
    needed = instances.needed_by(snapshot, group)
    servers = snapshot.specs.servers_of(group) if needed else ()
    tests = instances.is_starting, instances.is_being_promoted
    return [s for s in servers if any(test(snapshot, one, s) for one in needed for test in tests)]


def wait_for_instances(
    case: GroupCase, cause: Cause, found: tuple[Candidate, ...], *, is_cold: bool
) -> GroupPlan | None:
    """Return a plan that delays the grant because of instances; None if it need not wait.

    A cold start waits for all of them, up to `startupBarrier`, because the slowest one may have the
    newest data. Any other start waits only while no server is eligible.
    """
    snapshot, group, since = case.snapshot, case.name, case.waits_since_wall
    starting, is_possible = starting_on(snapshot, group), choose(found) is not None
    if is_possible:
        until = since + snapshot.specs.cluster.spec.startup_barrier
        if not (is_cold and starting) or snapshot.wall >= until:
            return None
    elif not starting:
        until = since + ELECTION_S
        is_forced = case.operation is not None and case.operation.forced
        needs_admin = not is_forced and why_admin_chooses(snapshot, group)
        if needs_admin or not _is_electing(snapshot, group) or snapshot.wall >= until:
            return None
    else:
        until = 0.0
    what = f"the instances on {', '.join(starting)} to start" if starting else "a promotion score"
    text = f"waiting for {what} since {clock_time(since)}"
    verdict = verdict_of(case, Phase.STARTING, (cause.text, text), found)
    wake_at = snapshot.now + until - snapshot.wall if until else None
    return GroupPlan(
        verdict=verdict.model_copy(update={"waits_since_wall": since}), wake_at=wake_at
    )


def _is_electing(snapshot: Snapshot, group: str) -> bool:
    """Return whether instances run that a resource agent may still promote or give a score."""
    if instances.has_one_primary(snapshot, group) and len(instances.primaries(snapshot, group)) > 1:
        return False  # no score would help
    if why_election_is_unsafe(snapshot, group) or lasting(snapshot, group):
        return False
    return any(
        instances.role_of(snapshot, needed, server) == "replica"
        for needed in instances.needed_by(snapshot, group)
        for server in snapshot.specs.servers_of(needed)
    )


def missing_partner(snapshot: Snapshot, group: str) -> str | None:
    """Return a group without which this one must not start (`whenStopped: stop`), if any."""
    for other in snapshot.specs.groups[group].spec.stops_with:
        if online_on(snapshot, other) is None or snapshot.ownerships[other].record.releasing:
            return other
    return None


def partner_epochs(snapshot: Snapshot, group: str) -> dict[str, int] | None:
    others = snapshot.specs.groups[group].spec.stops_with
    return {name: snapshot.ownerships[name].record.epoch for name in others} or None


def stopped_partner(snapshot: Snapshot, record: Ownership) -> Cause | None:
    """Explain why a running group must stop with another one; None if it need not."""
    for other in snapshot.specs.groups[record.group].spec.stops_with:
        if not runs(snapshot, other) or snapshot.ownerships[other].record.releasing:
            return Cause(f"group {other} has stopped")
        epoch = snapshot.ownerships[other].record.epoch
        if (record.started_after or {}).get(other, epoch) != epoch:
            return Cause(f"group {other} was restarted")
    return None


def unsuitable_owner(case: GroupCase, record: Ownership) -> Cause | GroupPlan | None:
    """Decide whether the group leaves its owner because of an instance or a placement rule.

    Return a `Cause` if it must move, a `GroupPlan` if it has to stay, and None if the owner suits.
    """
    snapshot, group, owner = case.snapshot, case.name, record.owner or ""
    is_primary = instances.has_one_primary(snapshot, group)
    if (chosen := switched_to(snapshot, group)) is not None:
        return Cause(f"{chosen} was promoted by hand in maintenance mode")
    if (unseen := owner_waits_for(snapshot, group)) is not None:
        return Cause(unchecked_words(unseen), CauseCode.UNCHECKED)
    if not record.is_forced and (doubt := why_admin_chooses(snapshot, group)):
        advice = f"stop the group, and choose its primary with `{forced_start(group)}`"
        command = f"clusterctl stop group/{group}"
        return GroupPlan(verdict=verdict_of(case, Phase.BLOCKED, (doubt, advice), (), command))
    if is_primary and (instances.score(snapshot, group, owner) or 0.0) < 0:
        return Cause(f"on {owner}, {instances.why_unpromotable(snapshot, group, owner)}")
    needed = instances.needed_by(snapshot, group)
    due = [name for name in needed if instances.next_to_restart(snapshot, name) == owner]
    down = {name: why for name in needed if (why := instances.why_down(snapshot, name, owner))}
    reasons = [*down.values(), *mismatches(snapshot, group, owner, "require")]
    reasons += [
        f"the instance of group {name} restarts {instances.restart_reason(snapshot, name, owner)}"
        for name in due
    ]
    if not record.is_forced and (first := found_on(snapshot, group)) and owner not in first:
        reasons.append(f"the instance is not the primary that was found on {first[0]}")
    if not reasons:
        return None
    text = f"on {owner}, {reasons[0].removesuffix(' there')}"
    found = candidates(snapshot, group, replace(case.placing(owner), failover=True))
    is_automatic = case.spec.failover.mode in ("auto", "dynamic")
    has_target = any(one.eligible and one.server != owner for one in found)
    if is_automatic and (has_target or (is_primary and group in (*down, *due))):
        return Cause(text)
    stays = "no other server can run it" if is_automatic else "its failover is not automatic"
    reason = f"{text}; the group stays there, because {stays}"
    return GroupPlan(verdict=verdict_of(case, Phase.ONLINE, (reason,), found))
