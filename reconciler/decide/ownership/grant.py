"""Gives a group without an owner to the best candidate, or explains why there is none.

Invariant: each assignment (grant) starts a new epoch. Its transaction checks that the new owner's
store session is unchanged.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, replace

from reconciler.decide.actions import Reason
from reconciler.decide.mirrors.eligibility import missing_copies
from reconciler.decide.mirrors.hybrid import followed, next_epoch
from reconciler.decide.mirrors.identity import awaits_engines
from reconciler.decide.ownership.case import (
    GroupCase,
    GroupPlan,
    ownership_write,
    verdict_of,
    waiting,
)
from reconciler.decide.ownership.departures import about_to_stop, ahead_of_leader
from reconciler.decide.ownership.drained_copy import drained_copy
from reconciler.decide.ownership.final_actions import failure_limit, needs_backoff
from reconciler.decide.ownership.instance_needs import (
    missing_partner,
    partner_epochs,
    wait_for_instances,
)
from reconciler.decide.ownership.lost_elections import election_loser, lost_elections, next_election
from reconciler.decide.ownership.placement import Placing, availability, candidates, choose
from reconciler.decide.ownership.question import ask
from reconciler.decide.ownership.relations import ruled_out
from reconciler.decide.ownership.retry import next_try
from reconciler.decide.ownership.waits import started_without, wait_to_start, waits_in_vain
from reconciler.decide.ownership.withheld import stopped_by_operator, stopped_with, withheld_for
from reconciler.decide.records import (
    Candidate,
    Cause,
    CauseCode,
    Failure,
    FailureKind,
    OperationKind,
    Ownership,
    Phase,
    Proof,
    Verdict,
    Wanted,
)
from reconciler.decide.roles.by_hand import marked
from reconciler.decide.roles.election import (
    forced_start,
    why_election_is_unsafe,
    why_last_primary_is_refused,
)
from reconciler.decide.roles.first_primary import advice_for_first
from reconciler.decide.roles.instances import (
    has_one_primary,
    needed_by,
    primaries,
    why_group_is_stopped,
)
from reconciler.decide.roles.unchecked import has_crashed, lasting, may_be_given_up, unchecked_words
from reconciler.decide.servers.expiry import granted_terms
from reconciler.decide.servers.first_start import FROM_BACKUP
from reconciler.decide.servers.membership import (
    Standing,
    session_of,
    standing,
)
from reconciler.decide.servers.other_managers import claim_on
from reconciler.decide.servers.proofs import proof_of_last_owner, proof_of_stop
from reconciler.decide.servers.store_life import first_epoch
from reconciler.decide.snapshot import Snapshot, resource_digest
from reconciler.decide.wall_time import clock_time
from specs.instances import is_instance, plain_name


def park(case: GroupCase, record: Ownership, cause: Cause, *, wanted: Wanted) -> GroupPlan:
    """Leave the group without an owner, because it was stopped or has failed too often."""
    proof = proof_of_stop(case.snapshot, record) or Proof.NONE
    # The owner's report ends now, and the next start or promotion must not count as the first one.
    if record.owner and has_one_primary(case.snapshot, case.name):
        record = record.model_copy(update={"proven": proven_resources(case.snapshot, record)})
    elif record.owner and record.proven is not None and not record.left_on:
        # Only add to it: `forget_deleted` decides what remains of a deleted resource.
        deleted = dict.fromkeys(_deleted_since_start(case, record.owner), "")
        proven = deleted | record.proven | (proven_resources(case.snapshot, record) or {})
        record = record.model_copy(update={"proven": proven})
    new = record.model_copy(
        update={
            "owner": None,
            "proof": proof,
            "wanted": wanted,
            "releasing": False,
            **cause.fields(),
            "previous_owner": record.owner or record.previous_owner,
            "since_wall": case.snapshot.wall,
            "asked_wall": 0.0,
            "operation": case.operation.id if case.operation else "",
        }
    )
    parked = replace(case, record=new)
    verdict = unowned_verdict(parked, new)
    reason = Reason.of("group_parked", group=case.name, epoch=record.epoch, reason=cause.text)
    write = ownership_write(case.snapshot, case.keys, case.name, new, reason)
    return GroupPlan(ownership=write, verdict=verdict)


def _deleted_since_start(case: GroupCase, owner: str) -> list[str]:
    """Return the resources that the owner has run, and that no longer exist."""
    status = case.snapshot.group_status.get((owner, case.name))
    return sorted(status.proven.keys() - case.snapshot.specs.resources.keys()) if status else []


def unowned_verdict(case: GroupCase, record: Ownership) -> Verdict:
    start = f"clusterctl start group/{case.name}"
    if record.cause_code is CauseCode.OTHER_MANAGER:
        start = f"clusterctl adopt {case.name} --dry-run"
    if record.left_on:
        reasons = (record.cause, f"the group may run on {record.left_on}, outside the cluster")
        return verdict_of(case, Phase.OFFLINE, reasons, (), f"clusterctl adopt {case.name}")
    if record.wanted is Wanted.OFFLINE:
        return verdict_of(case, Phase.OFFLINE, (record.cause or "stopped",), next_command=start)
    clear = f"clusterctl clear group/{case.name}"
    return verdict_of(case, Phase.FAILED, (record.cause,), next_command=clear)


def first_start(case: GroupCase) -> GroupPlan:
    by_operator = case.operation is not None
    new = Ownership(group=case.name, epoch=0, proven={})
    if (claimed := _left_to_other_manager(case)) is not None:
        return claimed
    if case.spec.startup == "manual" and not by_operator:
        return GroupPlan(verdict=_manual_startup(case))
    if case.barrier is not None and not by_operator:
        return _wait_for_barrier(case)
    return grant(case, new, Proof.NEVER_OWNED, Cause("first start"))


def _manual_startup(case: GroupCase) -> Verdict:
    start = f"clusterctl start group/{case.name}"
    return verdict_of(case, Phase.OFFLINE, ("startup is manual",), next_command=start)


def _wait_for_barrier(case: GroupCase) -> GroupPlan:
    text = case.barrier or ""
    bypass = "clusterctl barrier bypass"
    verdict = verdict_of(case, Phase.OFFLINE, (text,), next_command=bypass, is_hint=True)
    return GroupPlan(verdict=verdict)


def start_unowned(case: GroupCase, record: Ownership) -> GroupPlan:
    proof = proof_of_last_owner(case.snapshot, record)
    if case.operation is not None and case.operation.kind is OperationKind.START:
        started = Cause("started by an operator")
        return grant(replace(case, failures=()), record, proof, started)
    if record.wanted is Wanted.OFFLINE:
        return GroupPlan(verdict=unowned_verdict(case, record))
    deleted = record.cause_code is CauseCode.DELETED
    if deleted and case.spec.startup == "manual":
        return GroupPlan(verdict=_manual_startup(case))
    if case.barrier is not None:
        return _wait_for_barrier(case)
    if _is_given_up(case) and case.spec.failover.retry == "manual":
        return GroupPlan(verdict=unowned_verdict(case, record))
    # The cause is not carried over: if the group fails after being applied again, that counts.
    cause = Cause("the group was re-created") if deleted else record.because.or_else("start")
    return grant(case, record, proof, cause)


def _is_given_up(case: GroupCase) -> bool:
    """Return whether the group's own failures have reached their limit."""
    return failure_limit(case.snapshot, case.name, case.failures).is_reached


