"""Powers a fenced server on again (`afterFence: on`), once, driven by the fence record.

The power-on stays pending in that record until a device confirms it, the server is back by itself,
or every attempt has failed, so it survives a change of coordinator. Each attempt is counted before
it is made.

A server stays off if an operator has fenced it or asked to fence it, or if its spec now says
`stay-off`. A fence drill ignores that setting.
"""

from dataclasses import dataclass

from reconciler.decide.actions import Effect, PowerOn, Reason, Write
from reconciler.decide.fencing.drills import drilled
from reconciler.decide.keys import Keys
from reconciler.decide.records import FenceOutcome, FenceRecord
from reconciler.decide.servers.membership import (
    Standing,
    can_judge,
    named_in_slot,
    same_sessions,
    session_may_predate,
    standing,
    unreadable,
)
from reconciler.decide.servers.pause import (
    pause_of,
)
from reconciler.decide.snapshot import Snapshot, Stored

MAX_TRIES = 5
OFF_FOR_S = 0.25
"""The delay before the first power-on attempt, so that it does not slow down the failover."""
FIRST_BACKOFF_S = 10.0
"""The backoff after the first attempt; it doubles after each further one."""


@dataclass(frozen=True, slots=True)
class PowerOnPlan:
    """The part of a decision that powers fenced servers on again.

    `writes` record each attempt. The effects run only after these writes are stored.
    """

    writes: tuple[Write, ...] = ()
    effects: tuple[Effect, ...] = ()
    wake_at: tuple[float, ...] = ()


def plan_power_on(
    snapshot: Snapshot, keys: Keys, asked_off: list[str], room: int, victim: str | None
) -> PowerOnPlan:
    """Plan which fenced servers the coordinator powers on.

    `asked_off` lists the servers that an operator wants to stay off. `room` is the number of writes
    that still fit into the transaction. Further servers are left to a later decision. `victim` is
    the server that this decision begins to fence.
    """
    writes: list[Write] = []
    effects: list[Effect] = []
    wake: list[float] = []
    for server, stored in sorted(snapshot.fences.items()):
        if not stored.record.power_on_due or server not in snapshot.specs.servers:
            continue
        if unreadable(snapshot, keys.fence(server), keys.session(server)) is not None:
            continue
        if named_in_slot(snapshot, server):
            continue  # it is being switched off right now
        is_paused = pause_of(snapshot) is not None and not drilled(snapshot, server)
        # A power-on that stayed due would apply to a later boot that was shut down on purpose.
        if is_paused and not _is_back(snapshot, server, stored.record):
            continue  # somebody may be working on the hardware
        again_at = _again_at(stored)
        end = _end(snapshot, server, stored, asked_off)
        if end is None and server == victim:
            continue
        if end is None and snapshot.now < again_at:
            wake.append(again_at)
        elif len(writes) < room:
            changes: dict[str, object] = {"power_on_due": False}
            if end is None:
                changes = {"power_on_tries": stored.record.power_on_tries + 1}
                effects.append(PowerOn(server, stored.record.at_wall))
            record = stored.record.model_copy(update=changes)
            reason = end[0] if end is not None else None
            # A session from before the fenced boot must not pass for the server's return.
            doubted = end is not None and session_may_predate(snapshot, server, stored.mod_revision)
            depends = same_sessions(snapshot, keys, server) if doubted else ()
            writes.append(Write(keys.fence(server), record, stored.mod_revision, reason, depends))
    return PowerOnPlan(tuple(writes), tuple(effects), tuple(wake))


def _again_at(stored: Stored[FenceRecord]) -> float:
    tries = stored.record.power_on_tries
    return stored.seen_at + (FIRST_BACKOFF_S * 2.0 ** (tries - 1) if tries else OFF_FOR_S)


def _end(
    snapshot: Snapshot, server: str, stored: Stored[FenceRecord], asked_off: list[str]
) -> tuple[Reason | None] | None:
    """Return None while the fenced server still has to be powered on, otherwise `(event,)`.

    `event` is the event to emit, or None if there is nothing to report.
    """
    record = stored.record
    fencing = snapshot.specs.servers[server].spec.fencing
    stays_off = fencing is None or fencing.after_fence != "on"
    proofs = set(map(record.proof_for, record.covers))
    is_confirmed = FenceOutcome.CONFIRMED_BY_PERSON in proofs and None not in proofs
    if server in asked_off or is_confirmed or (stays_off and not drilled(snapshot, server)):
        return (None,)
    if snapshot.local_power_ons.get(server) == record.at_wall:
        return (Reason.of("server_powered_on", server=server),)
    if _is_back(snapshot, server, record):
        return (None,)
    if record.power_on_tries >= MAX_TRIES and snapshot.now >= _again_at(stored):
        return (Reason.of("server_stays_off", server=server, tries=record.power_on_tries),)
    return None


def _is_back(snapshot: Snapshot, server: str, record: FenceRecord) -> bool:
    """Return whether the server has booted again since the fence in `record`."""
    if not record.proves_off and not can_judge(snapshot):
        return False  # after a stall here, every server looks alive
    session, peer = snapshot.sessions.get(server), snapshot.peers.peers.get(server)
    if not record.proves_off and standing(snapshot, server) is not Standing.ONLINE:
        session = None  # that of the boot which a drill may have ended without a proof
    if session is not None and record.proof_for(session.record.boot_id) is None:
        return True
    heard = peer is not None and not peer.suspect and not peer.silent and peer.boot_id
    return bool(heard) and record.proof_for(str(peer.boot_id if peer else "")) is None


def gave_up(snapshot: Snapshot, server: str) -> bool:
    """Return whether all attempts to power the fenced server on again have failed."""
    stored = snapshot.fences.get(server)
    if stored is None or stored.record.power_on_due:
        return False
    record = stored.record
    is_on = snapshot.local_power_ons.get(server) == record.at_wall
    return record.power_on_tries >= MAX_TRIES and not is_on
