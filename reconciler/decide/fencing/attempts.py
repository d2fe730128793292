"""Chooses the executing server, the fence level and the time of each fence attempt.

Each online server tries each level once without delay. After that, retries use a backoff.
"""

from reconciler.decide.records import DrillStep, FenceOutcome, OperationKind
from reconciler.decide.servers.membership import (
    Standing,
    boots_of,
    fence_is_current,
    session_of,
    slot_open,
    standing,
)
from reconciler.decide.servers.neighbours import near
from reconciler.decide.snapshot import Snapshot

RETRY_FIRST_S = 5.0
RETRY_LAST_S = 300.0
MAX_DOUBLINGS = 16


def executors(snapshot: Snapshot, victim: str) -> list[str]:
    """Return the servers that can fence `victim`; never the victim itself, nor a witness.

    This server comes first, because it is already connected to the fence device.
    """
    others = [
        name
        for name in snapshot.specs.workers
        if name not in (victim, snapshot.me) and standing(snapshot, name) is Standing.ONLINE
    ]
    others = near(snapshot.specs, victim, others)
    is_able = snapshot.me != victim and snapshot.me not in snapshot.specs.witnesses
    return [snapshot.me, *others] if is_able else others


def is_requested(snapshot: Snapshot, victim: str, before: float = float("inf")) -> bool:
    """Return whether an operator's fence request, older than revision `before`, is still open."""
    return any(
        stored.record.kind is OperationKind.FENCE
        and stored.record.target == f"server/{victim}"
        and stored.record.is_open
        and stored.mod_revision < before
        for stored in snapshot.operations.values()
    )


def _failed_attempts(snapshot: Snapshot, victim: str) -> int:
    stored = snapshot.fences.get(victim)
    if stored is None or stored.record.proves_off:
        return 0
    drill = snapshot.drills.get(victim)
    if drill is not None and drill.record.is_running and drill.mod_revision > stored.mod_revision:
        return 0  # a drill starts with a fresh count
    boots, covers = set(boots_of(snapshot, victim)), set(stored.record.covers)
    if not boots and not is_requested(snapshot, victim, before=stored.mod_revision):
        return 0  # a new request starts with a fresh count
    # Both are empty if an operator fences a server that has neither a session nor groups.
    return stored.record.attempt if boots & covers or boots == covers else 0


def failures(snapshot: Snapshot, victim: str) -> int:
    """Return how many attempts to fence `victim` have failed since it was last known alive.

    Alive means that it sent heartbeats and had a session in the store.
    """
    peer = snapshot.peers.peers.get(victim)
    failed = _failed_attempts(snapshot, victim)
    if not failed or peer is None or peer.heard_at is None or session_of(snapshot, victim) is None:
        return failed
    back = (peer.suspect or peer.silent) and peer.heard_at > snapshot.fences[victim].seen_at
    return 0 if back else failed


def levels_to_try(snapshot: Snapshot, victim: str) -> range:
    """Return the numbers of all fence levels, or only that of the level which is being drilled."""
    server, stored = snapshot.specs.servers.get(victim), snapshot.drills.get(victim)
    levels = range(len(server.spec.fencing.levels) if server and server.spec.fencing else 1)
    if stored is None or not stored.record.is_running or stored.record.step is not DrillStep.OFF:
        return levels
    only = stored.record.only_level
    return range(only, only + 1) if only is not None and only in levels else levels


def _round(snapshot: Snapshot, victim: str) -> int:
    """Return the number of fence attempts in which every server tries every fence level once."""
    return len(levels_to_try(snapshot, victim)) * max(1, len(executors(snapshot, victim)))


def retry_at(snapshot: Snapshot, victim: str) -> float:
    """Return when the next fence attempt is due.

    Each fencing server tries each level without delay; after a full round the backoff doubles, up
    to a limit.
    """
    failed = failures(snapshot, victim)
    if failed == 0:
        return float("-inf")
    round_size = _round(snapshot, victim)
    seen_at = snapshot.fences[victim].seen_at
    if failed % round_size:
        return seen_at
    pause = RETRY_FIRST_S * 2.0 ** min(failed // round_size - 1, MAX_DOUBLINGS)
    return seen_at + min(RETRY_LAST_S, pause)


def is_tried(snapshot: Snapshot, victim: str, since: int) -> bool:
    """Return whether fencing `victim` has succeeded or finally failed after revision `since`.

    It has finally failed when every server that can reach the fence device has failed on every
    fence level.
    """
    fence = snapshot.fences.get(victim)
    if fence is None or fence.mod_revision <= since:
        return False
    slot = snapshot.fence_slot
    if fence.record.proves_off:
        return _is_new_proof(snapshot, victim, since)
    if slot is not None and slot.record.victim == victim and slot_open(snapshot):
        return False  # one is under way, and may still work
    return not _failed_attempts(snapshot, victim) % _round(snapshot, victim)


def _is_new_proof(snapshot: Snapshot, victim: str, since: int) -> bool:
    """Return whether the proof was made after revision `since`.

    The revision of its record does not tell: each step of a power-on writes that record again.
    """
    fence, slot = snapshot.fences[victim], snapshot.fence_slot
    if slot is None or slot.record.victim != victim or slot.mod_revision <= since:
        return fence_is_current(snapshot, victim) and not fence.record.power_on_tries
    # After a poison pill, the next boot may already have a session when the result is stored.
    if slot.record.closed and slot.mod_revision == fence.mod_revision:
        return True
    is_confirmed = fence.record.outcome is FenceOutcome.CONFIRMED_BY_PERSON
    is_later = slot.mod_revision < fence.mod_revision
    # A failed attempt closes the slot, and keeps a proof that arrived meanwhile.
    is_kept = slot.record.closed and not fence.record.power_on_tries
    return fence_is_current(snapshot, victim) and (is_confirmed or is_later or is_kept)
