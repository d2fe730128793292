"""Provides `decide`, which turns a snapshot of the cluster into the actions to take.

It runs the rules in a fixed order. No other module branches on the server's role.

The agent's act loop, the simulator and `clusterctl diff` call it. Equal snapshots give equal
decisions, byte for byte.
"""

from collections.abc import Callable, Generator
from dataclasses import replace
from functools import partial
from itertools import filterfalse

from reconciler.decide.actions import (
    AskMembers,
    Decision,
    Effect,
    MoveStoreLeader,
    Reason,
    Write,
)
from reconciler.decide.fencing.execution import claims
from reconciler.decide.fencing.identities import own_identity
from reconciler.decide.fencing.plan import FencingPlan, fences_requested, plan_fencing
from reconciler.decide.fencing.power_on import PowerOnPlan, plan_power_on
from reconciler.decide.keys import Keys
from reconciler.decide.local.machine_actions import own_departure
from reconciler.decide.local.rights import plan_local
from reconciler.decide.maintenance.cluster_stop import unless_stopped
from reconciler.decide.maintenance.plan import maintenance_due, plan_maintenance
from reconciler.decide.memo import with_memo
from reconciler.decide.mirrors.source import plan_mirror_records
from reconciler.decide.operations.cancel import plan_cancels
from reconciler.decide.operations.drill_requests import drills_end
from reconciler.decide.operations.plan import OperationsPlan, operation_for, plan_operations
from reconciler.decide.operations.prepared_moves import (
    own_preparations,
    waits_end,
    waits_for_target,
)
from reconciler.decide.operations.resource_requests import stopped_resources
from reconciler.decide.ownership.adoption import follow_renames
from reconciler.decide.ownership.case import (
    GroupCase,
    GroupPlan,
    new_failures,
    reported_phase,
    unreadable_case,
    with_late_reset,
)
from reconciler.decide.ownership.cut_off import cut_off_event, with_cut_addresses
from reconciler.decide.ownership.grant import park_if_claimed
from reconciler.decide.ownership.instance_plan import plan_instance
from reconciler.decide.ownership.lost_elections import election_loser
from reconciler.decide.ownership.paused import unless_paused
from reconciler.decide.ownership.placement import Owners
from reconciler.decide.ownership.plan import plan_deleted, plan_group
from reconciler.decide.ownership.preparation import groups_to_prepare
from reconciler.decide.ownership.relations import Places, places_of, planning_order
from reconciler.decide.ownership.retry import repeated_losses
from reconciler.decide.ownership.withheld import (
    keep_withheld,
    stopped_with,
    with_stops,
    withheld_depends,
    withheld_for,
)
from reconciler.decide.records import (
    FailureKind,
    FenceIntent,
    FenceRecord,
    Hold,
    OperationKind,
    Ownership,
    Phase,
    Verdict,
)
from reconciler.decide.roles.unchecked import marks_as_bystander
from reconciler.decide.servers.agent_hold import end_of_holds
from reconciler.decide.servers.drain import end_of_cordons
from reconciler.decide.servers.membership import (
    Role,
    Standing,
    role,
    slot_end,
    standing,
    unreadable,
)
from reconciler.decide.servers.other_store import (
    MIN_SEARCH_S,
    follow_up,
    is_bypassed,
    maybe_replaced,
)
from reconciler.decide.servers.promises import (
    end_of_promises,
    for_an_older_coordinator,
    own_promise,
)
from reconciler.decide.servers.proofs import proof_of_stop
from reconciler.decide.servers.spare_vote import is_unchecked
from reconciler.decide.servers.store_leader import POLL_INTERVAL_S, better_leader, members_known
from reconciler.decide.servers.store_life import doubt, forget_owner, plan_store, waiting
from reconciler.decide.settled import Settled
from reconciler.decide.snapshot import Snapshot, Stored
from specs.instances import is_instance, plain_name

# A transaction also compares and reads back what it depends on; etcd's default limit is 128.
WRITES_PER_DECISION = 25
KEYS_OF_GROUPS = 100
KEYS_OF_WRITES = 124  # every commit compares four more

