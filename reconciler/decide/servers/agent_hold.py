"""`agent hold`: lets an agent be down for longer than the dead-man deadline, for maintenance.

First the hold is recorded. Then the server's agent tells its heartbeat daemon to extend the
deadline. Finally the agent sets `in_force` in the record, which completes the operation.

Invariants: a hold proves nothing and delays no fence. It extends the deadline only for groups under
`onStoreLoss: keep`, which are never taken over on a timeout. A server with a group under `stop`
cannot be put on hold. A hold is bounded, and the heartbeat daemon ends it by its own clock.
"""

from reconciler.decide.actions import Advice, Effect, Reason, StretchDeadline, Write
from reconciler.decide.keys import Keys
from reconciler.decide.records import Hold, Operation, OperationKind
from reconciler.decide.servers.expiry import STOP
from reconciler.decide.servers.membership import (
    Standing,
    proven_off,
    same_sessions,
    session_of,
    standing,
    unreadable,
)
from reconciler.decide.snapshot import Snapshot, Stored
from reconciler.decide.wall_time import clock_time

MAX_HOLD_S = 4 * 3600.0
"""The maximum length of a hold. `reconciler.pulse.deadman` enforces the same limit."""


def hold_of(snapshot: Snapshot, server: str) -> Hold | None:
    """Return the `agent hold` that allows this server's agent to be stopped, or None."""
    stored = snapshot.holds.get(server)
    if stored is None:
        return None
    record = stored.record
    over = record.released or snapshot.wall >= record.until_wall
    return None if over or _other_boot(snapshot, record) else record


def _other_boot(snapshot: Snapshot, hold: Hold) -> bool:
    """Return whether the server has rebooted or was fenced since its agent hold began."""
    session = session_of(snapshot, hold.server)
    newer = session is not None and session.record.boot_id != hold.boot_id
    return newer or proven_off(snapshot, hold.server, hold.boot_id)


# -- the coordinator's part --------------------------------------------------------------------


def hold_step(
    snapshot: Snapshot, keys: Keys, operation: Operation
) -> tuple[tuple[bool, str | Advice] | None, Write | None]:
    """Advance a request to put an agent on hold, or to release the hold.

    Return (result, write). The result is (ok, message), or None while the request is still running.
    The write changes the hold's record, and may be None.
    """
    server = operation.target.removeprefix("server/")
    if server not in snapshot.specs.servers:
        return (False, f"there is no server {server}"), None
    if (problem := unreadable(snapshot, keys.hold(server))) is not None:
        return (False, problem), None
    stored = snapshot.holds.get(server)
    if operation.kind is OperationKind.RELEASE_HOLD:
        return _release_step(snapshot, keys, server, stored)
    if stored is not None and stored.record.id == operation.id:
        if not stored.record.in_force:
            return None, None
        return (True, f"the agent of {server} may be stopped until {_until(stored.record)}"), None
    if operation.phase != "pending":
        return (False, f"the agent hold on {server} ended before it took effect"), None
    refusal = _refusal(snapshot, operation, server, stored)
    if refusal is not None:
        return (False, refusal), None
    session = session_of(snapshot, server)
    record = Hold(
        server=server,
        boot_id=session.record.boot_id if session else "",
        id=operation.id,
        for_s=operation.for_s or 0.0,
        until_wall=snapshot.wall + (operation.for_s or 0.0),
        who=operation.who,
        why=operation.why,
    )
    return None, Write(keys.hold(server), record, stored.mod_revision if stored else 0)


def _until(hold: Hold) -> str:
    return clock_time(hold.until_wall)


