"""Moves a group away from a server on which clients cannot reach its floating address.

Invariants: the owner stops and releases the group, as in any planned move; a group is stopped only
for a server that is known to be better and able to run it; if the group stays, its verdict always
reports the unreachable address.
"""

from dataclasses import replace

from reconciler.decide.actions import Reason
from reconciler.decide.mirrors import tail
from reconciler.decide.mirrors.eligibility import side_of
from reconciler.decide.ownership import addresses
from reconciler.decide.ownership.case import GroupCase, GroupPlan, verdict_of
from reconciler.decide.ownership.departures import followers_on, splits
from reconciler.decide.ownership.placement import candidates, choose
from reconciler.decide.ownership.readiness import lacking
from reconciler.decide.ownership.retry import recent_failures
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records import Candidate, Cause, CauseCode, Ownership, Phase, Verdict
from reconciler.decide.servers.membership import session_of
from reconciler.decide.servers.pause import pause_of_group
from reconciler.decide.servers.reach import losses


def escape(case: GroupCase) -> Cause | None:
    """Return the cause for moving a group whose floating address is unreachable, or None."""
    snapshot, owner = case.snapshot, case.owner or ""
    lost = addresses.cut_off(snapshot, case.name, owner)
    if not lost or not addresses.moves_by_itself(snapshot, case.name):
        return None
    best = choose(_candidates(case))
    if best is None or not _is_better(case, best.server) or _is_out_of_touch(case):
        return None
    return Cause(addresses.why_cut_off(snapshot, owner, lost[0]), CauseCode.CUT_OFF)


def _is_out_of_touch(case: GroupCase) -> bool:
    """Return whether the owner's heartbeats have stopped on all network paths.

    Such an owner cannot report a lost link. It would see a request to release the group only after
    its networks are back, and would then stop the group needlessly.
    """
    snapshot, owner = case.snapshot, case.owner or ""
    peer = snapshot.peers.peers.get(owner)
    if peer is None or owner in losses(snapshot):
        return False
    networks = {one.name for one in snapshot.specs.cluster.spec.networks}
    return all(
        path.missed >= snapshot.specs.timing.heartbeat_misses
        for name, path in peer.paths.items()
        if name in networks
    )


def _candidates(case: GroupCase) -> tuple[Candidate, ...]:
    """Return the candidate servers for the group, in the order in which they would be chosen."""
    return candidates(case.snapshot, case.name, replace(case.placing(case.owner), failover=True))


def _is_better(case: GroupCase, server: str) -> bool:
    snapshot, owner = case.snapshot, case.owner or ""
    failures = recent_failures(case.failures, case.spec.failover.window, snapshot.wall)
    party = (case.name, *followers_on(snapshot, case.name, owner))
    return (
        addresses.restores(snapshot, case.name, owner, server)
        and server not in lacking(snapshot, case.name)
        and all(failure.server != server for failure in failures)
        and splits(snapshot, case.name, server) is None
        and all(_mirrors_follow(case, group, server) for group in party)
        and not _may_lose_writes(case, server)
    )


def _may_lose_writes(case: GroupCase, server: str) -> bool:
    """Return whether moving the group to `server` could lose writes of an asynchronous mirror.

    The risk exists if the primary runs an older agent. If replication and the store both fail
    during the stop, that agent releases the group without its last writes. During a network fault
    this is too likely for an automatic move.
    """
    snapshot, owner = case.snapshot, case.owner or ""
    session = session_of(snapshot, owner)
    if session is not None and tail.FEATURE in session.record.features:
        return False
    return any(
        (mirror := resource.spec.mirror()) is not None
        and mirror.asynchronous
        and side_of(snapshot, resource, server) != side_of(snapshot, resource, owner)
        for group in (case.name, *followers_on(snapshot, case.name, owner))
        for resource in snapshot.specs.resources_of(group).values()
    )


def _mirrors_follow(case: GroupCase, group: str, server: str) -> bool:
    """Return whether the group's mirrors can still replicate their last writes to `server`.

    A network fault may also have interrupted replication, before the mirror's record shows it. The
    group would then be stopped for a move to a server that cannot start it.
    """
    snapshot, owner = case.snapshot, case.owner or ""
    lost = addresses.cut_off(snapshot, case.name, owner)
    broken = {snapshot.specs.network_of(one.address) for one in lost}
    for name, resource in snapshot.specs.resources_of(group).items():
        if side_of(snapshot, resource, server) == side_of(snapshot, resource, owner):
            continue
        status, mirror = snapshot.mirror_status.get((owner, name)), resource.spec.mirror()
        if status is not None and not (status.connected and status.stage == "both"):
            return False
        if mirror is not None and mirror.networks and broken.issuperset(mirror.networks):
            return False
    return True


def with_cut_addresses(case: GroupCase, plan: GroupPlan) -> GroupPlan:
    """Add the floating addresses that clients cannot reach to the group's status verdict."""
    snapshot, owner = case.snapshot, case.owner or ""
    if plan.keep_verdict:
        return plan
    stored = snapshot.verdicts.get(case.name)
    before = stored.record.cut_off if stored else ""
    if not (before or losses(snapshot)) or not runs(snapshot, case.name):
        return plan
    if before and session_of(snapshot, owner) is None:
        # Reports about the owner end with its session, which does not show that the loss is over.
        kept = plan.verdict or verdict_of(case, Phase.ONLINE, ())
        known = {"cut_off": before, "reasons": tuple(dict.fromkeys((*kept.reasons, before)))}
        return replace(plan, verdict=kept.model_copy(update=known))
    own = addresses.own_addresses(snapshot, case.name)
    lost = [one for one in own if addresses.reach(snapshot, owner, one).is_cut_off]
    if not lost:
        return plan
    texts = tuple(addresses.why_cut_off(snapshot, owner, one) for one in lost)
    record = plan.ownership.record if plan.ownership else case.record
    is_leaving = plan.leaves or (isinstance(record, Ownership) and record.releasing)
    verdict = plan.verdict or verdict_of(case, Phase.ONLINE, ())
    changes: dict[str, object] = {"cut_off": texts[0]}
    if not is_leaving and not verdict.reasons:
        texts = (*texts, _why_it_stays(case))
        changes["candidates"] = _candidates(case)
    changes["reasons"] = tuple(dict.fromkeys((*texts, *verdict.reasons)))
    return replace(plan, verdict=verdict.model_copy(update=changes))


def _why_it_stays(case: GroupCase) -> str:
    if pause_of_group(case.snapshot, case.name) is not None:
        return "the group is not moved in maintenance mode"
    if not addresses.moves_by_itself(case.snapshot, case.name):
        return "the group is not moved, because its failover is manual"
    best = choose(_candidates(case))
    if best is not None and _may_lose_writes(case, best.server):
        return "the group is not moved: its older agent may lose asynchronous mirror writes"
    return "the group is not moved until a server that clients can reach is able to run it"


def cut_off_event(group: str, old: Verdict | None, new: Verdict | None) -> Reason | None:
    """Return the event to emit when an address becomes unreachable, or reachable again."""
    before, now = (old.cut_off if old else ""), (new.cut_off if new else "")
    if now and not before:
        return Reason.of("address_cut_off", group=group, reason=now)
    return Reason.of("address_cut_off_ended", group=group) if before and not now else None
