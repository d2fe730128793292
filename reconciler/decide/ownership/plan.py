"""The coordinator's decision about who may run each group, made one group at a time.

Invariant: a group gets a new owner only after its old owner is proven stopped, by a kind of proof
that the group accepts. The transaction checks that the proof, the new owner's session and the old
ownership record are unchanged.
"""

import math
from dataclasses import replace

from reconciler.decide.actions import Reason, Write
from reconciler.decide.keys import Keys
from reconciler.decide.mirrors.hybrid import misplaced
from reconciler.decide.ownership import departures
from reconciler.decide.ownership.addresses import is_unsteady
from reconciler.decide.ownership.adoption import leaving, passed_on, plan_adoption, undisturbed
from reconciler.decide.ownership.case import (
    GroupCase,
    GroupPlan,
    ownership_write,
    quiet,
    verdict_of,
    waiting,
)
from reconciler.decide.ownership.cut_off import escape
from reconciler.decide.ownership.evacuation import evacuation
from reconciler.decide.ownership.grant import (
    first_start,
    park,
    start_unowned,
    take_over,
    unowned_verdict,
)
from reconciler.decide.ownership.instance_needs import (
    starting_on,
    stopped_partner,
    unsuitable_owner,
)
from reconciler.decide.ownership.migration import target_of
from reconciler.decide.ownership.placement import candidates, choose, server_group_of
from reconciler.decide.ownership.relations import incompatible, misplaced_beside
from reconciler.decide.ownership.retry import next_try
from reconciler.decide.ownership.waits import wait_to_leave, wait_to_restart
from reconciler.decide.ownership.withheld import why_withheld
from reconciler.decide.records import (
    DELETED,
    Cause,
    CauseCode,
    OperationKind,
    Ownership,
    Phase,
    Proof,
    Requester,
    Verdict,
    Wanted,
)
from reconciler.decide.records.maintenance import CLUSTER, ProcedureKind
from reconciler.decide.roles.instances import has_live_owner
from reconciler.decide.servers.drain import cordon_of, groups_on, is_leaving
from reconciler.decide.servers.expiry import (
    STOP,
    expires_at,
    grown_terms,
    valid_promise,
    wait_s,
    why_no_expiry,
)
from reconciler.decide.servers.membership import (
    Standing,
    agreed_silent,
    session_of,
    standing,
    unreadable,
)
from reconciler.decide.servers.pause import (
    pause_of_group,
)
from reconciler.decide.servers.proofs import is_accepted, proof_of_stop
from reconciler.decide.snapshot import Snapshot
from specs.instances import is_instance, plain_name

FAILBACK_AFTER_S = 10.0
COUNTDOWN_S = 10.0  # each new verdict is an event


def plan_group(case: GroupCase) -> GroupPlan:
    """Return the plan for one group, by applying the rule that fits its situation."""
    return plan_adoption(case) or _plan_managed(undisturbed(case))


def _plan_managed(case: GroupCase) -> GroupPlan:
    record = case.record
    if case.operation is not None and case.operation.kind is OperationKind.STOP:
        return _stop(case)
    if record is None:
        return first_start(case)
    if record.owner is None:
        return start_unowned(case, record)
    proof = proof_of_stop(case.snapshot, record)
    if proof is None:
        return _owned(case, record)
    if proof.value not in case.spec.proofs and Proof.NONE.value in case.spec.proofs:
        return take_over(case, record, Proof.NONE)  # it needs none, so any is enough
    if not is_accepted(case.spec, proof):
        text = (
            f"{record.owner} is proven stopped, but the group does not accept proof '{proof.value}'"
        )
        return GroupPlan(verdict=verdict_of(case, Phase.BLOCKED, (text,)))
    return take_over(case, record, proof)


def plan_deleted(snapshot: Snapshot, keys: Keys, name: str) -> Write | None:
    """Ask the owner of a deleted group to stop and release it.

    Only the epoch is kept: if the group is applied again, it starts like a new one.
    """
    record = snapshot.ownerships[name].record
    if record.owner is None and record.left_on:  # it may still run when it is applied again
        return passed_on(snapshot, keys, record)
    if record.owner is None and record.cause_code is CauseCode.DELETED:
        return None
    if record.adopting:
        new = record.model_copy(update=leaving(record))
        event = Reason.of("group_stop_requested", group=name)
        return ownership_write(snapshot, keys, name, new, event)
    proof = proof_of_stop(snapshot, record)
    if is_instance(name) and record.owner not in snapshot.specs.servers:
        proof = proof or Proof.NONE  # nothing waits for the instance of a removed server
    if proof is not None:
        new = record.model_copy(
            update={
                "owner": None,
                "proof": proof,
                "wanted": Wanted.OFFLINE if record.left_on else Wanted.ONLINE,
                "releasing": False,
                "stopped_resources": (),
                **DELETED.fields(),
                "follows": "",
            }
        )
        return ownership_write(snapshot, keys, name, new, Reason.of("group_removed", group=name))
    if record.releasing or pause_of_group(snapshot, name) or _is_still_needed(snapshot, record):
        return None
    new = record.model_copy(update={"releasing": True, "wanted": Wanted.OFFLINE})
    return ownership_write(snapshot, keys, name, new, Reason.of("group_stop_requested", group=name))