def _refusal(
    snapshot: Snapshot, operation: Operation, server: str, stored: Stored[Hold] | None
) -> str | Advice | None:
    if not 0 < (operation.for_s or 0.0) <= MAX_HOLD_S:
        return f"an agent hold can last at most {MAX_HOLD_S / 3600:.0f} h; repeat it when it ends"
    if stored is not None and not stored.record.released:
        text = f"the agent of {server} is already on hold until {_until(stored.record)}"
        return Advice(text, f"clusterctl agent release --server {server}")
    if standing(snapshot, server) is not Standing.ONLINE:
        return (
            f"{server} is {standing(snapshot, server).value}, but must be online for an agent hold"
        )
    stopping = [
        name
        for name, own in sorted(snapshot.ownerships.items())
        if own.record.owner == server and own.record.on_store_loss == STOP
    ]
    if stopping:
        names = ", ".join(stopping)
        return (
            f"{names} on {server} cannot run without the agent (onStoreLoss: stop); move it first"
        )
    return None


def _release_step(
    snapshot: Snapshot, keys: Keys, server: str, stored: Stored[Hold] | None
) -> tuple[tuple[bool, str | Advice] | None, Write | None]:
    if stored is None:
        return (True, f"the agent of {server} is not on hold"), None
    if session_of(snapshot, server) is None:
        text = f"the hold ends when the agent of {server} runs again, or at {_until(stored.record)}"
        write = None if stored.record.released else _released(keys, server, stored)
        return (True, text), write
    return None, None if stored.record.released else _released(keys, server, stored)


def _released(keys: Keys, server: str, stored: Stored[Hold]) -> Write:
    record = stored.record.model_copy(update={"released": True})
    return Write(keys.hold(server), record, stored.mod_revision)


def end_of_holds(snapshot: Snapshot, keys: Keys) -> list[Write]:
    """Return writes that delete the agent holds of rebooted, fenced or removed servers.

    In other cases a server deletes its own hold, once its heartbeat daemon uses the normal deadline
    again.
    """
    return [
        Write(
            keys.hold(name),
            None,
            stored.mod_revision,
            Reason.of("server_hold_ended", server=name, reason="rebooted, fenced or removed"),
            depends=same_sessions(snapshot, keys, name),
        )
        for name, stored in sorted(snapshot.holds.items())
        if _other_boot(snapshot, stored.record) or name not in snapshot.specs.servers
    ]


# -- the held server's own part ------------------------------------------------------------------


def plan_own_hold(snapshot: Snapshot, keys: Keys) -> tuple[tuple[Write, ...], tuple[Effect, ...]]:
    """Return the (writes, effects) that apply or end this server's own agent hold.

    The effects tell the heartbeat daemon which dead-man deadline to use.
    """
    stored, pulse = snapshot.holds.get(snapshot.me), snapshot.peers
    if unreadable(snapshot, keys.hold(snapshot.me)) is not None or not pulse.pulse_alive:
        return (), ()
    if stored is None or stored.record.boot_id != snapshot.boot_id:
        # The hold was never recorded, or is for another boot, so the normal deadline applies.
        stretched = bool(pulse.stretch) and snapshot.now < pulse.stretched_until
        return (), ((StretchDeadline(pulse.stretch, 0.0),) if stretched else ())
    record = stored.record
    known = pulse.stretch == record.id
    remaining = min(record.until_wall - snapshot.wall, record.for_s, MAX_HOLD_S)
    if record.released or remaining <= 0 or (known and snapshot.now >= pulse.stretched_until):
        if known and snapshot.now < pulse.stretched_until:
            return (), (StretchDeadline(record.id, 0.0),)
        reason = "released" if record.released else "the agent hold expired"
        ended = Reason.of("server_hold_ended", server=snapshot.me, reason=reason)
        return (Write(keys.hold(snapshot.me), None, stored.mod_revision, ended),), ()
    if not known:
        return (), (StretchDeadline(record.id, snapshot.now + remaining),)
    if record.in_force:
        return (), ()
    confirmed = record.model_copy(update={"in_force": True})
    held = Reason.of(
        "server_held",
        server=snapshot.me,
        until=_until(record),
        who=record.who,
        why=record.why,
    )
    return (Write(keys.hold(snapshot.me), confirmed, stored.mod_revision, held),), ()