def take_over(case: GroupCase, record: Ownership, proof: Proof) -> GroupPlan:
    """Assign the group to the next server, if any, after its owner was proven to have stopped."""
    starts = case.operation is not None and case.operation.kind is OperationKind.START
    if record.wanted is Wanted.OFFLINE and not starts:
        return park(case, record, record.because.or_else("stopped"), wanted=Wanted.OFFLINE)
    release = case.snapshot.releases.get(case.name)
    failure = _own_failure(case, record)
    if failure is not None and _is_given_up(case):
        times = len(case.failures)
        often = f"failed {times} times, most recently" if times > 1 else "failed"
        text = f"{often} on {failure.server}: {failure.reason}"
        stop = failure_limit(case.snapshot, case.name, case.failures).action == "stop-group"
        return park(case, record, Cause(text), wanted=Wanted.OFFLINE if stop else Wanted.ONLINE)
    code = release.record.cause_code if release is not None else CauseCode.OTHER
    restarted = proof is Proof.RELEASED and code is CauseCode.RESTARTED
    if restarted and case.barrier is not None and case.operation is None:
        return _wait_for_barrier(case)
    leaving = record.owner if failure is not None else None
    return grant(case, record, proof, _takeover_cause(case, record, proof), leaving=leaving)


def _own_failure(case: GroupCase, record: Ownership) -> Failure | None:
    """Return the failure that ended the group's last run, unless it was the loss of a server."""
    last = case.failures[-1] if case.failures else None
    if last is None or last.epoch != record.epoch or last.kind is FailureKind.LOST:
        return None
    return last


