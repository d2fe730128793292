"""Self-fencing: a server's promise to stop its groups or reset itself when it is cut off.

Invariant: while a promise of this boot is stored or being written, the heartbeat daemon enforces it
for everything that runs here, with deadlines no longer than the promised ones. `expiry` turns it
into a proof; see docs/internals/safety-argument.md.
"""

import hashlib

from reconciler.decide.actions import Reason, Write
from reconciler.decide.keys import Keys
from reconciler.decide.memo import memoized
from reconciler.decide.records import Phase, Promise
from reconciler.decide.servers.membership import own_groups, session_proven, unreadable
from reconciler.decide.servers.spare_vote import is_pair
from reconciler.decide.snapshot import Snapshot
from specs.rules.proof_rules import Expiry, can_promise

FEATURE = "self_fencing"


@memoized
def servers_digest(snapshot: Snapshot) -> str:
    """Return a digest of the servers among which the heartbeat daemon counts a majority."""
    names = " ".join(sorted({snapshot.me, *snapshot.peers.peers}))
    return hashlib.sha256(names.encode()).hexdigest()[:16]


def promise_of(snapshot: Snapshot, server: str, boot_id: str) -> Promise | None:
    stored = snapshot.promises.get(server)
    return stored.record if stored is not None and stored.record.boot_id == boot_id else None


def _is_wanted(snapshot: Snapshot) -> bool:
    """Return whether a group needs this server to fence itself, and the heartbeat daemon can."""
    pulse, needed = snapshot.peers, snapshot.specs.promises_needed
    if pulse.self_fencing is None or not pulse.watchdog_s:
        return False
    if is_pair(snapshot):
        return False  # the loss of either server would reset the other
    is_implied = (snapshot.me, Expiry.HARDWARE_WATCHDOG) in needed
    is_listed = (snapshot.me, Expiry.ANY_WATCHDOG) in needed
    is_hardware = bool(snapshot.hardware_watchdog)
    return is_listed or (is_implied and is_hardware) or _lacks_deadlines(snapshot)


def _lacks_deadlines(snapshot: Snapshot) -> bool:
    """Return whether a local group accepts the proof `expired`, but has no recorded timeouts."""
    specs = snapshot.specs
    return can_promise(specs.cluster.spec, Expiry.ANY_WATCHDOG) and any(
        specs.expiries.get(name) is Expiry.ANY_WATCHDOG
        and not snapshot.ownerships[name].record.watchdog_s
        for name in own_groups(snapshot)
    )


def _is_bound(snapshot: Snapshot) -> bool:
    key = Keys(snapshot.specs.cluster.metadata.name).promise(snapshot.me)
    is_stored = promise_of(snapshot, snapshot.me, snapshot.boot_id) is not None
    return is_stored or _is_wanted(snapshot) or unreadable(snapshot, key) is not None


def needs_self_fencing(snapshot: Snapshot) -> bool:
    """Return whether this server runs, or may start, a group that relies on self-fencing.

    If it does not, for example because it stopped its groups in time, it need not be reset.
    """
    if not _is_bound(snapshot):
        return False
    local, owned = snapshot.local_groups, own_groups(snapshot)
    if any(one.phase is not Phase.OFFLINE for one in local.values()) or owned - local.keys():
        return True
    may_start = snapshot.now - snapshot.proof_at <= snapshot.specs.timing.dead_man
    return may_start and bool(owned)


def broken_promise(snapshot: Snapshot) -> str | None:
    """Explain why this server must not start groups until its self-fencing is active.

    Return None if the heartbeat daemon and the watchdog enforce the promised timeouts, or if no
    promise applies.
    """
    if not _is_bound(snapshot):
        return None
    pulse, promise = snapshot.peers, promise_of(snapshot, snapshot.me, snapshot.boot_id)
    if promise is not None and not 0 < pulse.watchdog_s <= promise.watchdog_s:
        return "the watchdog is not armed with the timeout that other servers rely on"
    if not pulse.self_fencing or (promise is not None and pulse.dead_man_s > promise.dead_man_s):
        return "the heartbeat daemon does not enforce the deadline that other servers rely on"
    return None


def own_promise(snapshot: Snapshot, keys: Keys) -> tuple[Write, ...]:
    """Return the write that stores, renews or withdraws this server's self-fencing promise."""
    me, pulse, key = snapshot.me, snapshot.peers, keys.promise(snapshot.me)
    stored = snapshot.promises.get(me)
    if not pulse.pulse_alive or not session_proven(snapshot) or unreadable(snapshot, key):
        return ()
    session = snapshot.sessions[me]
    # The session records longer deadlines before the heartbeat daemon uses them, so a late write
    # fails.
    depends = ((keys.session(me), session.mod_revision),)
    if pulse.watchdog_s and snapshot.hardware_watchdog is None:
        return ()  # a new agent has not looked at the device yet
    if not _is_wanted(snapshot):
        return (Write(key, None, stored.mod_revision, depends=depends),) if stored else ()
    if needs_self_fencing(snapshot) and not pulse.self_fencing:
        return ()
    promise = Promise(
        server=me,
        boot_id=snapshot.boot_id,
        dead_man_s=max(session.record.dead_man_s, pulse.dead_man_s),
        watchdog_s=max(session.record.watchdog_s, pulse.watchdog_s),
        servers=servers_digest(snapshot),
        hardware=bool(snapshot.hardware_watchdog),
    )
    if stored is not None and stored.record.model_copy(update={"nonce": ""}) == promise:
        return ()
    reason = Reason.of(
        "self_fencing_promised", dead_man_s=promise.dead_man_s, watchdog_s=promise.watchdog_s
    )
    return (Write(key, promise, stored.mod_revision if stored else 0, reason, depends),)


def for_an_older_coordinator(snapshot: Snapshot, keys: Keys) -> tuple[Write, ...]:
    """Return writes that delete outdated self-fencing promises for an older coordinator.

    A coordinator of an older version does not delete them itself, and a newer successor would rely
    on them.
    """
    holder = snapshot.coordinator
    session = snapshot.sessions.get(holder.record.server) if holder else None
    if session is None or FEATURE in session.record.features or not session_proven(snapshot):
        return ()
    return tuple(end_of_promises(snapshot, keys))


def end_of_promises(snapshot: Snapshot, keys: Keys) -> list[Write]:
    """Return writes that delete the self-fencing promises of removed or downgraded servers."""
    return [
        Write(keys.promise(name), None, stored.mod_revision)
        for name, stored in sorted(snapshot.promises.items())
        if name not in snapshot.specs.servers
        or (name in snapshot.sessions and FEATURE not in snapshot.sessions[name].record.features)
    ]