def _is_still_needed(snapshot: Snapshot, record: Ownership) -> bool:
    """Return whether a deleted instance waits for its group to leave the server."""
    group = plain_name(record.group)
    is_deleted_too = is_instance(record.group) and group not in snapshot.specs.groups
    if is_deleted_too and has_live_owner(snapshot, group):
        return True  # replicas receive the primary's last writes
    is_leaving_too = group in snapshot.specs.cloned or group not in snapshot.specs.groups
    here = groups_on(snapshot, record.owner or "") if is_instance(record.group) else ()
    return is_leaving_too and group in here


def _stop(case: GroupCase) -> GroupPlan:
    record = case.record or Ownership(group=case.name, epoch=0, proven={})
    if record.owner is not None and proof_of_stop(case.snapshot, record) is None:
        if record.releasing and record.wanted is Wanted.OFFLINE:
            return _owned(case, record)
        return ask_release(case, record, _stop_cause(case), wanted=Wanted.OFFLINE)
    if record.owner is None and case.operation and record.operation == case.operation.id:
        return GroupPlan(verdict=unowned_verdict(case, record))  # its instances are still stopping
    # A later start must still check what the other manager has left running.
    is_claimed = record.cause_code is CauseCode.OTHER_MANAGER
    cause = record.because if is_claimed else _stop_cause(case)
    return park(case, record, cause, wanted=Wanted.OFFLINE)


def _stop_cause(case: GroupCase) -> Cause:
    operation = case.operation
    if operation is not None and operation.requester is Requester.MONITOR:
        return Cause(f"stopped by {operation.who}: {operation.why}")
    return Cause("stopped by an operator")


def ask_release(
    case: GroupCase, record: Ownership, cause: Cause, *, wanted: Wanted = Wanted.ONLINE
) -> GroupPlan:
    new = record.model_copy(
        update={
            "releasing": True,
            "wanted": wanted,
            **cause.fields(),
            "operation": case.operation.id if case.operation else "",
        }
    )
    new = new.model_copy(update={"migrates_to": target_of(case.snapshot, new)})
    reason = Reason.of(
        "group_release_requested",
        group=case.name,
        server=record.owner,
        epoch=record.epoch,
        reason=cause.text,
    )
    write = ownership_write(case.snapshot, case.keys, case.name, new, reason)
    return GroupPlan(ownership=write, verdict=quiet(case))


def _hand_over(
    case: GroupCase, record: Ownership, cause: Cause, *, must: bool = False
) -> GroupPlan:
    """Return a plan that asks the owner to release the group, so that it can move.

    If the group must first wait for other groups, it keeps running meanwhile. With `must`, it is
    released even if it cannot start on another server right away.
    """
    snapshot, since = case.snapshot, case.waits_since_wall
    if case.operation is not None and case.operation.preempt:
        return ask_release(case, record, cause)
    # An operator's request has waited for the groups that it needs before it was accepted.
    has_waited = case.operation is not None and case.operation.requester is Requester.PERSON
    must = must or is_leaving(snapshot, record.owner or "") or has_waited
    needed = () if must else departures.needed_elsewhere(snapshot, case.name, record.owner or "")
    wait = wait_to_restart(snapshot, needed, since)
    if wait is not None:
        return waiting(case, Phase.ONLINE, cause.text, wait)
    if case.places is not None:
        wait = wait_to_leave(
            snapshot, departures.stops_before(snapshot, case.name, case.places), since
        )
    if wait is not None:
        return replace(waiting(case, Phase.ONLINE, cause.text, wait), leaves=True)
    return ask_release(case, record, cause)


