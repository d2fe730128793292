"""Carries out the fence request (intent) assigned to this server, and checks the result.

Invariants: a request is carried out only once, only while it is valid, and only in the agent
session that it names. Its result never revokes an earlier proof that a server is off. A fence
device's report of a power-off is not a proof if any evidence contradicts it.
"""

from collections.abc import Mapping, Sequence

from reconciler.decide.actions import Effect, ExecuteFence, Reason, Write
from reconciler.decide.fencing.attempts import is_requested
from reconciler.decide.fencing.drills import drilled, is_returning, why_in_use
from reconciler.decide.fencing.identities import known
from reconciler.decide.fencing.lost_session import is_back
from reconciler.decide.fencing.one_way import is_well
from reconciler.decide.fencing.quorum import quorum_lost, quorum_unproven
from reconciler.decide.hearing import PeersView
from reconciler.decide.keys import Keys
from reconciler.decide.records import (
    FenceIntent,
    FenceOutcome,
    FenceReason,
    FenceRecord,
    Proof,
)
from reconciler.decide.servers.cluster_stop import is_cluster_stopped
from reconciler.decide.servers.membership import (
    CLAIM_WITHIN_S,
    boots_of,
    can_judge,
    named_in_slot,
    session_proven,
    slot_end,
    slot_open,
    unreadable,
)
from reconciler.decide.servers.neighbours import ALARM_INTERVALS
from reconciler.decide.servers.pause import is_spared
from reconciler.decide.servers.spare_vote import awaits_spare, depends_on_partner, is_pair
from reconciler.decide.servers.store_life import in_doubt
from reconciler.decide.snapshot import LocalFence, Snapshot, Specs, Stored, StoreMember
from specs.guid import same_guid

NOT_SENT = "no power-off command was sent"
NOT_REPEATED = "a power-off command was sent and may still take effect, but was not repeated"
REPORTS_OFF = "the device reports power off"
REPEATED_ASK_FACTOR = 4
JUST_ASKED_S = 1.0


def execution(snapshot: Snapshot, keys: Keys) -> tuple[tuple[Write, ...], tuple[Effect, ...]]:
    """Return the (writes, effects) for the fence request that is assigned to this server.

    The effect executes the fence. Once the fence has a result, the writes store that result.
    """
    slot = _own_intent(snapshot)
    if slot is None:
        return (), ()
    intent = slot.record
    done = snapshot.local_fences.get(intent.nonce)
    if done is None and (why := _called_off(snapshot, slot)):
        done = LocalFence(FenceOutcome.FAILED, why)
    if done is not None:
        return (_result(snapshot, keys, intent, done)), ()
    if intent.counts_from is None or named_in_slot(snapshot, snapshot.me):
        return (), ()
    valid_until = intent.counts_from + intent.valid_for_s
    if snapshot.now >= valid_until or _awaits_quorum(snapshot, intent):
        return (), ()
    addresses = victim_addresses(snapshot, intent.victim)
    whose = known(snapshot, intent.victim, intent.covers)
    return (), (ExecuteFence(intent, slot.mod_revision, valid_until, addresses, whose),)


def claims(snapshot: Snapshot, keys: Keys) -> tuple[Write, ...]:
    """Return the write by which this server accepts a fence that another server assigned to it.

    The request may have arrived late, so it is rewritten before it is carried out. Its validity
    period then starts anew; this server measures it from just before it sends the write.
    """
    slot = _own_intent(snapshot)
    if slot is None or slot.record.counts_from is not None or named_in_slot(snapshot, snapshot.me):
        return ()
    intent = slot.record
    late = snapshot.now >= slot.seen_at + min(intent.valid_for_s, CLAIM_WITHIN_S) / 2
    if late or intent.nonce in snapshot.local_fences or _called_off(snapshot, slot):
        return ()
    claimed = intent.model_copy(
        update={"counts_from": snapshot.now, "ends_with_session": True},
    )
    return (Write(keys.fence_slot, claimed, slot.mod_revision),)


def watches_quorum(snapshot: Snapshot) -> bool:
    """Return whether this server executes a fence that depends on other servers' etcd members.

    In a pair, the remaining votes are the executor's own.
    """
    return _own_intent(snapshot) is not None and not is_pair(snapshot)


