"""Handles one-way partitions, in which a server sends heartbeats but receives too few.

A server that receives no heartbeats from a majority will stop its groups, and may be unable to
report that. `plan` checks through the store that it is alive, and otherwise fences it.
"""

from reconciler.decide.actions import Reason, Write
from reconciler.decide.keys import Keys
from reconciler.decide.memo import memoized
from reconciler.decide.records import Challenge
from reconciler.decide.servers.membership import Standing, can_judge, is_deaf, standing, unreadable
from reconciler.decide.servers.patience import CHALLENGE_RENEW_S, tolerated_until
from reconciler.decide.snapshot import Snapshot, Stored
from specs.instances import is_instance

# Longer than for a silent server: this one still serves clients, and its report may be stale.
ANSWER_S = 1.0


@memoized
def deaf_owners(snapshot: Snapshot) -> list[str]:
    """Return the group owners that have a store session but get no heartbeats from a majority."""
    if not can_judge(snapshot) or not any(is_deaf(snapshot, name) for name in snapshot.peers.peers):
        return []
    found = set()
    for name, stored in snapshot.ownerships.items():
        record, owner = stored.record, stored.record.owner
        peer = snapshot.peers.peers.get(owner or "")
        release = snapshot.releases.get(name)
        released = release is not None and release.record.epoch == record.epoch
        if owner is None or peer is None or peer.boot_id != record.boot_id or released:
            continue
        if is_instance(name):
            continue  # nothing waits for it to stop
        is_online = standing(snapshot, owner) is Standing.ONLINE
        if owner != snapshot.me and is_online and is_deaf(snapshot, owner):
            found.add(owner)
    return sorted(found)


def deaf_challenges(snapshot: Snapshot, keys: Keys) -> list[Write]:
    """Return writes that ask each owner in a one-way partition to prove that it is alive.

    An owner that was asked recently is skipped.
    """
    writes = []
    for server in deaf_owners(snapshot):
        stored = snapshot.challenges.get(server)
        if _fresh(snapshot, server) is not None or unreadable(snapshot, keys.challenge(server)):
            continue
        record = Challenge(server=server, challenger=snapshot.me, deaf=True)
        reason = Reason.of("server_challenged", server=server)
        expected = stored.mod_revision if stored else 0
        writes.append(Write(keys.challenge(server), record, expected, reason))
    return writes


def cut_off(snapshot: Snapshot) -> list[str]:
    """Return the owners in a one-way partition that did not answer the liveness check in time."""
    return [s for s in deaf_owners(snapshot) if snapshot.now >= answer_due(snapshot, s)]


def answer_due(snapshot: Snapshot, server: str) -> float:
    """Return when the server must answer its liveness check; infinity if none is pending."""
    challenge, answer = _fresh(snapshot, server), snapshot.answers.get(server)
    if challenge is None or (answer and answer.record.nonce == challenge.record.nonce):
        return float("inf")
    since = snapshot.deaf_at.get(server, float("-inf"))
    return max(challenge.seen_at + ANSWER_S, tolerated_until(snapshot, server, since))


def is_well(snapshot: Snapshot, server: str) -> bool:
    """Return whether the server gets heartbeats from a majority, or answered the liveness check."""
    challenge, answer = snapshot.challenges.get(server), snapshot.answers.get(server)
    answered = challenge is not None and answer is not None
    same = answered and answer.record.nonce == challenge.record.nonce  # type: ignore[union-attr]
    return same or not is_deaf(snapshot, server)


def _fresh(snapshot: Snapshot, server: str) -> Stored[Challenge] | None:
    stored, own = snapshot.challenges.get(server), snapshot.own_session
    if (
        stored is None
        or not stored.record.deaf
        or snapshot.now - stored.seen_at > CHALLENGE_RENEW_S
    ):
        return None
    # The record predates this agent, so its age is unknown.
    return None if own is not None and stored.mod_revision < own.mod_revision else stored