def _takeover_cause(case: GroupCase, record: Ownership, proof: Proof) -> Cause:
    owner = record.owner
    if proof is Proof.FENCED:
        return Cause(f"{owner} was fenced")
    if proof is Proof.CONFIRMED:
        return Cause(f"an operator confirmed that {owner} is off")
    if proof is Proof.NONE:
        return Cause(f"{owner} is lost but not proven stopped; the group accepts proof 'none'")
    if proof is Proof.EXPIRED:
        return Cause(f"{owner}'s watchdog deadline has passed, so {owner} has stopped")
    release = case.snapshot.releases.get(case.name)
    return release.record.because if release else Cause("released")


@dataclass(frozen=True, slots=True)
class _Choice:
    """The server chosen for a group, and the earliest time at which it may get the group.

    `partial` means that the group has failed on all servers, so the next owner runs as many of its
    resources as it can.
    """

    found: tuple[Candidate, ...]
    chosen: Candidate | None
    due_wall: float = 0.0
    partial: bool = False


def grant(
    case: GroupCase, record: Ownership, proof: Proof, cause: Cause, leaving: str | None = None
) -> GroupPlan:
    """Assign the group to the best server, or report why that must wait or is impossible."""
    snapshot, operation = case.snapshot, case.operation
    if (claimed := _left_to_other_manager(case)) is not None:
        return claimed
    previous = record.owner or record.previous_owner
    choice = _staying(case, record, proof, _choose(case, record, leaving, previous))
    found, chosen = choice.found, choice.chosen
    if (left := _left_to_operator(case, record, proof, cause, choice)) is not None:
        return left
    if (needs := _wait_for_needs(case, record, proof, cause, found)) is not None:
        return needs
    session = session_of(snapshot, chosen.server) if chosen else None
    if chosen is None or session is None:
        return _no_server(case, cause, found)
    is_asked = operation is not None or case.is_cleared
    lost = Counter[str]() if is_asked else lost_elections(snapshot, record, case.failures)
    due = max(choice.due_wall, next_election(record, lost, chosen.server, snapshot.wall))
    if (later := _not_yet(case, cause, replace(choice, due_wall=due))) is not None:
        return later
    if without := started_without(snapshot, case.name):
        cause = replace(
            cause, text=f"{cause.text}; starting without {without}, which is not online"
        )
    is_forced = operation is not None and operation.forced == chosen.server
    withheld = withheld_for(snapshot, record, chosen.server)
    new = Ownership(
        group=case.name,
        epoch=next_epoch(snapshot, case.name, max(record.epoch, first_epoch(snapshot))),
        owner=chosen.server,
        follows=followed(snapshot, case.name),
        boot_id=session.record.boot_id,
        incarnation=session.record.incarnation,
        stopped_resources=stopped_with(stopped_by_operator(record), withheld),
        on_store_loss=case.spec.on_store_loss,
        **granted_terms(snapshot, case.name, case.spec.on_store_loss, session.record),
        proof=proof,
        **cause.fields(),
        operation=operation.id if operation else "",
        previous_owner=previous,
        since_wall=snapshot.wall,
        candidates=found,
        decided_by=snapshot.me,
        proven=proven_resources(snapshot, record),
        partial=choice.partial,
        withheld=withheld,
        started_after=partner_epochs(snapshot, case.name),
        is_forced=(is_forced and has_one_primary(snapshot, case.name)) or None,
        lost_elections=dict(lost) or None,
    )
    reason = Reason.of(
        "group_granted",
        group=case.name,
        server=chosen.server,
        epoch=new.epoch,
        previous_owner=previous,
        proof=proof.value,
        reason=cause.text,
        candidates=[f"{c.server}: {c.reason}" for c in found],
    )
    verdict = verdict_of(case, Phase.STARTING, (), found) if case.failures else None
    write = ownership_write(snapshot, case.keys, case.name, new, reason)
    return GroupPlan(ownership=write, verdict=verdict)