def _awaits_quorum(snapshot: Snapshot, intent: FenceIntent) -> bool:
    """Return whether the attempt must wait, because the quorum may have changed since the request.

    Members may have failed, or a pair's spare may have been retired.

    An attempt that must be cancelled does not wait. Only the fence loop can cancel a claimed one,
    because only it knows whether a command was sent.
    """
    is_unproven = watches_quorum(snapshot) and bool(quorum_unproven(snapshot, intent.victim))
    return (is_unproven or awaits_spare(snapshot, intent.victim)) and not needless(snapshot, intent)


def _own_intent(snapshot: Snapshot) -> Stored[FenceIntent] | None:
    """Return the pending fence request that is assigned to this agent's store session, or None."""
    slot, own = snapshot.fence_slot, snapshot.own_session
    if slot is None or slot.record.closed or slot.record.executor != snapshot.me:
        return None
    if own is None or slot.record.executor_incarnation != own.incarnation:
        return None
    # Otherwise this server may have stalled, and the intent may be older than it looks.
    return slot if session_proven(snapshot) else None


def _called_off(snapshot: Snapshot, slot: Stored[FenceIntent]) -> str:
    """Explain why a fence that has not started must be cancelled; "" if it may go on."""
    if slot.record.counts_from is not None or snapshot.now >= slot_end(slot):
        return ""
    return needless(snapshot, slot.record)


def needless(snapshot: Snapshot, intent: FenceIntent) -> str:
    """Explain why this fence must be cancelled; "" if it may go on, or if that is unknown."""
    if depends_on_partner(snapshot, intent.victim):
        return f"{NOT_SENT}: {_lacks_vote(snapshot.me)}"
    lost = quorum_lost(snapshot, intent.victim) if watches_quorum(snapshot) else ""
    return f"{NOT_SENT}: {lost}" if lost else _cause_ended(snapshot, intent)


def _lacks_vote(server: str) -> str:
    return f"the store would lose its quorum: {server} does not have the spare vote"


def _cause_ended(snapshot: Snapshot, intent: FenceIntent) -> str:
    victim = intent.victim
    if intent.reason == FenceReason.ASKED:
        asked = is_requested(snapshot, victim)
        return "" if asked else f"{NOT_SENT}: the request to fence {victim} has ended"
    if intent.reason == FenceReason.DRILL:
        if not drilled(snapshot, victim):
            return f"{NOT_SENT}: the fence drill of {victim} has ended"
        used = why_in_use(snapshot, victim)
        return f"{NOT_SENT}: {used}" if used else ""
    if is_pair(snapshot) and intent.covers and _proven_meanwhile(snapshot, intent):
        return f"{NOT_SENT}: {victim} has been fenced meanwhile"  # and may be booting again
    if is_spared(snapshot, victim) and is_cluster_stopped(snapshot):
        return f"{NOT_SENT}: {victim} is not fenced while the cluster is stopped"
    if is_spared(snapshot, victim):
        return f"{NOT_SENT}: {victim} is not fenced in maintenance mode"
    peer = snapshot.peers.peers.get(victim)
    if peer is None or peer.suspect or peer.silent or not can_judge(snapshot):
        return ""
    if intent.reason == FenceReason.SILENT:
        return f"{NOT_SENT}: heartbeats from {victim} have resumed"
    if intent.reason == FenceReason.DEAF and is_well(snapshot, victim):
        return f"{NOT_SENT}: {victim} receives heartbeats again, or answered the liveness check"
    if intent.reason == FenceReason.DESERTED and is_back(snapshot, victim):
        return f"{NOT_SENT}: the agent of {victim} has reconnected to the store"
    return ""


def victim_addresses(snapshot: Snapshot, victim: str) -> tuple[str, ...]:
    """Return the IP addresses of the fenced server's groups, which must stop answering."""
    found: list[str] = []
    for name, stored in sorted(snapshot.ownerships.items()):
        if stored.record.owner == victim:
            found.extend(_group_addresses(snapshot, name))
    return tuple(found)