Steps = Generator[Decision, None, Decision]
"""A decision computed in steps.

The generator yields the part that is independent of the groups' plans, and returns the complete
decision.
"""


def decide(snapshot: Snapshot, settled: Settled | None = None) -> Decision:
    """Return everything that this server should do now, and the latest time to decide again."""
    steps = decide_in_steps(snapshot, settled)
    try:
        while True:
            next(steps)
    except StopIteration as done:
        decision: Decision = done.value
        return decision


def decide_in_steps(snapshot: Snapshot, settled: Settled | None = None) -> Steps:
    """Compute a decision as a generator that yields before it plans each group.

    The generator returns the complete decision. Groups that `settled` lists as needing no action
    are skipped.
    """
    snapshot = with_memo(snapshot)
    keys = Keys(snapshot.specs.cluster.metadata.name)
    if settled:
        settled.follow_owners(snapshot)
    mine = role(snapshot)
    if unreadable(snapshot, keys.coordinator, keys.fence_slot) is not None:
        mine = Role.NONE  # a newer coordinator may exist, or be fencing us
    is_trusted = doubt(snapshot) is None and not is_unchecked(snapshot)
    if not is_trusted:
        mine = Role.NONE
    fencing = plan_fencing(snapshot, keys, mine, cold=barrier_reason(snapshot) is not None)
    local = plan_local(snapshot, keys)
    reports = own_identity(snapshot, keys) + own_preparations(snapshot, keys)
    reports += own_promise(snapshot, keys) + own_departure(snapshot, keys)
    if is_trusted and mine in (Role.NONE, Role.DEPUTY):
        reports += marks_as_bystander(snapshot, keys)
    base = Decision(
        own_writes=local.releases + claims(snapshot, keys) + reports,
        effects=fencing.effects + local.effects + follow_up(snapshot),
        local=local.wants,
        wake_at=_earliest(snapshot, fencing.wake_at),
    )
    if mine is Role.NONE:
        ended = for_an_older_coordinator(snapshot, keys)
        return replace(base, own_writes=base.own_writes + fencing.results + ended)
    if mine is Role.DEPUTY:
        return _as_deputy(snapshot, base, fencing)
    if _victim(fencing.intent) == snapshot.me:
        # An operator requested it. A server that is being fenced decides nothing, not even in this
        # step.
        own = base.own_writes + fencing.challenges
        fenced = replace(base, own_writes=own, writes=(fencing.intent,) if fencing.intent else ())
        return replace(fenced, take_coordinator=mine is Role.VACANT)
    # Challenges must not wait for, or fail with, anything else.
    base = replace(base, own_writes=base.own_writes + fencing.challenges)
    vacant = mine is Role.VACANT
    return (yield from _as_coordinator(snapshot, keys, base, fencing, settled, vacant=vacant))


def _victim(intent: Write | None) -> str | None:
    record = intent.record if intent is not None else None
    return record.victim if isinstance(record, FenceIntent) else None


def decide_locally(snapshot: Snapshot) -> Decision:
    """Return only the part of the decision that concerns this server's own groups.

    The agent calls this after every change, so that a newly assigned group starts without waiting
    for decisions about other groups. Only this function fills `Decision.prepare`.
    """
    snapshot = with_memo(snapshot)
    keys = Keys(snapshot.specs.cluster.metadata.name)
    local = plan_local(snapshot, keys)
    prepare = groups_to_prepare(snapshot)
    return Decision(effects=local.effects, local=local.wants, prepare=prepare)