def park_if_claimed(case: GroupCase) -> GroupPlan | None:
    """Return a plan that keeps a new group stopped because of another manager; None if it may run.

    The group then stays stopped until an operator acts. Otherwise it would start as soon as that
    manager is disarmed, perhaps not on the server where its services still run. This is recorded
    even while nothing may start, because the manager may have ended by then.
    """
    record = case.record or Ownership(group=case.name, epoch=0, proven={}, proof=Proof.NEVER_OWNED)
    is_new = case.record is None or (not record.owner and record.cause_code is CauseCode.DELETED)
    if not is_new or case.operation is not None or is_instance(case.name):
        return None
    if (claim := claim_on(case.snapshot, case.name)) is None:
        return None
    text = f"not started, because {claim.manager} may have started it already"
    return park(case, record, Cause(text, CauseCode.OTHER_MANAGER), wanted=Wanted.OFFLINE)


def _left_to_other_manager(case: GroupCase) -> GroupPlan | None:
    """Return a plan that keeps the group from starting beside another manager; None if it may."""
    if (claim := claim_on(case.snapshot, case.name)) is None:
        return None
    if is_instance(case.name):
        main = case.snapshot.ownerships.get(plain_name(case.name))
        if not claim.is_armed and main and main.record.cause_code is not CauseCode.DELETED:
            return None
    elif not claim.is_armed:
        return None
    advice = claim.refusal(case.name)
    return GroupPlan(
        verdict=verdict_of(case, Phase.BLOCKED, (advice.text,), (), advice.next_command)
    )


def _wait_for_needs(
    case: GroupCase, record: Ownership, proof: Proof, cause: Cause, found: tuple[Candidate, ...]
) -> GroupPlan | None:
    """Return a plan that waits for the group's instances, or for a group that it stops with."""
    snapshot, group = case.snapshot, case.name
    if (other := missing_partner(snapshot, group)) is not None:
        reasons = cause.text, f"the group runs only while group {other} is online"
        look = f"clusterctl why group/{other}"
        return GroupPlan(verdict=verdict_of(case, Phase.OFFLINE, reasons, found, look))
    if not needed_by(snapshot, group):
        return None
    if group in snapshot.specs.cloned and why_group_is_stopped(snapshot, group) is not None:
        # An operator starts the group. Its instances start once it is recorded as wanted.
        started = Cause("started by an operator")
        return GroupPlan(
            park(replace(case, operation=None), record, started, wanted=Wanted.ONLINE).ownership
        )
    session = snapshot.sessions.get(record.owner or "")
    has_rebooted = session is not None and session.record.boot_id != record.boot_id
    # A lost primary's last writes may be only on a replica that is still starting.
    is_lost = has_one_primary(snapshot, group) and proof is not Proof.RELEASED
    is_cold = record.owner is None or has_rebooted or is_lost or _has_waited(case, record)
    return wait_for_instances(case, cause, found, is_cold=is_cold)


def _is_unplanned(case: GroupCase, record: Ownership, proof: Proof) -> bool:
    """Return whether the group lost its server by a fault, not by a request or a graceful stop."""
    # Unless the group is leaving, the record's cause tells how it came to its current owner.
    is_leaving = record.releasing or record.owner is None
    wanted = is_leaving and record.cause_code in (CauseCode.DRAINED, CauseCode.DELETED)
    handed_over = record.releasing and proof is Proof.RELEASED and not _has_waited(case, record)
    had_owner = bool(record.owner or record.previous_owner)
    return had_owner and case.operation is None and not wanted and not handed_over


def _staying(case: GroupCase, record: Ownership, proof: Proof, choice: _Choice) -> _Choice:
    """Return `choice`, changed to the group's last owner if that avoids asking an operator.

    This applies under `failover.mode: ask`, when the last owner was lost and is available again.
    """
    asks = case.spec.failover.mode == "ask" and _is_unplanned(case, record, proof)
    if not asks or _own_failure(case, record) or election_loser(case.snapshot, record):
        return choice
    back = choose(choice.found, record.owner or record.previous_owner)
    return replace(choice, chosen=back or choice.chosen)