def without_moved(snapshot: Snapshot, victim: str, answered: Mapping[str, str]) -> dict[str, str]:
    """Return the answers of an address probe, except those for groups that have failed over.

    Another proof can move a group while its former owner is being fenced. The new owner's answer
    says nothing about `victim`. After a takeover without a proof, `victim` itself may be answering.
    A probe ignores this server's own addresses, so an answer for one of its groups counts too.
    """
    moved = {
        address
        for name, stored in snapshot.ownerships.items()
        if stored.record.owner not in (None, victim, snapshot.me)
        and stored.record.previous_owner == victim
        and stored.record.proof is not Proof.NONE
        for address in _group_addresses(snapshot, name)
    }.difference(victim_addresses(snapshot, victim))
    return {address: mac for address, mac in answered.items() if address not in moved}


def _group_addresses(snapshot: Snapshot, group: str) -> list[str]:
    resources = snapshot.specs.resources_of(group).values()
    return [address for resource in resources for address in resource.spec.used_addresses()]


def _result(
    snapshot: Snapshot,
    keys: Keys,
    intent: FenceIntent,
    done: LocalFence,
    instead: Reason | None = None,
) -> tuple[Write, ...]:
    stored = snapshot.fences.get(intent.victim)
    spec = snapshot.specs.servers.get(intent.victim)
    after = spec.spec.fencing.after_fence if spec and spec.spec.fencing else "stay-off"
    confirmed = done.outcome is FenceOutcome.CONFIRMED_OFF
    record = FenceRecord(
        server=intent.victim,
        covers=intent.covers,
        outcome=done.outcome,
        executor=intent.executor,
        level=intent.level,
        attempt=intent.attempt,
        detail=done.detail,
        guid=done.guid,
        at_wall=snapshot.wall,
        duration_ms=done.duration_ms,
        # A failed attempt may have undone a drill's power-on.
        power_on_due=(confirmed or is_returning(snapshot, intent.victim))
        # An operator who requested the fence wants the server off, and powers it on by hand.
        and intent.reason != FenceReason.ASKED
        and not is_requested(snapshot, intent.victim)
        and not _confirmed_meanwhile(snapshot, intent)
        # With others that missed a restore, it could form a majority of the old store.
        and not in_doubt(snapshot, intent.victim)
        and (after == "on" or drilled(snapshot, intent.victim)),
        earlier=still_proven(snapshot, intent.victim, intent.covers if confirmed else ()),
    )
    reason = Reason.of(
        "fence_confirmed" if confirmed else "fence_failed",
        server=intent.victim,
        executor=intent.executor,
        outcome=done.outcome.value,
        detail=done.detail,
        attempt=intent.attempt,
        duration_ms=round(done.duration_ms, 1),
    )
    # A drill must see the confirmation. Otherwise a device's proof wins: more groups accept it.
    ends_drill = drilled(snapshot, intent.victim) and _confirmed_meanwhile(snapshot, intent)
    if (ends_drill or not confirmed) and _proven_meanwhile(snapshot, intent):
        # A proof that an operator or a device has given since then takes precedence.
        return (_closed(snapshot, keys, intent, instead or reason),)
    put = Write(
        key=keys.fence(intent.victim),
        record=record,
        expected=stored.mod_revision if stored else 0,
        reason=None if instead else reason,
    )
    return put, _closed(snapshot, keys, intent, instead)


def _confirmed_meanwhile(snapshot: Snapshot, intent: FenceIntent) -> bool:
    """Return whether an operator has confirmed during this attempt that the victim is off."""
    stored, slot = snapshot.fences.get(intent.victim), snapshot.fence_slot
    if stored is None or slot is None or stored.mod_revision < slot.mod_revision:
        return False
    return stored.record.outcome is FenceOutcome.CONFIRMED_BY_PERSON


def _proven_meanwhile(snapshot: Snapshot, intent: FenceIntent) -> bool:
    stored, slot = snapshot.fences.get(intent.victim), snapshot.fence_slot
    if stored is None or slot is None or stored.mod_revision < slot.mod_revision:
        return False
    is_rewritten = intent.reason == FenceReason.ASKED and stored.mod_revision == slot.mod_revision
    if is_rewritten and not _confirmed_meanwhile(snapshot, intent):
        return False  # an old proof, written again to cancel its power-on
    return all(stored.record.proof_for(boot) is not None for boot in intent.covers)