def _as_deputy(snapshot: Snapshot, base: Decision, fencing: FencingPlan) -> Decision:
    """Return the decision of a server that suspects the coordinator of having failed.

    This server first asks the coordinator to prove that it is alive. Without an answer, it takes
    over the role in the transaction that stores the request to fence the old coordinator. Within
    `stallTolerance` it takes over without fencing, so that decisions continue.
    """
    own = base.own_writes + fencing.results + fencing.challenges
    holder = snapshot.coordinator
    intent = fencing.intent
    server = holder.record.server if holder else ""
    writes = (intent,) if intent is not None and _victim(intent) == server else ()
    if not writes and not (snapshot.specs.timing.stall_tolerance and server in fencing.unanswered):
        return replace(base, own_writes=own)
    reason = Reason.of("coordinator_deposed", server=server)
    return replace(base, own_writes=own, writes=writes, take_coordinator=True, reasons=(reason,))


def _as_coordinator(
    snapshot: Snapshot,
    keys: Keys,
    base: Decision,
    fencing: FencingPlan,
    settled: Settled | None,
    *,
    vacant: bool,
) -> Steps:
    known = with_memo(_with_results(snapshot, fencing.results))
    writes: list[Write] = list(fencing.results)
    if fencing.intent is not None:
        writes.append(fencing.intent)
    if (life := plan_store(known, keys)) is not None:
        writes.append(life)
    fenced = {w.record.server for w in fencing.results if isinstance(w.record, FenceRecord)}
    cancels = plan_cancels(known, keys)
    operations = plan_operations(known, keys, fenced, cancels.ended)
    known = with_memo(_with_holds(known, operations.writes))
    barrier = None if operations.bypass else barrier_reason(known)
    wake = [*fencing.wake_at, *drills_end(known), *maintenance_due(known), *waits_end(known)]
    if barrier is not None:
        wake += _barrier_end(known), known.now + MIN_SEARCH_S / 4
    # If this decision frees the slot, what is blocked is known only at the next one.
    blocked = None if fencing.results else dict(fencing.blocked)
    plan = partial(_group, known, keys, blocked, fencing.unanswered, barrier, operations)
    limit = yield from _plan_groups(known, plan, settled, base, writes, wake)
    writes.extend(_without_specs(known, keys))
    writes.extend((*cancels.writes, *operations.writes))
    changed = {write.key for write in operations.writes}
    cares = (end_of_cordons, end_of_holds, end_of_promises, plan_mirror_records)
    ended = (write for care in cares for write in care(known, keys))
    writes.extend(w for w in ended if w.key not in changed)
    before_steps = len(writes)
    writes.extend(plan_maintenance(known, keys, barrier, writes, limit))
    power_on = PowerOnPlan()
    if not fencing.results and not any(isinstance(w.record, FenceRecord) for w in writes):
        room = limit - len(writes)
        power_on = plan_power_on(snapshot, keys, fences_requested(snapshot), room, fencing.victim)
    writes.extend(power_on.writes)
    wake.extend(power_on.wake_at)
    while limit > 1 and _compared(writes[:limit]) > KEYS_OF_WRITES:
        # Steps of maintenance and power-ons are left out whole, and are planned again.
        limit, power_on = min(limit - 1, before_steps), PowerOnPlan()
    return replace(
        base,
        writes=tuple(writes[:limit]),
        take_coordinator=vacant,
        effects=base.effects + operations.effects + _care_for_store(known, barrier),
        after_commit=power_on.effects,
        reasons=(Reason.of("coordinator_taken", server=snapshot.me),) if vacant else (),
        wake_at=_earliest(snapshot, tuple(wake)),
    )


def _plan_groups(
    known: Snapshot,
    plan_one: Callable[[str, Owners, Places], tuple[GroupPlan, GroupCase]],
    settled: Settled | None,
    base: Decision,
    writes: list[Write],
    wake: list[float],
) -> Generator[Decision, None, int]:
    """Plan the groups one by one, until the transaction is full.

    Their writes are appended to `writes`, and the times to decide again to `wake`. Return the
    maximum number of writes that the transaction may contain.
    """
    keys = Keys(known.specs.cluster.metadata.name)
    planned = Owners(known)  # all groups are planned together: later ones know of earlier grants
    places = places_of(known)
    for name in settled.unsettled(known) if settled else planning_order(known, known.specs.groups):
        if len(writes) >= WRITES_PER_DECISION:
            break  # the next decision follows at once
        yield base
        if unreadable(known, keys.verdict(name)) is not None:
            continue
        plan, case = plan_one(name, planned, places)
        if plan.ownership is not None and isinstance(plan.ownership.record, Ownership):
            planned.note(name, plan.ownership.record.owner)
            places.note(plan.ownership.record)
        if plan.leaves:
            places.leaving.add(name)
        needed = _writes_of(known, keys, plan, case)
        if needed and writes and _compared([*writes, *needed]) > KEYS_OF_GROUPS:
            return len(writes)
        writes.extend(needed)
        if settled and not needed:
            settled.note(case, plan)
        if plan.wake_at is not None:
            wake.append(plan.wake_at)
    return WRITES_PER_DECISION