def _owned(case: GroupCase, record: Ownership) -> GroupPlan:
    """Return the plan for a group whose owner may still be running it."""
    owner = record.owner or ""
    operation = case.operation
    moving = operation is not None and operation.kind is OperationKind.MOVE
    if operation is not None and moving and record.operation != operation.id:
        return _hand_over(case, record, Cause(f"moved by {operation.who or 'an operator'}"))
    where = standing(case.snapshot, owner)
    if where is Standing.ONLINE and (stuck := cannot_stop(case, record)):
        return GroupPlan(verdict=stuck)
    if where is Standing.ONLINE and not record.releasing:
        return _owned_by_healthy(case, record)
    if where in (Standing.ONLINE, Standing.SUSPECT):
        return GroupPlan(verdict=quiet(case))
    if where is Standing.STORE_ISOLATED and record.on_store_loss != STOP:
        return GroupPlan(verdict=cannot_stop(case, record) or _without_the_store(case, record))
    if (at_once := _without_proof(case, record)) is not None:
        return at_once
    due = expires_at(case.snapshot, record)
    if case.blocked is None:
        return GroupPlan(keep_verdict=True, wake_at=due)
    reason = case.blocked.get(owner)
    if due is not None and (reason is not None or owner not in case.snapshot.sessions):
        left = max(1, math.ceil((due - case.snapshot.now) / COUNTDOWN_S)) * COUNTDOWN_S
        text = f"{owner} is unreachable; its watchdog will stop it within {left:.0f} s"
        reasons: tuple[str, ...] = (text, reason) if reason else (text,)
        return GroupPlan(verdict=verdict_of(case, Phase.STARTING, reasons), wake_at=due)
    if owner not in case.snapshot.specs.servers:
        reason = f"{owner} is no longer in the specs, so no server can fence it"
    if reason is None:
        return GroupPlan(keep_verdict=True)
    gone = where is Standing.OFFLINE and agreed_silent(case.snapshot, owner)
    known = unreadable(case.snapshot, case.keys.session(owner)) is None
    if Proof.NONE.value in case.spec.proofs and gone and known:
        return take_over(case, record, Proof.NONE)
    text = f"{owner} owns the group and is not proven stopped"
    confirm = f"clusterctl fence confirm {owner}"
    reasons = (text, reason, *why_no_expiry(case.snapshot, record))
    return GroupPlan(verdict=verdict_of(case, Phase.BLOCKED, reasons, (), confirm))


def _without_proof(case: GroupCase, record: Ownership) -> GroupPlan | None:
    """Fail over a group that requires no fencing, once its owner is silent and does not answer.

    If a proof that the owner has stopped is expected shortly, the failover waits for it. An owner
    that has only stalled loses the group, but is not powered off.
    """
    snapshot, owner, proofs = case.snapshot, record.owner or "", case.spec.proofs
    server = snapshot.specs.servers.get(owner)
    if Proof.NONE.value not in proofs or not snapshot.specs.timing.stall_tolerance or not server:
        return None
    if any(one.spec.is_disk for one in snapshot.specs.resources_of(case.name).values()):
        return None  # a stall would crash its workload, and lose what a mirror has not yet sent
    has_device = server.spec.fencing is not None and bool(server.spec.fencing.levels)
    is_timed = wait_s(record) is not None or valid_promise(snapshot, record) is not None
    can_expire = Proof.EXPIRED.value in proofs and is_timed
    if (Proof.FENCED.value in proofs and has_device) or can_expire:
        return None
    is_known = unreadable(snapshot, case.keys.session(owner), case.keys.answer(owner)) is None
    if not is_known or owner not in case.unanswered:
        return None
    plan = take_over(case, record, Proof.NONE)
    new = plan.ownership.record if plan.ownership else None
    # If nobody else can run it, it stays with an owner that may return.
    return plan if isinstance(new, Ownership) and new.owner not in (None, owner) else None


def cannot_stop(case: GroupCase, record: Ownership) -> Verdict | None:
    """Report that the owner cannot stop the group, so no other server may start it."""
    status = case.snapshot.group_status.get((record.owner or "", case.name))
    if status is None or status.epoch != record.epoch or not status.stuck:
        return None
    text = f"{record.owner} cannot stop the group: {status.stuck}"
    again = f"{record.owner} keeps trying to stop the group"
    return verdict_of(case, Phase.BLOCKED, (text, again), (), f"clusterctl fence {record.owner}")


def _without_the_store(case: GroupCase, record: Ownership) -> Verdict:
    """Return the verdict for a group whose owner sends heartbeats but has no store session.

    If the owner never reported the group as started, it may have lost the store before starting it.
    The group then runs nowhere, but only a fence can prove that.
    """
    status = case.snapshot.group_status.get((record.owner or "", case.name))
    text = f"{record.owner} sends heartbeats but has no session in the store"
    if status is not None and status.epoch == record.epoch and status.phase is Phase.ONLINE:
        return verdict_of(case, Phase.ONLINE, (f"{text}; the group keeps running there",))
    text = f"{text}, and has not reported the group as started"
    return verdict_of(case, Phase.BLOCKED, (text,), (), f"clusterctl fence {record.owner}")


