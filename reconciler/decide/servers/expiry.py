"""Implements the proof `expired`: the owner's timers must have stopped the group by now.

The proof requires that the owner's store session has ended and no new one was created. It applies
in two cases, which docs/internals/safety-argument.md justifies:

* The group was assigned under `onStoreLoss: stop` to a server with an armed watchdog and no group
  under `keep`. Its dead-man timer has stopped the group, or else its watchdog has reset it.
* The owner has promised to fence itself (`promises`), and has lost contact with the majority.

Invariant: the timeouts are those in the ownership record. An owner starts such a group only once
its heartbeat daemon enforces timeouts that are no longer than those.
"""

from collections.abc import Iterator

from reconciler.decide.keys import Keys
from reconciler.decide.memo import memoized
from reconciler.decide.records import Ownership, Phase, Promise, Session
from reconciler.decide.servers.membership import (
    hears_majority,
    own_groups,
    session_may_predate,
    session_proven,
    unreadable,
)
from reconciler.decide.servers.promises import promise_of, servers_digest
from reconciler.decide.snapshot import Snapshot
from specs.cluster import SESSION_TTL_S
from specs.rules.proof_rules import PAUSABLE, Expiry, can_promise, survives_a_pause
from specs.rules.timing_rules import CLOCK_DRIFT, RESET_S

STOP = "stop"


def terms(policy: str, session: Session) -> dict[str, float]:
    """Return the dead-man and watchdog timeouts to store when a group is granted to a server.

    They are taken from the server's `session`, and keyed by their field names in `Ownership`. Zeros
    mean that the ownership never expires.
    """
    if policy != STOP or session.watchdog_s <= 0 or session.dead_man_s <= 0:
        return {"dead_man_s": 0.0, "watchdog_s": 0.0}
    return {"dead_man_s": session.dead_man_s, "watchdog_s": session.watchdog_s}


def granted_terms(
    snapshot: Snapshot, group: str, policy: str, session: Session
) -> dict[str, float]:
    """Return the dead-man and watchdog timeouts to store in a new grant of the group.

    They are zero unless the group lists the proof `expired`. Non-zero timeouts make the watchdog
    reset an owner that stops the group too slowly, which only that proof requires.
    """
    is_listed = snapshot.specs.expiries.get(group) is Expiry.ANY_WATCHDOG
    return terms(policy if is_listed else "", session)


def grown_terms(record: Ownership, session: Session) -> dict[str, float] | None:
    """Return the timeouts to store in `record` when the owner wants longer ones.

    The owner may increase its dead-man or watchdog timeout only after they are stored. Return None
    if the record needs no change. Stored timeouts never decrease, because the owner may not have
    seen the change yet.
    """
    new = terms(record.on_store_loss, session)
    if wait_s(record) is None or not new["watchdog_s"]:
        return None
    longer = {name: max(value, getattr(record, name)) for name, value in new.items()}
    changed = any(value != getattr(record, name) for name, value in longer.items())
    return longer if changed else None


def broken_terms(snapshot: Snapshot, record: Ownership) -> str | None:
    """Explain why this server must not start a group that others may take over on a timeout.

    Return None if its heartbeat daemon and watchdog enforce the promised deadlines.
    """
    pulse = snapshot.peers
    if wait_s(record) is None:
        return None
    if not 0 < pulse.watchdog_s <= record.watchdog_s:
        return "the watchdog is not armed with the timeout that other servers rely on"
    if not 0 < pulse.dead_man_s <= record.dead_man_s:
        return "the heartbeat daemon does not enforce the deadline that other servers rely on"
    return (
        None
        if pulse.holds
        else "the heartbeat daemon does not yet enforce the dead-man timeout for the group"
    )


def must_hold(snapshot: Snapshot) -> bool:
    """Return whether this server runs, or may start, a group that fails over on a timeout alone."""
    may_start = session_proven(snapshot) and not _only_lacks_the_store(snapshot)
    for name in own_groups(snapshot):
        local = snapshot.local_groups.get(name)
        runs = local is not None and local.phase is not Phase.OFFLINE
        expires = wait_s(snapshot.ownerships[name].record) is not None
        if expires and (runs or may_start):
            return True
    return False