def _compared(writes: list[Write]) -> int:
    """Return the number of key comparisons in an etcd transaction with these writes."""
    return len({w.key for w in writes} | {key for w in writes for key, _ in w.depends})


def _care_for_store(snapshot: Snapshot, barrier: str | None) -> tuple[Effect, ...]:
    if not members_known(snapshot, POLL_INTERVAL_S if barrier is None else MIN_SEARCH_S / 5):
        return (AskMembers(),)
    target = better_leader(snapshot)
    return (MoveStoreLeader(target),) if target is not None else ()


def _with_results(snapshot: Snapshot, results: tuple[Write, ...]) -> Snapshot:
    """Return a copy of the snapshot that includes the fence results this decision will store."""
    if not results:
        return snapshot
    fences = dict(snapshot.fences)
    for write in results:
        if isinstance(write.record, FenceRecord):
            fences[write.record.server] = Stored(write.record, write.expected, snapshot.now)
    return replace(snapshot, fences=fences, fence_slot=None)


def _with_holds(snapshot: Snapshot, writes: tuple[Write, ...]) -> Snapshot:
    """Return the snapshot as it will be once the `agent hold` records in `writes` are stored.

    Otherwise one decision could both put a server's agent on hold and give that server a group that
    stops when the agent is down.
    """
    new = {
        write.record.server: Stored(write.record, write.expected, snapshot.now)
        for write in writes
        if isinstance(write.record, Hold)
    }
    return replace(snapshot, holds={**snapshot.holds, **new}) if new else snapshot


def _group(
    snapshot: Snapshot,
    keys: Keys,
    blocked: dict[str, str] | None,
    unanswered: tuple[str, ...],
    barrier: str | None,
    operations: OperationsPlan,
    name: str,
    planned: Owners,
    places: Places,
) -> tuple[GroupPlan, GroupCase]:
    stored = snapshot.ownerships.get(name)
    record = stored.record if stored else None
    is_cleared = plain_name(name) in operations.cleared
    failures = () if is_cleared else new_failures(snapshot, record, name)
    case = GroupCase(
        snapshot=snapshot,
        keys=keys,
        name=name,
        spec=snapshot.specs.groups[name].spec,
        record=record,
        failures=failures,
        is_cleared=is_cleared,
        operation=operation_for(snapshot, name, operations.ended),
        blocked=blocked,
        barrier=barrier,
        planned=planned,
        places=places,
        unanswered=unanswered,
    )
    problem = unreadable_case(snapshot, keys, name)
    if problem is None and (replaced := maybe_replaced(snapshot)) is not None:
        return _while_maybe_replaced(case, replaced), case
    if problem is not None:
        verdict = Verdict(group=name, phase=Phase.BLOCKED, reasons=(problem,), failures=failures)
        return GroupPlan(verdict=verdict), case
    if (wait := waiting(snapshot)) is not None:
        blocked_by = Verdict(
            group=name, phase=Phase.BLOCKED, reasons=(wait[0],), next_command=wait[1]
        )
        return GroupPlan(verdict=blocked_by), case
    if (forgotten := forget_owner(snapshot, keys, name)) is not None:
        return GroupPlan(ownership=forgotten, keep_verdict=True), case
    if case.operation and waits_for_target(snapshot, snapshot.operations[case.operation.id]):
        return GroupPlan(keep_verdict=True), case  # nor may a drain send it elsewhere meanwhile
    if (parked := follow_renames(case) or park_if_claimed(case)) is not None:
        return parked, case
    return with_cut_addresses(case, unless_paused(case, _plan(case))), case


