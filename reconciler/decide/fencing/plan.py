"""Plans fencing: asks suspected servers to prove that they are alive, and fences the rest.

Invariants: only one fence runs at a time. No fence begins if the store would lose its quorum.
No server is fenced for silence while it answers, sends heartbeats, or is within its tolerated
silence. A fence that failed or has no result never proves that a server is off.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from reconciler.decide.actions import AskMembers, Effect, PrepareFence, Reason, Write
from reconciler.decide.fencing.attempts import (
    executors,
    failures,
    is_tried,
    levels_to_try,
    retry_at,
)
from reconciler.decide.fencing.drills import (
    drills_asked,
    has_drilled_session,
    is_returning,
    to_switch_off,
)
from reconciler.decide.fencing.execution import abandoned, execution, watches_quorum
from reconciler.decide.fencing.identities import known
from reconciler.decide.fencing.levels import levels_in_force
from reconciler.decide.fencing.lost_session import deserted_at, deserting
from reconciler.decide.fencing.one_way import answer_due, cut_off, deaf_challenges, deaf_owners
from reconciler.decide.fencing.quorum import quorum_unproven
from reconciler.decide.keys import Keys
from reconciler.decide.obstacle import Obstacle
from reconciler.decide.records import (
    Challenge,
    FenceIntent,
    FenceReason,
    OperationKind,
    OperationPhase,
)
from reconciler.decide.servers.drain import is_leaving
from reconciler.decide.servers.membership import (
    Role,
    Standing,
    agreed_silent,
    boots_of,
    can_judge,
    owned_by,
    proven_off,
    session_of,
    slot_open,
    standing,
    unreadable,
)
from reconciler.decide.servers.other_store import maybe_replaced
from reconciler.decide.servers.patience import (
    CHALLENGE_RENEW_S,
    reads_off,
    silent_since,
    tolerated_until,
)
from reconciler.decide.servers.pause import (
    is_spared,
    still_unpaused,
)
from reconciler.decide.servers.released import released
from reconciler.decide.servers.spare_vote import awaits_spare, is_pair, spare_can_replace
from reconciler.decide.servers.store_life import in_doubt
from reconciler.decide.snapshot import Snapshot
from specs.instances import is_instance
from specs.scalars import parse_duration

POWER_OFF_S = 5.0
"""The power-off timeout for a fence level that sets none."""
SPARE_S = 5.0
"""Extra seconds allowed for a fence, to claim it, probe addresses and store the result."""
CHALLENGE_LEAD_S = 1.0
MEMBERS_ASK_S = 0.3
POWER_POLL_S = (0.2, 1.0)
"""The minimum and maximum interval for polling the power state of a silent server."""
LAST_POLL_S = 0.3
"""Power polling stops this many seconds before a fence, so that the device is not busy."""


class Suspicion(StrEnum):
    """The state of a server with respect to fencing: why it is, or is not, to be fenced."""

    NONE = "none"
    WAITING_FOR_ANSWER = "waiting-for-answer"
    ANSWERS_THROUGH_STORE = "answers-through-store"
    DEAD_OR_ISOLATED = "dead-or-isolated"


@dataclass(frozen=True, slots=True)
class FencingPlan:
    """The fencing part of a decision.

    `blocked` maps a server that needs fencing to why it cannot be fenced now. `unanswered` are the
    silent servers that did not answer, including those whose silence is still tolerated.
    """

    challenges: tuple[Write, ...] = ()
    intent: Write | None = None
    results: tuple[Write, ...] = ()
    effects: tuple[Effect, ...] = ()
    blocked: tuple[tuple[str, str], ...] = ()
    wake_at: tuple[float, ...] = ()
    unanswered: tuple[str, ...] = ()

    @property
    def victim(self) -> str | None:
        """The server that this plan begins to fence."""
        record = self.intent.record if self.intent else None
        return record.victim if isinstance(record, FenceIntent) else None


def matters(snapshot: Snapshot, server: str) -> bool:
    """Return whether the server would have to be fenced if it failed.

    That is the case if it has a session, may still run groups from before a restore of the store,
    or owns a group that is neither released nor proven stopped. The session of a witness does not
    count, because a witness is given no group. Nor does that of a server on which a group was left
    running: its package may just have been removed, and a fence would end that group. A server
    that boots after a failed drill may still have its old session, which does not count either.
    """
    is_exempt = server in snapshot.specs.witnesses or server in _hosts_of_released(snapshot)
    is_exempt |= is_returning(snapshot, server) and has_drilled_session(snapshot, server)
    session = None if is_exempt else session_of(snapshot, server)
    return (session is not None and not is_leaving(snapshot, server)) or _may_run(snapshot, server)


def _hosts_of_released(snapshot: Snapshot) -> set[str | None]:
    return {record.left_on for record in released(snapshot)}


def _may_run(snapshot: Snapshot, server: str) -> bool:
    """Return whether a group cannot fail over until the server is proven to have stopped."""
    if in_doubt(snapshot, server):
        return True
    for name, stored in owned_by(snapshot).get(server, {}).items():
        own = stored.record
        if proven_off(snapshot, server, own.boot_id) or is_instance(name):
            continue
        release = snapshot.releases.get(name)
        if release is None or release.record.epoch != own.epoch:
            return True
    return False


def suspicion(snapshot: Snapshot, server: str) -> Suspicion:
    """Return whether and why another server is to be fenced, from its heartbeats and records."""
    peer = snapshot.peers.peers.get(server)
    if peer is None or not (peer.suspect or peer.silent) or not can_judge(snapshot):
        return Suspicion.NONE
    if _answered(snapshot, server):
        return Suspicion.ANSWERS_THROUGH_STORE
    challenge = snapshot.challenges.get(server)
    if challenge is None or not _outstanding(snapshot, server):
        return Suspicion.WAITING_FOR_ANSWER
    waited = snapshot.now - challenge.seen_at
    if not agreed_silent(snapshot, server) or waited < snapshot.specs.timing.challenge_timeout:
        return Suspicion.WAITING_FOR_ANSWER
    return Suspicion.DEAD_OR_ISOLATED


def _silence_deadline(snapshot: Snapshot, server: str) -> float:
    """Return the time from which missing heartbeats alone justify fencing the server."""
    since = silent_since(snapshot, server)
    return tolerated_until(snapshot, server, since, idle=not _may_run(snapshot, server))


def _is_due(snapshot: Snapshot, server: str) -> bool:
    """Return whether a silent server has been waited for long enough to fence it.

    If its fence device reads *off*, the first attempt need not wait. If that attempt fails, the
    reading was wrong or the server is on again, so the full wait applies.
    """
    is_evident = reads_off(snapshot, server) and not failures(snapshot, server)
    return is_evident or snapshot.now >= _silence_deadline(snapshot, server)


def _prepare(snapshot: Snapshot, server: str) -> PrepareFence:
    """Return the order to connect to the server's fence device ahead of a fence.

    The order includes polling the power state as long as that can speed up the fence.
    """
    whose = known(snapshot, server, boots_of(snapshot, server))
    is_late = snapshot.now >= _silence_deadline(snapshot, server) - LAST_POLL_S
    if is_late or reads_off(snapshot, server) or failures(snapshot, server):
        return PrepareFence(server, whose)
    shortest, longest = POWER_POLL_S
    waited = snapshot.now - silent_since(snapshot, server)
    return PrepareFence(server, whose, min(longest, max(shortest, waited / 10)))


def _outstanding(snapshot: Snapshot, server: str) -> bool:
    """Return whether the server was asked to prove it is alive, and sent no heartbeat since."""
    challenge, own = snapshot.challenges.get(server), snapshot.own_session
    if challenge is None or snapshot.now - challenge.seen_at > CHALLENGE_RENEW_S:
        return False
    if own is not None and challenge.mod_revision < own.mod_revision:
        return False  # `seen_at` is this agent's start, so the age is unknown
    heard_at = snapshot.peers.peers[server].heard_at
    return heard_at is None or challenge.seen_at > heard_at


def _answered(snapshot: Snapshot, server: str) -> bool:
    challenge, answer = snapshot.challenges.get(server), snapshot.answers.get(server)
    return (
        challenge is not None
        and answer is not None
        and answer.record.nonce == challenge.record.nonce
        and _outstanding(snapshot, server)
    )


def challenge_writes(snapshot: Snapshot, keys: Keys, suspects: Sequence[str]) -> list[Write]:
    """Return writes that ask each suspected server to prove that it is alive.

    A server that was already asked during the current suspicion is skipped.
    """
    writes = []
    for server in suspects:
        if _outstanding(snapshot, server) or _is_backing_off(snapshot, server):
            continue
        if unreadable(snapshot, keys.challenge(server)) is not None:
            continue
        stored = snapshot.challenges.get(server)
        heard_at = snapshot.peers.peers[server].heard_at
        again = stored is not None and (heard_at is None or stored.seen_at > heard_at)
        reason = None if again else Reason.of("server_challenged", server=server)
        writes.append(
            Write(
                key=keys.challenge(server),
                record=Challenge(server=server, challenger=snapshot.me),
                expected=stored.mod_revision if stored else 0,
                reason=reason,
            )
        )
    return writes


def _is_backing_off(snapshot: Snapshot, server: str) -> bool:
    """Return whether the next attempt to fence the server is still delayed by the backoff.

    Shortly before the backoff ends, the server is asked again to prove that it is alive.
    """
    ahead = snapshot.now + snapshot.specs.timing.challenge_timeout + CHALLENGE_LEAD_S
    return server in snapshot.specs.servers and retry_at(snapshot, server) > ahead


def plan_fencing(snapshot: Snapshot, keys: Keys, role: Role, *, cold: bool) -> FencingPlan:
    """Return the plan for challenging and fencing servers whose heartbeats have stopped.

    This runs on every server, whatever its role, because any server may have to execute a fence.

    `cold` means that the cluster is in a cold start. A server that has not sent a heartbeat yet may
    then still be booting, so it is waited for.
    """
    results, effects = execution(snapshot, keys)
    if role not in (Role.COORDINATOR, Role.VACANT, Role.DEPUTY):
        polls, wake = _poll_members(snapshot, [], [])
        return FencingPlan(results=results, effects=effects + polls, wake_at=tuple(wake))
    suspects = [
        name
        for name in sorted(snapshot.specs.servers)
        if name != snapshot.me
        and _is_suspect(snapshot, name)
        and standing(snapshot, name) in (Standing.SUSPECT, Standing.SILENT, Standing.OFFLINE)
        and matters(snapshot, name)
        and not is_spared(snapshot, name)
        and not (cold and snapshot.peers.peers[name].heard_at is None)
    ]
    requested = fences_requested(snapshot)
    near = [name for name in suspects if not _is_backing_off(snapshot, name)]
    effects = effects + tuple(_prepare(snapshot, name) for name in near)
    doomed = [*suspects, *requested, *deserters(snapshot), *deaf_owners(snapshot)]
    doomed += drills_asked(snapshot)
    polls, wake = _poll_members(snapshot, doomed, suspects)
    effects += polls
    wake.extend(deserted_at(snapshot, name) for name in deserting(snapshot))
    wake.extend(answer_due(snapshot, name) for name in deaf_owners(snapshot))
    for name in suspects:
        challenge = snapshot.challenges.get(name)
        lead = snapshot.specs.timing.challenge_timeout + CHALLENGE_LEAD_S
        wake += retry_at(snapshot, name) - lead + 0.001, _silence_deadline(snapshot, name) + 0.001
        if challenge is not None:
            wake.append(challenge.seen_at + snapshot.specs.timing.challenge_timeout)
            wake.append(challenge.seen_at + CHALLENGE_RENEW_S + 0.001)
    challenges = [*challenge_writes(snapshot, keys, suspects), *deaf_challenges(snapshot, keys)]
    unanswered = [n for n in suspects if suspicion(snapshot, n) is Suspicion.DEAD_OR_ISOLATED]
    victims = [n for n in unanswered if _is_due(snapshot, n)]
    victims += [n for n in cut_off(snapshot) if not _is_backing_off(snapshot, n)]
    victims += [n for n in deserters(snapshot) if n not in victims]
    victims = [n for n in victims if not is_spared(snapshot, n)]
    victims += [n for n in requested if n not in victims]
    victims += [n for n in to_switch_off(snapshot) if n not in victims]
    if role is Role.DEPUTY and snapshot.coordinator is not None:
        # A deputy fences only the coordinator; other dead servers are left to the next coordinator.
        victims = [n for n in victims if n == snapshot.coordinator.record.server]
    if not results and role is Role.COORDINATOR:
        results = abandoned(snapshot, keys)
    if results:  # the slot is being freed in this very decision; the next one may open it again
        return FencingPlan(tuple(challenges), None, results, effects, (), tuple(wake))
    intent, blocked, retries = _choose_intent(snapshot, keys, victims)
    return FencingPlan(
        challenges=tuple(challenges),
        intent=intent,
        results=(),
        effects=effects,
        blocked=tuple(blocked),
        wake_at=tuple(wake + retries),
        unanswered=tuple(unanswered),
    )


def _is_suspect(snapshot: Snapshot, server: str) -> bool:
    peer = snapshot.peers.peers.get(server)
    return peer is not None and (peer.suspect or peer.silent) and can_judge(snapshot)


def fences_requested(snapshot: Snapshot) -> list[str]:
    """Return the servers that an operator asked to fence.

    A server stays listed until an attempt has succeeded or all attempts have failed.
    """
    found = set()
    for stored in snapshot.operations.values():
        operation = stored.record
        victim = operation.target.removeprefix("server/")
        tried = is_tried(snapshot, victim, stored.mod_revision)
        running = operation.phase is OperationPhase.RUNNING
        if operation.kind is OperationKind.FENCE and running and not tried:
            found.add(victim)
    return sorted(found)


def deserters(snapshot: Snapshot) -> list[str]:
    """Return the group owners that lost their store session and got no new one in time."""
    return [
        server
        for server in deserting(snapshot)
        if snapshot.now >= deserted_at(snapshot, server) and not _is_backing_off(snapshot, server)
    ]


def _choose_intent(
    snapshot: Snapshot, keys: Keys, victims: Sequence[str]
) -> tuple[Write | None, list[tuple[str, str]], list[float]]:
    blocked: list[tuple[str, str]] = []
    retries: list[float] = []
    for victim in victims:
        if slot_open(snapshot):
            slot = snapshot.fence_slot
            if slot is not None and slot.record.victim != victim:
                blocked.append((victim, f"waiting for the fence of {slot.record.victim} to end"))
            continue
        if (replaced := maybe_replaced(snapshot)) and victim not in fences_requested(snapshot):
            blocked.append((victim, replaced))
            continue
        reason = obstacle(snapshot, victim)
        if reason is not None:
            blocked.append((victim, reason.text))
            continue
        if awaits_spare(snapshot, victim):
            blocked.append((victim, f"waiting for {victim} to hand over the spare vote"))
            continue
        due = retry_at(snapshot, victim)
        if due > snapshot.now:
            record = snapshot.fences[victim].record
            text = f"fencing {victim} failed at attempt {record.attempt}: {record.detail}"
            blocked.append((victim, text))
            retries.append(due)
            continue
        return _intent(snapshot, keys, victim), blocked, retries
    return None, blocked, retries


def obstacle(snapshot: Snapshot, victim: str) -> Obstacle | None:
    """Explain why this server must not or cannot be fenced now; None if it can."""
    spec = snapshot.specs.servers.get(victim)
    if spec is None or spec.spec.fencing is None or not spec.spec.fencing.levels:
        return Obstacle(f"{victim} has no fence device", passes=False)
    if not executors(snapshot, victim):
        return Obstacle(f"no other server is online to fence {victim}", passes=False)
    keys = Keys(snapshot.specs.cluster.metadata.name)
    needed = (keys.session(victim), keys.fence(victim), keys.challenge(victim), keys.answer(victim))
    if (problem := unreadable(snapshot, *needed)) is not None:
        return Obstacle(problem, passes=False)
    if spare_can_replace(snapshot, victim):
        return None
    text = quorum_unproven(snapshot, victim)
    return Obstacle(text, passes=True) if text else None


def _poll_members(
    snapshot: Snapshot, doomed: list[str], suspects: list[str]
) -> tuple[tuple[Effect, ...], list[float]]:
    """Return the effects and wake times that poll the etcd members before and during a fence."""
    if not doomed and not watches_quorum(snapshot):
        return (), []
    polls = () if _members_asked(snapshot, suspects) else (AskMembers(),)
    return polls, [snapshot.now + MEMBERS_ASK_S]


def _members_asked(snapshot: Snapshot, suspects: list[str]) -> bool:
    """Return whether the etcd members were polled recently, after all `suspects` went silent.

    A poll from before a crash is too old: the fence would have to wait for another poll.
    """
    missed_s = 2 * snapshot.specs.timing.heartbeat_interval
    for member in snapshot.store_members:
        if member.server in suspects and member.answered_at is not None:
            heard_at = snapshot.peers.peers[member.server].heard_at
            if heard_at is not None and member.answered_at < heard_at + missed_s <= snapshot.now:
                return False
    return any(
        m.answered_at is not None and snapshot.now - m.answered_at < MEMBERS_ASK_S
        for m in snapshot.store_members
    )


def _intent(snapshot: Snapshot, keys: Keys, victim: str) -> Write:
    failed = failures(snapshot, victim)
    choices = executors(snapshot, victim)
    fencing = snapshot.specs.servers[victim].spec.fencing
    levels = levels_to_try(snapshot, victim)
    executor = choices[failed % len(choices)]
    session = snapshot.sessions.get(executor)
    level = levels[(failed // len(choices)) % len(levels)]
    slot = snapshot.fence_slot
    why = _why(snapshot, victim)
    off_s = power_off_s(levels_in_force(snapshot.specs, victim)[level] if fencing else {})
    record = FenceIntent(
        victim=victim,
        covers=boots_of(snapshot, victim),
        executor=executor,
        executor_incarnation=session.record.incarnation if session else "",
        executor_boot=session.record.boot_id if session else "",
        level=level,
        attempt=failed + 1,
        # In a drill, the device may be checked first.
        valid_for_s=off_s * (2 if why is FenceReason.DRILL else 1) + SPARE_S,
        counts_from=snapshot.now if executor == snapshot.me else None,
        ends_with_session=executor == snapshot.me,
        requested_by=snapshot.me,
        reason=why.value,
        created_wall=snapshot.wall,
    )
    reason = Reason.of(
        "fence_requested",
        server=victim,
        executor=executor,
        level=level,
        attempt=failed + 1,
        why=why.value,
    )
    return Write(
        key=keys.fence_slot,
        record=record,
        expected=slot.mod_revision if slot else 0,
        reason=reason,
        depends=_depends(snapshot, keys, victim, why),
    )


def power_off_s(level: Mapping[str, Any]) -> float:
    """Return the number of seconds that a power-off through this fence level may take."""
    timeout = level.get("timeout")
    return parse_duration(str(timeout)) if timeout is not None else POWER_OFF_S


def _depends(
    snapshot: Snapshot, keys: Keys, victim: str, why: FenceReason
) -> tuple[tuple[str, int], ...]:
    if why is FenceReason.ASKED:
        return ()
    if why is FenceReason.DRILL:
        drill, cordon = snapshot.drills[victim], snapshot.cordons[victim]
        return (
            (keys.drill(victim), drill.mod_revision),
            (keys.cordon(victim), cordon.mod_revision),
        )
    found = (*_signs_of_life(snapshot, keys, victim), *still_unpaused(snapshot, keys))
    if not is_pair(snapshot):
        return found
    fence = snapshot.fences.get(victim)  # the holder may be storing its own proof right now
    return (*found, (keys.fence(victim), fence.mod_revision if fence else 0))


def _signs_of_life(snapshot: Snapshot, keys: Keys, victim: str) -> tuple[tuple[str, int], ...]:
    """Return the store keys that the server to fence writes while alive, with their revisions.

    The fence request may be stored seconds after the decision. Its transaction compares these
    revisions, so that a sign of life in between cancels the fence.
    """
    session, answer = snapshot.sessions.get(victim), snapshot.answers.get(victim)
    return (
        (keys.session(victim), session.mod_revision if session else 0),
        (keys.answer(victim), answer.mod_revision if answer else 0),
    )


def _why(snapshot: Snapshot, victim: str) -> FenceReason:
    if victim in fences_requested(snapshot):
        return FenceReason.ASKED
    if victim in cut_off(snapshot):
        return FenceReason.DEAF
    if victim in deserters(snapshot):
        return FenceReason.DESERTED
    if victim in to_switch_off(snapshot) and session_of(snapshot, victim) is not None:
        return FenceReason.DRILL
    return FenceReason.SILENT