def _left_to_operator(
    case: GroupCase, record: Ownership, proof: Proof, cause: Cause, choice: _Choice
) -> GroupPlan | None:
    """Return a plan that waits for an operator if the failover mode requires one; else None."""
    previous, chosen = record.owner or record.previous_owner, choice.chosen
    if chosen is None or chosen.server == previous or not _is_unplanned(case, record, proof):
        return None
    failover = case.spec.failover
    if failover.mode == "ask":
        question = ask(case, record, cause, chosen.server, choice.found)
        if question is not None or not failover.needs_person:
            return question
        unanswered = Cause(f"{cause.text}; no operator approved the failover in time")
        return park(case, record, unanswered, wanted=Wanted.OFFLINE)
    if not failover.needs_person:
        return None
    text = f"{cause.text}; failover is manual"
    if record.owner is None:
        start = f"clusterctl start group/{case.name}"
        return GroupPlan(verdict=verdict_of(case, Phase.FAILED, (text,), choice.found, start))
    return park(case, record, Cause(text), wanted=Wanted.OFFLINE)


def _not_yet(case: GroupCase, cause: Cause, choice: _Choice) -> GroupPlan | None:
    """Return a plan that delays the group's start; None if it may start now.

    The group waits for its retry backoff, or for groups that must start before it.
    """
    if choice.due_wall > case.snapshot.wall:
        return _wait_for_next_try(case, cause, choice)
    if case.operation is not None and case.operation.preempt:
        return None
    if _home(case.record) and waits_in_vain(case.snapshot, case.name):
        return None  # it ran without them before the cluster was stopped
    stopping = about_to_stop(case.snapshot, case.record)
    wait = wait_to_start(case.snapshot, case.name, case.waits_since_wall, stopping)
    if wait is None:
        return None
    phase = Phase.BLOCKED if wait.refused else Phase.OFFLINE
    return waiting(case, phase, cause.text, wait, choice.found)


def _no_server(case: GroupCase, cause: Cause, found: tuple[Candidate, ...]) -> GroupPlan:
    """Return a plan that reports that no server can run the group.

    The report also names the groups whose placement rules exclude an otherwise healthy server.
    """
    command, is_hint = _next_command(case)
    reasons: tuple[str, ...] = (cause.text, "no server can run the group now")
    if (drained := drained_copy(case.snapshot, case.name)) is not None:
        reasons, command, is_hint = (*reasons, drained.reason), drained.command, False
    since = case.waits_since_wall if needed_by(case.snapshot, case.name) else 0.0
    if since:
        reasons = (*reasons, *(f"{one.server}: {one.reason}" for one in found))
    if has_one_primary(case.snapshot, case.name):
        if len(rivals := primaries(case.snapshot, case.name)) > 1:
            text = f"{' and '.join(rivals)} are primaries: demote or stop all but one by hand"
            reasons = (cause.text, text, *reasons[1:])
        if (doubt := why_election_is_unsafe(case.snapshot, case.name)) is not None:
            reasons = (cause.text, doubt, "compare the replicas, and start the most advanced one")
            command, is_hint = forced_start(case.name), False
        if (refusal := why_last_primary_is_refused(case.snapshot, case.name)) is not None:
            reasons = (cause.text, refusal, "unless its data was replaced, restart all instances")
            command = f"clusterctl stop group/{case.name}; clusterctl start group/{case.name}"
        if marked(case.snapshot, case.name):
            command, is_hint = forced_start(case.name), False
        if (first := advice_for_first(case.snapshot, case.name)) is not None:
            reasons, command, is_hint = (*reasons, first[0]), first[1], False
        if unseen := lasting(case.snapshot, case.name):
            advice, command = _past_unchecked(case, unseen)
            words = unchecked_words(unseen[0])
            reasons, is_hint = (words, advice, *(r for r in reasons if words not in r)), False
        if is_hint:  # the resource agent tells why it gives no score
            command = f"clusterctl logs group/{case.name}"
    if others := _kept_off(case):
        since = case.waits_since_wall
        reasons = (*reasons, *others, f"waiting since {clock_time(since)}")
    leader = case.snapshot.specs.relations.leader.get(case.name)
    is_moving = case.places is not None and leader in case.places.leaving
    phase = Phase.STARTING if is_moving or _awaits_mirrors(case) else Phase.BLOCKED
    verdict = verdict_of(case, phase, reasons, found, command, is_hint=is_hint)
    return GroupPlan(verdict=verdict.model_copy(update={"waits_since_wall": since}))