def _plan(case: GroupCase) -> GroupPlan:
    if case.record is not None and case.record.adopting:
        return plan_group(case)  # nothing else may happen to a group that is half adopted
    return unless_stopped(case, _usual_plan)


def _usual_plan(case: GroupCase) -> GroupPlan:
    return plan_instance(case) if is_instance(case.name) else plan_group(case)


def _while_maybe_replaced(case: GroupCase, reason: str) -> GroupPlan:
    """Return a restricted plan for a group while this etcd cluster may have been replaced.

    The group stays with its owner if that server is present. It can be stopped, but it is not given
    to another server.
    """
    if case.record is not None and _is_here(case.snapshot, case.record):
        plan = unless_paused(case, _plan(case))
        is_stop = case.operation is not None and case.operation.kind is OperationKind.STOP
        if is_stop or (plan.ownership is None and not plan.leaves):
            return plan
    return GroupPlan(
        verdict=Verdict(
            group=case.name, phase=Phase.BLOCKED, reasons=(reason,), failures=case.failures
        )
    )


def _without_specs(known: Snapshot, keys: Keys) -> list[Write]:
    """Return the writes that stop and release the groups that were deleted from the specs."""
    writes: list[Write] = []
    for name in sorted(filterfalse(known.specs.groups.__contains__, known.ownerships)):
        if len(writes) >= WRITES_PER_DECISION:
            break
        known_case = unreadable_case(known, keys, name) is None and waiting(known) is None
        gone = forget_owner(known, keys, name) if known_case else None
        gone = gone or (plan_deleted(known, keys, name) if known_case else None)
        writes.extend([gone] if gone else [])
    for name, stored in sorted(known.verdicts.items()):
        # Views list a group's instances from these records.
        if (
            is_instance(name)
            and name not in known.specs.groups
            and len(writes) < WRITES_PER_DECISION
        ):
            writes.append(Write(keys.verdict(name), None, stored.mod_revision, None))
    return writes


def _writes_of(snapshot: Snapshot, keys: Keys, plan: GroupPlan, case: GroupCase) -> list[Write]:
    writes = [plan.ownership] if plan.ownership else []
    if plan.ownership is None and case.record is not None and case.record.owner is not None:
        known = case.record
        requested = stopped_resources(snapshot, case.name, known)
        withheld = with_stops(withheld_for(snapshot, known, known.owner or ""), requested)
        stopped = stopped_with(requested, withheld)
        changed = {
            "stopped_resources": stopped,
            "withheld": withheld,
            "resets": with_late_reset(snapshot, known),
        }
        if any(getattr(known, name) != value for name, value in changed.items()):
            record = known.model_copy(update=changed)
            stored = snapshot.ownerships[case.name]
            reason = None
            if (stopped, withheld) != (known.stopped_resources, known.withheld):
                reason = Reason.of("resources_stopped", group=case.name, resources=list(stopped))
            depends = withheld_depends(snapshot, keys, case.name)
            writes.append(
                Write(keys.group(case.name), record, stored.mod_revision, reason, depends)
            )
    elif plan.ownership is None and case.record is not None:
        writes.extend(keep_withheld(snapshot, keys, case.record))
    if plan.keep_verdict and not case.failures:
        return writes
    verdict = plan.verdict
    stored_verdict = snapshot.verdicts.get(case.name)
    if plan.keep_verdict and stored_verdict is not None:
        verdict = stored_verdict.record.model_copy(update={"failures": case.failures})
    write = _verdict_write(case, verdict, stored_verdict)
    return [*writes, write] if write else writes