def _only_lacks_the_store(snapshot: Snapshot) -> bool:
    """Return whether the dead-man timer has expired although a majority still sends heartbeats.

    Such a server has lost only the store. It starts nothing, so the watchdog need not reset it once
    its expiring groups have stopped. An isolated server must still be reset: its lease renewals may
    be reaching the store, and then only the reset ends the session that the other servers wait for.
    """
    is_overdue = snapshot.now - snapshot.proof_at > snapshot.specs.timing.dead_man
    return is_overdue and hears_majority(snapshot)


def longest_deadlines(snapshot: Snapshot) -> tuple[float, float] | None:
    """Return the maximum dead-man and watchdog timeouts that local groups allow, or None."""
    bound = [
        stored.record
        for stored in snapshot.ownerships.values()
        if stored.record.owner == snapshot.me and wait_s(stored.record) is not None
    ]
    terms = [(one.dead_man_s, one.watchdog_s) for one in bound]
    if (promise := promise_of(snapshot, snapshot.me, snapshot.boot_id)) is not None:
        terms.append((promise.dead_man_s, promise.watchdog_s))
    if not terms:
        return None
    return min(one[0] for one in terms), min(one[1] for one in terms)


def has_unreadable_deadlines(snapshot: Snapshot) -> bool:
    """Return whether a record that may limit this server's timeouts is unreadable."""
    if not snapshot.unreadable:
        return False
    keys = Keys(snapshot.specs.cluster.metadata.name)
    groups = map(keys.group, snapshot.local_groups)
    return unreadable(snapshot, keys.promise(snapshot.me), *groups) is not None


def wait_s(record: Ownership) -> float | None:
    """Return how many seconds after the owner's session ends the group has certainly stopped.

    The result includes a margin for clock drift between the servers. Return None if no amount of
    waiting gives that certainty.
    """
    if record.on_store_loss != STOP or record.watchdog_s <= 0 or record.dead_man_s <= 0:
        return None
    return self_end_s(record)


def self_end_s(terms: Ownership | Promise) -> float:
    """Return the seconds, by the local clock, that a server needs to fence itself."""
    longest = (terms.dead_man_s + terms.watchdog_s) * (1 + CLOCK_DRIFT) + RESET_S
    return longest / (1 - CLOCK_DRIFT)


def expires_at(snapshot: Snapshot, record: Ownership) -> float | None:
    """Return the local monotonic time at which the group's ownership expires.

    Return None if it does not expire under the current conditions. If the owner still has a
    session, the end of that session is estimated.
    """
    return min((at for at, _ in _deadlines(snapshot, record)), default=None)


def is_expired(snapshot: Snapshot, record: Ownership) -> bool:
    """Return whether the owner's deadline has passed, which proves that the group has stopped.

    This requires data from the store that is newer than half the session TTL. Otherwise the owner
    could have had another session unnoticed.
    """
    if record.owner in snapshot.sessions:
        return False
    stored = snapshot.ownerships.get(record.group)
    if stored and session_may_predate(snapshot, record.owner or "", stored.mod_revision):
        return False
    # Older agents know no tolerance, and have the shorter session.
    shortest = min(snapshot.specs.timing.session_ttl, SESSION_TTL_S)
    current = snapshot.now - snapshot.fresh_at < shortest / 2
    return current and any(known >= at for at, known in _deadlines(snapshot, record))


def _deadlines(snapshot: Snapshot, record: Ownership) -> Iterator[tuple[float, float]]:
    """Yield (expiry time, time of the evidence) for each way in which the ownership can expire.

    The second value is the latest time at which the conditions for that expiry were known to hold.
    """
    owner, specs = record.owner, snapshot.specs
    expiry = specs.expiries.get(record.group)
    if owner is None or (expiry is None and record.group in specs.groups):
        return
    since = _sessionless_since(snapshot, owner)
    if since is None or degraded_mirror(snapshot, record.group) is not None:
        return
    if _may_resume(snapshot, record):
        return
    wait, is_listed = wait_s(record), expiry is not Expiry.HARDWARE_WATCHDOG
    if wait is not None and is_listed and not _keeps_something(snapshot, owner):
        yield since + wait, snapshot.now
    promise, unheard = valid_promise(snapshot, record), snapshot.peers.unheard_since.get(owner)
    if promise is not None and unheard is not None:
        in_transit = promise.dead_man_s  # the last acknowledgement may arrive that much later
        yield max(since, unheard + in_transit) + self_end_s(promise), snapshot.peers.taken_at