def still_proven(snapshot: Snapshot, server: str, anew: tuple[str, ...]) -> dict[str, FenceOutcome]:
    """Return the results of earlier fences that the server's new fence record must keep.

    The result maps a boot id to the outcome that proved that this boot has ended. It omits boots
    that no record refers to any more, and those that the new record (`anew`) covers itself.
    """
    stored = snapshot.fences.get(server)
    if stored is None:
        return {}
    found = {boot: stored.record.proof_for(boot) for boot in boots_of(snapshot, server)}
    return {b: proof for b, proof in found.items() if proof is not None and b not in anew}


def _closed(
    snapshot: Snapshot, keys: Keys, intent: FenceIntent, reason: Reason | None = None
) -> Write:
    slot = snapshot.fence_slot
    record = intent.model_copy(update={"closed": True, "nonce": ""})
    return Write(keys.fence_slot, record, slot.mod_revision if slot else 0, reason)


def abandoned(snapshot: Snapshot, keys: Keys) -> tuple[Write, ...]:
    """Close a fence request that is obsolete, has timed out, or has lost its executing server.

    A request that ended without a result counts as a failed attempt, so another server tries next.
    """
    slot = snapshot.fence_slot
    if slot is None or slot.record.closed:
        return ()
    intent = slot.record
    if slot_open(snapshot):
        why = _called_off(snapshot, slot)
        reason = Reason.of("fence_called_off", server=intent.victim, reason=why)
        return (_closed(snapshot, keys, intent, reason),) if why else ()
    if unreadable(snapshot, keys.fence(intent.victim)) is not None:
        return (_closed(snapshot, keys, intent, _abandoned(intent)),)
    late = snapshot.now >= slot_end(slot)
    before = "the fence request expired" if late else "its store session ended"
    text = f"{intent.executor} did not report a result before {before}"
    if late and awaits_spare(snapshot, intent.victim):
        text = f"{text}; {_lacks_vote(intent.executor)}"
    done = LocalFence(FenceOutcome.FAILED, text)
    return _result(snapshot, keys, intent, done, _abandoned(intent))


def _abandoned(intent: FenceIntent) -> Reason:
    return Reason.of(
        "fence_abandoned",
        server=intent.victim,
        executor=intent.executor,
        attempt=intent.attempt,
    )


def ends_all(boot_id: str | None, covers: tuple[str, ...], newest: str | None) -> bool:
    """Return whether fencing boot `boot_id` of a server proves that all boots in `covers` ended.

    None stands for a power cut, which ends every boot. If `covers` has several boots, `boot_id`
    must be the `newest` one, which is the boot that created the server's store session.
    """
    if boot_id is None:
        return True
    return boot_id in covers and (len(covers) == 1 or boot_id == newest)


def delay_s(specs: Specs, server: str) -> float:
    """Return the maximum delay, in seconds, with which a server's heartbeat may arrive.

    Delays occur because a heartbeat disk is polled and a serial line is slow.
    """
    usual = specs.timing.heartbeat_interval
    paths = specs.cluster.spec.heartbeat_paths
    return max((p.every(usual) for p in paths if server in p.devices), default=0.0)


def time_to_silence_s(specs: Specs, server: str) -> float:
    """Return how long it can take to declare a server silent, given its slowest heartbeat path."""
    timing = specs.timing
    slowest = max(timing.heartbeat_interval, delay_s(specs, server))
    alarm = ALARM_INTERVALS if specs.cluster.spec.heartbeat_neighbours else 0
    return slowest * (timing.heartbeat_misses + 2 + alarm)


def ask_member_for_s(
    specs: Specs, intent: FenceIntent, members: Sequence[StoreMember], now: float
) -> float:
    """Return how many seconds to wait for the fenced server's etcd member to respond.

    A response would disprove the fence device's power-off report. After a crash the member has just
    failed to respond, so the result is 0. Later attempts wait longer, so that a slow response does
    not let a false report pass as a proof.
    """
    if intent.attempt > 1:
        return REPEATED_ASK_FACTOR * specs.timing.challenge_timeout
    if intent.requested_by != intent.executor:
        return specs.timing.challenge_timeout  # a first poll may have timed out while connecting
    times = {m.server: m.answered_at for m in members if m.answered_at is not None}
    is_fresh = any(now - at < JUST_ASKED_S for at in times.values())
    return 0.0 if is_fresh and intent.victim not in times else specs.timing.challenge_timeout