def _awaits_mirrors(case: GroupCase) -> bool:
    """Return whether the group only waits for the first reports on the disks of new mirrors."""
    snapshot, servers = case.snapshot, case.snapshot.specs.servers_of(case.name)
    lacking = missing_copies(snapshot, case.name, servers)
    if not lacking or any(availability(snapshot, server) is not None for server in servers):
        return False
    resources = snapshot.specs.resources
    return all(awaits_engines(snapshot, resources[one.resource]) for one in lacking.values())


def _past_unchecked(case: GroupCase, unseen: list[str]) -> tuple[str, str]:
    """Return (advice, next command) for a promotion that waits for `unchecked` servers."""
    snapshot, names = case.snapshot, ", ".join(unseen)
    advice = f"start the agent on {names}, or give up the writes that may be there"
    if all(has_crashed(snapshot, case.name, server) for server in unseen):
        advice = f"{names} has crashed as a primary; start it by hand, or give up its writes"
    running = [server for server in unseen if not may_be_given_up(snapshot, case.name, server)]
    if not running and (fenced := [s for s in unseen if standing(snapshot, s) is Standing.FENCED]):
        names = ", ".join(fenced)
        advice = f"start the agent on {names}, or check that {names} is still off and force a start"
    return advice, f"clusterctl fence {running[0]}" if running else forced_start(case.name)


def _has_waited(case: GroupCase, record: Ownership) -> bool:
    """Return whether the group left its owner only to wait for a check that has found nothing."""
    return record.cause_code is CauseCode.UNCHECKED and not marked(case.snapshot, case.name)


def _kept_off(case: GroupCase) -> tuple[str, ...]:
    """Return a message for each server that only another group's placement rule excludes."""
    snapshot, places = case.snapshot, case.places
    listed = snapshot.specs.servers_of(case.name) if places is not None else ()
    return tuple(
        f"{server}: {why}"
        for server in listed
        if places is not None
        and (why := ruled_out(snapshot, case.name, server, places)) is not None
        and availability(snapshot, server) is None
    )


def _choose(
    case: GroupCase, record: Ownership, leaving: str | None, previous: str | None
) -> _Choice:
    snapshot, operation = case.snapshot, case.operation
    destination = operation.to if operation else ahead_of_leader(snapshot, case.name)
    placing = replace(
        case.placing(previous),
        leaving=leaving,
        by_operator=operation is not None,
        failover=previous is not None,
        forced=operation.forced if operation else None,
    )
    if operation is None and (home := _home(record)):  # it ran there, whatever failed earlier
        found = candidates(snapshot, case.name, replace(placing, failures=()))
        if (back := choose(found, home)) is not None:
            return _Choice(found, back, partial=record.partial)
    found = candidates(snapshot, case.name, placing)
    if operation is None and _has_waited(case, record) and (back := choose(found, previous)):
        return _Choice(found, back)
    # A move without a destination goes anywhere else, and stays only if nobody else can.
    moving = operation is not None and operation.kind is OperationKind.MOVE
    elsewhere = tuple(c for c in found if not moving or c.server != previous)
    chosen = choose(found, destination) if destination else choose(elsewhere)
    if placing.forced:
        return _Choice(found, chosen)
    first = _Choice(found, chosen or choose(found))
    if operation is not None or not case.failures or case.spec.failover.retry == "manual":
        return first
    if case.failures[-1].epoch < record.epoch and election_loser(snapshot, record) is not None:
        return _by_score(case, placing) or first
    # Restarting on the same server is no failover, so it needs no operator's approval.
    stays = case.spec.failover.mode == "manual" and _own_failure(case, record) is not None
    often = needs_backoff(snapshot, case.name, case.failures)
    hopeless = any(failure.everywhere for failure in case.failures)
    if first.chosen is not None and not often and not stays and not hopeless:
        return first
    again = candidates(snapshot, case.name, replace(placing, again=True))
    fit = [c for c in again if c.eligible and (not stays or c.server == previous)]
    if not fit:
        return first
    failed = {failure.server: failure.at_wall for failure in case.failures}
    if any(_has_come_since(snapshot, c.server, failed) for c in fit):
        return _Choice(again, fit[0])
    # A backoff applies to the attempt right after a failure, not to the end of a later run.
    is_retry = case.failures[-1].epoch >= record.epoch
    due = next_try(case.failures, snapshot.wall) if is_retry else 0.0
    unable = {f.server for f in case.failures if f.kind is not FailureKind.LOST}
    partial = hopeless or all(c.server in unable for c in fit)
    return _Choice(again, fit[0], due, partial)