def _leave(case: GroupCase, record: Ownership) -> GroupPlan:
    """Move the group off a drained server.

    If no other server can run it together with its colocated groups, it stays, unless the server is
    shutting down.
    """
    snapshot, owner = case.snapshot, record.owner or ""
    ends = is_leaving(snapshot, owner)
    if not ends and departures.drain_expired(snapshot, owner):
        return GroupPlan(verdict=quiet(case))  # It would miss the move-back of this decision.
    cause = Cause.drained(f"{owner} is being {'shut down' if ends else 'drained'}")
    if _awaited_by(case, owner) is not None:
        return _hand_over(case, record, cause, must=True)
    others = tuple(
        one.model_copy(update={"eligible": False, "reason": split})
        if one.eligible and (split := departures.splits(snapshot, case.name, one.server))
        else one
        for one in candidates(snapshot, case.name, case.placing(owner))
    )
    targets = [one.server for one in others if one.eligible]
    if not targets and (leader := _leaves_first(case, owner)):
        text = f"{owner} is drained; the group is colocated with group {leader}, which moves first"
        return GroupPlan(verdict=verdict_of(case, Phase.ONLINE, (text,), others))
    if not targets and not ends and (starting := starting_on(snapshot, case.name)):
        text = f"{owner} is drained; the group moves once the instance on {starting[0]} has started"
        return GroupPlan(verdict=verdict_of(case, Phase.ONLINE, (text,), others))
    if not ends and not set(targets) - _taken_by_rivals(case):
        text = Cause.drained("no other server can run the group").text
        return GroupPlan(verdict=verdict_of(case, Phase.ONLINE, (text,), others, stranded=True))
    return _hand_over(case, record, cause)


def _leaves_first(case: GroupCase, owner: str) -> str | None:
    """Return the group that this one is colocated with if it is leaving `owner`; else None."""
    leader, places = case.snapshot.specs.relations.leader.get(case.name, ""), case.places
    if places is None:
        return None
    is_due = places.on.get(leader) == owner and departures.departs(case.snapshot, leader, owner)
    return leader if is_due or leader in places.leaving else None


def _taken_by_rivals(case: GroupCase) -> set[str | None]:
    """Return the servers to which groups that must not share a server with this one are moving."""
    snapshot, going = case.snapshot, case.places.leaving if case.places else ()
    party = (case.name, *departures.followers_on(snapshot, case.name, case.owner or ""))
    rivals = (rival for name in party for rival in incompatible(snapshot, name))
    leaders = map(snapshot.specs.relations.bundle_of, rivals)
    moving = (name for name in leaders if name in going or departures.in_transit(snapshot, name))
    return {departures.heads_for(snapshot, name) for name in moving}


def _awaited_by(case: GroupCase, owner: str) -> str | None:
    """Return the group that this one is colocated with, if it must wait for this one to stop.

    That happens when both leave `owner` and `stopAfter` orders them. Otherwise return None.
    """
    if case.places and departures.stops_early(case.snapshot, case.name, owner, case.places):
        return case.snapshot.specs.relations.leader[case.name]
    return None


def _to_its_group(case: GroupCase, record: Ownership) -> GroupPlan | None:
    """Move the group to a server that satisfies its colocation and anti-affinity rules.

    While no such server can take it, it stays where it is, and the reason is shown.
    """
    snapshot, owner = case.snapshot, record.owner or ""
    wrong = misplaced_beside(snapshot, case.name, case.places) if case.places else None
    if wrong is None:
        return None
    due = next_try(case.failures, snapshot.wall) if case.failures else 0.0
    placing = replace(case.placing(owner), again=snapshot.wall >= due > 0)
    found = candidates(snapshot, case.name, placing)
    best = choose(found)
    if best is not None and best.server != owner:
        return _hand_over(case, record, Cause(wrong))
    stays = f"{wrong}; it stays on {owner} until a suitable server can run it"
    reasons = (stays, *why_withheld(record))
    wake_at = snapshot.now + due - snapshot.wall if due > snapshot.wall else None
    return GroupPlan(verdict=verdict_of(case, Phase.ONLINE, reasons, found), wake_at=wake_at)