def _verdict_write(
    case: GroupCase, verdict: Verdict | None, stored: Stored[Verdict] | None
) -> Write | None:
    keys, name = case.keys, case.name
    cut_off = cut_off_event(name, stored.record if stored else None, verdict)
    if verdict is None:
        return Write(keys.verdict(name), None, stored.mod_revision, cut_off) if stored else None
    lost = case.record.epoch if case.record and election_loser(case.snapshot, case.record) else None
    verdict = verdict.model_copy(update={"nonce": "", "lost_election": lost})
    if stored is not None and stored.record.model_copy(update={"nonce": ""}) == verdict:
        return None
    phase = reported_phase(case, verdict)
    changed = (
        stored is None
        or stored.record.phase not in (verdict.phase, phase)
        or stored.record.reasons != verdict.reasons
    )
    reason = Reason.of("group_judged", group=name, phase=phase.value, reasons=list(verdict.reasons))
    expected = stored.mod_revision if stored else 0
    event = cut_off or _loss_warning(verdict, stored) or (reason if changed else None)
    return Write(keys.verdict(name), verdict, expected, event)


def _loss_warning(verdict: Verdict, stored: Stored[Verdict] | None) -> Reason | None:
    """Return a warning event if several servers in a row were lost while they ran the group.

    Return None if this was already reported, if too few servers were lost, or if the group's status
    has other reasons and therefore its own event.
    """
    last = verdict.failures[-1] if verdict.failures else None
    if last is None or verdict.reasons or (stored is not None and last in stored.record.failures):
        return None
    count = repeated_losses(verdict.failures, last.at_wall)
    if not count or last.kind is not FailureKind.LOST:
        return None
    return Reason.of("group_owners_lost", group=verdict.group, server=last.server, count=count)


def barrier_reason(snapshot: Snapshot) -> str | None:
    """Explain why the startup barrier still waits for missing servers after a cold start."""
    if is_bypassed(snapshot):
        return None
    for stored in snapshot.ownerships.values():
        if _is_here(snapshot, stored.record) and proof_of_stop(snapshot, stored.record) is None:
            return None
    missing = [
        name
        for name in snapshot.specs.workers
        if standing(snapshot, name) in (Standing.OFFLINE, Standing.STORE_ISOLATED, Standing.FENCED)
        or _never_heard(snapshot, name)
    ]
    if not missing or snapshot.now >= _barrier_end(snapshot):
        return None
    return f"startup barrier: waiting for {', '.join(missing)}"


def _is_here(snapshot: Snapshot, record: Ownership) -> bool:
    """Return whether the group's owner sends heartbeats and has not rebooted since the grant.

    If so, the cluster is not in a cold start. A session in the store would not prove that, because
    it may be left from before a power loss.
    """
    if record.owner == snapshot.me:
        return record.boot_id == snapshot.boot_id
    peer = snapshot.peers.peers.get(record.owner or "")
    return peer is not None and not peer.silent and peer.boot_id == record.boot_id


def _never_heard(snapshot: Snapshot, server: str) -> bool:
    """Return whether no heartbeat has arrived from the server since this agent started.

    A session may be left from before a power loss, because etcd extends all leases when it
    restarts.
    """
    peer = snapshot.peers.peers.get(server)
    return server != snapshot.me and (peer is None or peer.heard_at is None)


def _barrier_end(snapshot: Snapshot) -> float:
    holder = snapshot.coordinator
    mine = holder is not None and holder.record.server == snapshot.me
    since = holder.seen_at if holder is not None and mine else snapshot.now
    unheard = any(_never_heard(snapshot, name) for name in snapshot.specs.servers)
    return since + max(
        snapshot.specs.cluster.spec.startup_barrier, MIN_SEARCH_S if unheard else 0.0
    )


def _earliest(snapshot: Snapshot, times: tuple[float, ...]) -> float | None:
    ahead = [t for t in times if t > snapshot.now]
    slot = snapshot.fence_slot
    if slot is not None and not slot.record.closed:
        ahead.append(slot_end(slot) + 0.001)
    later = [t for t in ahead if t > snapshot.now]
    return min(later) if later else None