def member_runs_on(server: str, members: Sequence[StoreMember]) -> bool:
    """Return whether an etcd member has answered at one of the server's addresses."""
    return any(m.server == server and m.is_at_server and m.answered_at is not None for m in members)


def not_wanted(intent: FenceIntent, peers: PeersView, latest: float = float("inf")) -> str | None:
    """Explain why the power-off command must not be sent; None if it may be sent.

    This is checked right before sending. A server that is fenced for missing heartbeats must still
    be silent, and its last heartbeat must not be later than `latest`. A fence that started early,
    because the server appeared to be off, therefore only reads the power state.

    The recovery of a server that is still heard also shows in its heartbeats (see `needless`), so
    the view of them must be current.
    """
    peer, for_silence = peers.peers.get(intent.victim), intent.reason == FenceReason.SILENT
    is_heard = intent.reason in (FenceReason.DEAF, FenceReason.DESERTED)
    if peer is None or not (for_silence or is_heard):
        return None
    if not peers.pulse_alive or (for_silence and peers.paused):
        why = (
            f"the local heartbeat daemon stalled and may have missed heartbeats of {intent.victim}"
        )
        return f"{NOT_SENT}: {why}"
    if is_heard:
        return None
    if not peer.suspect and not peer.silent:
        return f"{NOT_SENT}: heartbeats from {intent.victim} have resumed"
    if peer.heard_at is not None and peer.heard_at > latest:
        return f"{NOT_SENT}: {intent.victim} has been silent for less than stallTolerance"
    return None


def judge_power_off(
    *,
    before_on: bool,
    after_off: bool,
    guid: str | None,
    expected_guid: str | None,
    identified: bool,
    peers: PeersView,
    victim: str,
    confirmed_at: float,
    answered: dict[str, str],
    member_answers: bool,
    ended_boots: tuple[str, ...] = (),
) -> tuple[FenceOutcome, str]:
    """Check a fence device's report against other evidence, and return (outcome, message).

    `expected_guid` is the configured or discovered GUID that the device must report. `identified`
    means that the device certainly belongs to the victim. `answered` maps each address of the
    victim's groups that still responds to its MAC address. `member_answers` means that the victim's
    etcd member responded after the power-off. `ended_boots` is set for a device that resets the
    server instead of cutting its power; heartbeats of any later boot do not contradict that.
    """
    if not after_off:
        return FenceOutcome.FAILED, "the device still reports power on after the power-off command"
    if expected_guid and (guid is None or not same_guid(guid, expected_guid)):
        reported = f"GUID {guid}" if guid is not None else "no GUID"
        return FenceOutcome.FAILED, f"the device reports {reported}, expected {expected_guid}"
    peer = peers.peers.get(victim)
    if peer is None or not peers.pulse_alive:
        text = f"{REPORTS_OFF}, but this server cannot check the heartbeats of {victim}"
        return FenceOutcome.FAILED, text
    has_rebooted = bool(ended_boots) and peer.boot_id not in (None, *ended_boots)
    if peer.heard_at is not None and peer.heard_at > confirmed_at and not has_rebooted:
        text = f"{REPORTS_OFF}, but {victim} still sends heartbeats"
        return FenceOutcome.CONTRADICTED, text
    if answered:
        address, mac = sorted(answered.items())[0]
        text = f"{REPORTS_OFF}, but {address} still answers from MAC {mac}"
        return FenceOutcome.CONTRADICTED, text
    if member_answers:
        text = f"{REPORTS_OFF}, but the etcd member on {victim} still answers"
        return FenceOutcome.CONTRADICTED, text
    if not peer.silent and not has_rebooted:
        text = f"{REPORTS_OFF}, but the heartbeats of {victim} have not timed out on every path"
        return FenceOutcome.CONTRADICTED, text
    if not before_on and not identified:
        text = f"the power was already off, and the fence device is not known to control {victim}"
        return FenceOutcome.FAILED, text
    return FenceOutcome.CONFIRMED_OFF, "the device confirms power off"