def _may_run_all(case: GroupCase, record: Ownership) -> str | None:
    """Return a newly joined server that might run all resources of a partly running group.

    The server must have joined after all other servers failed to start the whole group. Return None
    if there is no such server. Also return None if the group has not failed under its current
    specs, because then only a newly added resource can be missing.
    """
    if not case.failures:
        return None
    snapshot, owner = case.snapshot, record.owner or ""
    status = snapshot.group_status.get((owner, case.name))
    if not record.partial or status is None or status.epoch != record.epoch or not status.retries:
        return None
    failed = {failure.server for failure in case.failures}
    for found in candidates(snapshot, case.name, case.placing(owner)):
        session = session_of(snapshot, found.server)
        is_new = session is not None and session.record.started_wall > record.since_wall
        if found.eligible and is_new and found.server not in {owner, *failed}:
            return found.server
    return None


def _leads_home(case: GroupCase, owner: str, server: str) -> bool:
    """Return whether moving from `owner` to `server` is a failback.

    A failback goes to the preferred server, or back into that server's server group. A move between
    two standby servers would only cause a needless outage.
    """
    first = case.snapshot.specs.servers_of(case.name)[0]
    home, here, there = (
        server_group_of(case.snapshot, case.spec, one) for one in (first, owner, server)
    )
    return server == first or there == home != here


def _is_updating(snapshot: Snapshot) -> bool:
    """Return whether a rolling update is in progress or halted.

    Failback is suspended meanwhile. It could move a group to an updated server without the update's
    checks, or to a server where the group has just failed them.
    """
    stored = snapshot.procedures.get(CLUSTER)
    return (
        stored is not None and stored.record.is_open and stored.record.kind is ProcedureKind.UPDATE
    )


def _owned_by_healthy(case: GroupCase, record: Ownership) -> GroupPlan:
    snapshot, owner = case.snapshot, record.owner or ""
    session = session_of(snapshot, owner)
    longer = grown_terms(record, session.record) if session else None
    if longer is not None:
        grown = record.model_copy(update=longer)
        reason = Reason.of(
            "group_terms_grew",
            group=case.name,
            dead_man_s=grown.dead_man_s,
            watchdog_s=grown.watchdog_s,
        )
        write = ownership_write(snapshot, case.keys, case.name, grown, reason)
        return GroupPlan(ownership=write, verdict=quiet(case))
    if (stopped := stopped_partner(snapshot, record)) is not None:
        return ask_release(case, record, stopped)
    if cordon_of(snapshot, owner) is not None:
        return _leave(case, record)
    if (unsuitable := unsuitable_owner(case, record)) is not None:
        if isinstance(unsuitable, GroupPlan):
            return unsuitable
        return _hand_over(case, record, unsuitable, must=True)
    if (elsewhere := misplaced(snapshot, case.name, owner)) is not None:
        return _hand_over(case, record, Cause(elsewhere))
    if (leader := _awaited_by(case, owner)) is not None:
        cause = Cause(f"this group must stop before group {leader} leaves {owner}")
        return _hand_over(case, record, cause, must=True)
    if (beside := _to_its_group(case, record)) is not None:
        return beside
    if (unreachable := escape(case)) is not None:
        return _hand_over(case, record, unreachable)
    if (whole := _may_run_all(case, record)) is not None:
        return _hand_over(
            case, record, Cause(f"{whole} has joined and may be able to run the whole group")
        )
    if (health := evacuation(case, record)) is not None:
        return _hand_over(case, record, health) if isinstance(health, Cause) else health
    listed = snapshot.specs.servers_of(case.name)
    if case.spec.failback != "auto" and owner in listed:
        return GroupPlan(verdict=quiet(case))
    others = candidates(snapshot, case.name, case.placing(owner))
    if owner not in listed and choose(others) is not None:
        text = f"{owner} is no longer in the group's server list"
        return _hand_over(case, record, Cause(text))
    if owner not in listed:
        return GroupPlan(verdict=quiet(case))
    best = choose(others)
    if best is None or best.server == owner:
        return GroupPlan(verdict=quiet(case))
    if not _leads_home(case, owner, best.server):
        return GroupPlan(verdict=quiet(case))
    if is_unsteady(snapshot, case.name, best.server):
        text = f"the failback to {best.server} waits until its network is stable"
        return GroupPlan(verdict=verdict_of(case, Phase.ONLINE, (text, *why_withheld(record))))
    if _is_updating(snapshot):
        text = f"the failback to {best.server} waits until the update has ended"
        return GroupPlan(verdict=verdict_of(case, Phase.ONLINE, (text, *why_withheld(record))))
    session = session_of(snapshot, best.server)
    due = (session.seen_at if session else snapshot.now) + FAILBACK_AFTER_S
    if snapshot.now < due:
        return GroupPlan(verdict=quiet(case), wake_at=due)
    return _hand_over(case, record, Cause(f"failback to {best.server}"))
