"""Handles an operator's requests to fence a server, and to confirm that a server is off."""

from collections.abc import Iterable

from reconciler.decide.actions import Advice, Effect, ProbeAddresses, Reason, Write
from reconciler.decide.fencing.attempts import is_tried
from reconciler.decide.fencing.execution import (
    member_runs_on,
    still_proven,
    victim_addresses,
    without_moved,
)
from reconciler.decide.fencing.plan import obstacle
from reconciler.decide.keys import Keys
from reconciler.decide.operations.steps import finish, running
from reconciler.decide.records import FenceOutcome, FenceRecord, Operation, OperationPhase
from reconciler.decide.servers.going_down import reboot_in_the_way
from reconciler.decide.servers.membership import (
    agreed_silent,
    boots_of,
    can_judge,
    managed_boots,
    proven_off,
    reachable_peers,
    session_of,
    unreadable,
)
from reconciler.decide.servers.released import released_on
from reconciler.decide.snapshot import LocalProbe, Snapshot, Stored

JUDGE_WITHIN_S = 10.0
"""How many seconds a `confirm-fence` request waits for a stalled coordinator to catch up."""


def fence_step(snapshot: Snapshot, keys: Keys, stored: Stored[Operation]) -> Write | None:
    operation = stored.record
    victim = operation.target.removeprefix("server/")
    if victim not in snapshot.specs.servers:
        return finish(snapshot, keys, stored, False, f"there is no server {victim}")
    fence = snapshot.fences.get(victim)
    if operation.phase is OperationPhase.PENDING:
        reason = obstacle(snapshot, victim)
        if reason is not None and not reason.passes:
            return finish(snapshot, keys, stored, False, reason.text)
        if (reboot := reboot_in_the_way(snapshot, victim)) is not None:
            return finish(snapshot, keys, stored, False, reboot)
        return running(keys, stored)
    if fence is not None and is_tried(snapshot, victim, stored.mod_revision):
        text = f"{victim}: {fence.record.detail}"
        if not fence.record.proves_off:
            return finish(snapshot, keys, stored, False, text)
        text = f"{text}; {victim} stays off until you power it on"
        return finish(snapshot, keys, stored, True, Advice(text, f"clusterctl fence on {victim}"))
    return None


def confirm_step(
    snapshot: Snapshot, keys: Keys, stored: Stored[Operation]
) -> tuple[Write | None, Iterable[Effect], Iterable[Write]]:
    """Process an operator's confirmation that a server is off.

    It is refused if the server shows signs of life. Return (the operation's write or None, the
    address probes to run, the writes that record the server as off).
    """
    operation = stored.record
    victim = operation.target.removeprefix("server/")
    problem = unreadable(snapshot, keys.session(victim), keys.fence(victim))
    if problem is not None:
        return finish(snapshot, keys, stored, False, problem), (), ()
    boots = boots_of(snapshot, victim)
    if not boots or all(proven_off(snapshot, victim, boot) for boot in boots):
        text = f"no confirmation needed: no group is waiting for {victim} to be off"
        return finish(snapshot, keys, stored, False, text), (), ()
    if operation.boot_id not in boots:
        text = f"{victim} has rebooted in the meantime"
        advice = Advice(text, f"clusterctl get server/{victim}")
        return finish(snapshot, keys, stored, False, advice), (), ()
    heard = _why_not_silent(snapshot, victim)
    if heard is not None:
        if _may_judge_soon(snapshot, victim, stored.seen_at):
            return None, (), ()
        return finish(snapshot, keys, stored, False, heard), (), ()
    if session_of(snapshot, victim) is not None:
        ttl = snapshot.specs.timing.session_ttl
        text = f"{victim} still has a session in the store; try again in {ttl:.0f} s"
        return finish(snapshot, keys, stored, False, text), (), ()
    probe = snapshot.local_probes.get(operation.id)
    if probe is None:
        return None, [ProbeAddresses(operation.id, _addresses(snapshot, victim))], ()
    if (answering := _why_not_off(snapshot, victim, probe)) is not None:
        return finish(snapshot, keys, stored, False, answering), (), ()
    fence = snapshot.fences.get(victim)
    record = FenceRecord(
        server=victim,
        covers=boots,
        outcome=FenceOutcome.CONFIRMED_BY_PERSON,
        executor=snapshot.me,
        detail=f"{operation.who or 'somebody'} confirmed that {victim} is off: {operation.why}",
        at_wall=snapshot.wall,
        earlier=still_proven(snapshot, victim, boots),
    )
    reason = Reason.of("fence_confirmed_by_person", server=victim, who=operation.who)
    session = snapshot.sessions.get(victim)
    proof = Write(
        keys.fence(victim),
        record,
        fence.mod_revision if fence else 0,
        reason,
        # It may have come back a moment ago, and our copy of the store may not know it yet.
        ((keys.session(victim), session.mod_revision if session else 0),),
    )
    done = finish(snapshot, keys, stored, True, f"{victim} is now treated as off")
    return done, (), (proof,)


def _addresses(snapshot: Snapshot, victim: str) -> tuple[str, ...]:
    """Return the addresses that must not answer if `victim` is off.

    Those of a released group may have moved since, so they must not hold up a failover.
    """
    if not all(proven_off(snapshot, victim, boot) for boot in managed_boots(snapshot, victim)):
        return victim_addresses(snapshot, victim)
    return tuple(
        address
        for group in released_on(snapshot, victim)
        for resource in snapshot.specs.resources_of(group).values()
        for address in resource.spec.used_addresses()
    )


def _may_judge_soon(snapshot: Snapshot, victim: str, asked_at: float) -> bool:
    """Return whether a recent `fence confirm` only waits for this server's stall to end."""
    peer = snapshot.peers.peers.get(victim)
    if can_judge(snapshot) or peer is None or snapshot.now - asked_at >= JUDGE_WITHIN_S:
        return False
    return peer.heard_at is None or peer.heard_at < asked_at


def _why_not_off(snapshot: Snapshot, victim: str, probe: LocalProbe) -> str | None:
    """Describe a sign that the silent server `victim` may still be running; None without one."""
    if probe.error:
        return (
            f"{snapshot.me} cannot check whether addresses of {victim} still answer: {probe.error}"
        )
    if answered := without_moved(snapshot, victim, probe.answered):
        address, mac = sorted(answered.items())[0]
        return f"{victim} is not off: its address {address} still answers from {mac}"
    if member_runs_on(victim, snapshot.store_members):
        return f"{victim} is not off: its etcd member answered a moment ago"
    return None


def _why_not_silent(snapshot: Snapshot, victim: str) -> str | None:
    """Explain why not all servers agree that the heartbeats of `victim` stopped, or None."""
    if victim == snapshot.me:
        return f"{victim} is not off: it is the coordinator right now"
    if victim not in snapshot.specs.servers:
        return None  # its heartbeats are no longer watched; its session and addresses are checked
    if not can_judge(snapshot):
        return f"{snapshot.me} has just stalled and may have missed heartbeats; try again"
    peer = snapshot.peers.peers.get(victim)
    if peer is None:
        return f"the heartbeat daemon of {snapshot.me} does not monitor {victim} yet; try again"
    if agreed_silent(snapshot, victim):
        return None
    hearing = [n for n, o in reachable_peers(snapshot).items() if victim not in o.sees_silent]
    where = f" at {', '.join(hearing)}" if peer.silent else ""
    return f"{victim} is not off: its heartbeats still arrive{where}"