def _may_resume(snapshot: Snapshot, record: Ownership) -> bool:
    """Return whether the owner may be a paused virtual machine that could resume unchecked."""
    owner, specs = record.owner or "", snapshot.specs
    identity = snapshot.identities.get(owner)
    is_virtual = (
        specs.timing.profile == "virtual"
        or (identity is not None and identity.record.virtual is True)
        or _is_unreported(snapshot, record)
        or unreadable(snapshot, Keys(specs.cluster.metadata.name).identity(owner)) is not None
    )
    return is_virtual and not survives_a_pause(specs.resources_of(record.group).values())


def _is_unreported(snapshot: Snapshot, record: Ownership) -> bool:
    """Return whether the owner has not reported its kind of watchdog. Older agents never do."""
    identity = snapshot.identities.get(record.owner or "")
    promise = promise_of(snapshot, record.owner or "", record.boot_id)
    is_hardware = promise is not None and promise.hardware
    return not is_hardware and (identity is None or identity.record.virtual is None)


def _sessionless_since(snapshot: Snapshot, server: str) -> float | None:
    if unreadable(snapshot, Keys(snapshot.specs.cluster.metadata.name).session(server)):
        return None
    if server not in snapshot.sessions:
        return snapshot.absent_since.get(server, snapshot.complete_since)
    peer = snapshot.peers.peers.get(server)
    if peer is None or not peer.silent or peer.heard_at is None:
        return None
    ttl_s = snapshot.specs.timing.session_ttl
    is_renewed = snapshot.now > peer.heard_at + 2 * ttl_s  # a new leader prolongs it once
    return None if is_renewed else max(snapshot.now, peer.heard_at + ttl_s)


def valid_promise(snapshot: Snapshot, record: Ownership) -> Promise | None:
    """Return the owner's promise to fence itself, if the group's failover may rely on it now."""
    owner, expiry = record.owner or "", snapshot.specs.expiries.get(record.group)
    promise = promise_of(snapshot, owner, record.boot_id)
    if promise is None or expiry is None or promise.servers != servers_digest(snapshot):
        return None
    hold = Keys(snapshot.specs.cluster.metadata.name).hold(owner)
    if owner in snapshot.holds or unreadable(snapshot, hold) is not None:
        return None
    is_enough = promise.hardware or expiry is Expiry.ANY_WATCHDOG
    return promise if is_enough and can_promise(snapshot.specs.cluster.spec, expiry) else None


def degraded_mirror(snapshot: Snapshot, group: str) -> str | None:
    """Return a mirror of the group whose owner may acknowledge writes without the other side."""
    for name, resource in snapshot.specs.resources_of(group).items():
        stored = snapshot.mirrors.get(name)
        is_mirror = resource.spec.side_of("", ()) is not None
        if is_mirror and (stored is None or len(stored.record.servers) <= 1):
            return name
        if stored is not None and stored.record.async_group:
            return name  # the spec may say `sync` before the engine is restarted
    return None


def why_no_expiry(snapshot: Snapshot, record: Ownership) -> tuple[str, ...]:
    """Explain why the owner's watchdog does not count as fencing for this group right now."""
    owner, expiry = record.owner or "", snapshot.specs.expiries.get(record.group)
    promise = promise_of(snapshot, owner, record.boot_id)
    if expiry is None or (promise is None and wait_s(record) is None):
        return ()
    if (mirror := degraded_mirror(snapshot, record.group)) is not None:
        return (f"its watchdog does not count as fencing while mirror {mirror} is degraded",)
    if _may_resume(snapshot, record):
        unknown = f"the agent of {owner} has not reported whether it runs in a virtual machine"
        return (unknown, PAUSABLE) if _is_unreported(snapshot, record) else (PAUSABLE,)
    if owner in snapshot.holds:
        return ("its watchdog does not count as fencing while its agent is on hold",)
    return ()


@memoized
def _keeps_something(snapshot: Snapshot, server: str) -> bool:
    return any(
        stored.record.owner == server and stored.record.on_store_loss != STOP
        for stored in snapshot.ownerships.values()
    )