def _by_score(case: GroupCase, placing: Placing) -> _Choice | None:
    """Choose the winner of an election, even if the group has failed there.

    The others would only refuse again. A server with a failure waits for the backoff.
    """
    found = candidates(case.snapshot, case.name, replace(placing, failures=()))
    if (best := choose(found)) is None:
        return None
    own = (one.server for one in case.failures if one.kind is not FailureKind.LOST)
    due = next_try(case.failures, case.snapshot.wall) if best.server in own else 0.0
    return _Choice(found, best, due)


def _home(record: Ownership | None) -> str | None:
    """Return the server to which `cluster start` brings the group back, or None."""
    if record is None or record.owner is not None:
        return None
    return record.previous_owner if record.cause_code is CauseCode.CLUSTER_STARTED else None


def _has_come_since(snapshot: Snapshot, server: str, failed: Mapping[str, float]) -> bool:
    """Return whether the server joined after the last failure, and the group has not failed on it.

    Such a server may be able to run the group although the others could not.
    """
    session = session_of(snapshot, server)
    last = max(failed.values())
    return server not in failed and session is not None and session.record.started_wall > last


def _wait_for_next_try(case: GroupCase, cause: Cause, choice: _Choice) -> GroupPlan:
    """Report that the group failed and when it is retried. `clear` makes the retry immediate."""
    wait_s = choice.due_wall - case.snapshot.wall
    phase = Phase.FAILED if _is_given_up(case) else Phase.BLOCKED
    at = f"the next attempt is at {clock_time(choice.due_wall)}"
    clear = f"clusterctl clear group/{case.name}"
    verdict = verdict_of(case, phase, (cause.text, at), choice.found, clear, choice.due_wall)
    return GroupPlan(verdict=verdict, wake_at=case.snapshot.now + wait_s)


def proven_resources(snapshot: Snapshot, record: Ownership) -> dict[str, str] | None:
    """Map each resource that has ever started successfully to the digest of its spec.

    The result merges `record.proven` with the last owner's status. Older agents report no digests,
    so their active resources are counted with the current spec. None means that nothing is known.
    """
    if record.left_on and record.owner is None and record.proven:
        # A name without a digest only tells a released group after a rename.
        started = {name: digest for name, digest in record.proven.items() if digest}
        record = record.model_copy(update={"proven": started})
    if _has_no_grant_since_restore(snapshot, record):
        return record.proven  # any status is from before the restore
    status = snapshot.group_status.get((record.owner or record.previous_owner or "", record.group))
    # An owner that has rebooted reports epoch 0 until it has stopped the group.
    is_rebooted = status is not None and status.epoch == 0 and bool(status.proven)
    if status is None or (status.epoch != record.epoch and not is_rebooted):
        return record.proven
    specified = snapshot.specs.resources_of(record.group)
    seen = () if is_rebooted else status.resources
    up = (r.name for r in seen if r.state == "active" and r.name in specified)
    found = {name: resource_digest(specified[name]) for name in up} | status.proven
    known = {**(record.proven or {}), **found}
    if is_rebooted:  # the report may predate a restore
        known |= {name: old for name, old in (record.proven or {}).items() if old == FROM_BACKUP}
    return {name: digest for name, digest in known.items() if name in specified}


def _has_no_grant_since_restore(snapshot: Snapshot, record: Ownership) -> bool:
    return 0 < record.epoch <= first_epoch(snapshot)


def _next_command(case: GroupCase) -> tuple[str, bool]:
    """Return (suggested command, whether it is only a hint) for a group that no server can run.

    If all available servers lack the mirrored data, the command addresses that problem.
    """
    snapshot = case.snapshot
    there = [s for s in snapshot.specs.servers_of(case.name) if availability(snapshot, s) is None]
    lacking = missing_copies(snapshot, case.name, there)
    if lacking and len(lacking) == len(there):
        return f"clusterctl mirror status {lacking[there[0]].resource}", False
    if case.failures:
        return f"clusterctl clear group/{case.name}", False
    return "clusterctl status", True
