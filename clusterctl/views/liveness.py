"""Explains why a server's last report may be outdated. The views of groups and servers use it.

A session remains for its whole TTL after a crash, so it does not show that a server is alive. The
results here are only for display. Safety decisions are made in `fencing` and `local.rights`.
"""

from collections.abc import Mapping

from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import FenceReason

_FENCE_REASONS: Mapping[str, str] = {
    FenceReason.SILENT: "it sent no heartbeats and did not answer the liveness challenge",
    FenceReason.DEAF: (
        "it receives no heartbeats from a majority and did not answer the liveness challenge"
    ),
    FenceReason.DESERTED: "it lost its store session, without which its groups must not run",
    FenceReason.ASKED: "requested by an operator",
    FenceReason.DRILL: "fence drill requested by an operator",
}
HEARD = "heard"  # a path's state in `ServerStatus.heartbeats`; anything else is not heard


def fence_reason(stored: str) -> str:
    """Return the message for a stored `FenceReason`. An unknown value is returned unchanged."""
    return _FENCE_REASONS.get(stored, stored)


def doubt(server: str, records: StoredRecords) -> str:
    """Return why the server's reports may be stale, or "" if they can be trusted.

    The phrase is written to follow the server's name, such as "has no store session".
    """
    slot = records.fence_slot
    if slot is not None and slot.victim == server:
        why = fence_reason(slot.reason)
        return f"is being fenced by {slot.executor}, attempt {slot.attempt}: {why}"
    session = records.sessions.get(server)
    if session is None:
        return "has no store session"
    if is_proven_off(server, records, session.boot_id):
        return "is confirmed powered off; its store session has not expired yet"
    heard, deaf = ears(server, records)
    if heard:
        # A challenge stays in the store after it has ended, so later heartbeats take precedence.
        return ""
    challenge = records.challenges.get(server)
    # Nobody hears the survivor of a pair, which answers an old challenge when it boots.
    if challenge is None or (not deaf and _has_outlived(server, challenge.challenger, records)):
        return f"sends no heartbeats that reach {', '.join(deaf)}" if deaf else ""
    answer = records.answers.get(server)
    if answer is None or answer.nonce != challenge.nonce:
        return f"has not yet answered the liveness challenge from {challenge.challenger}"
    return (
        "" if answer.pulse_alive else "answers through the store, but its heartbeat daemon is dead"
    )


def _has_outlived(server: str, challenger: str, records: StoredRecords) -> bool:
    """Return whether the challenger was fenced, and this server is the only one that runs."""
    fence = records.fences.get(challenger)
    is_fenced = fence is not None and any(fence.proof_for(boot) for boot in fence.covers)
    return is_fenced and all(
        name == server or is_proven_off(name, records, other.boot_id)
        for name, other in records.sessions.items()
    )


def is_proven_off(server: str, records: StoredRecords, boot_id: str) -> bool:
    """Return whether fencing has powered off the server since it booted with this boot ID."""
    fence = records.fences.get(server)
    return fence is not None and fence.proof_for(boot_id) is not None


def ears(server: str, records: StoredRecords) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the live servers that receive this server's heartbeats, and those that do not."""
    heard: list[str] = []
    deaf: list[str] = []
    for reporter, status in records.watchers_of.get(server, ()):
        session = records.sessions.get(reporter)
        if reporter == server or session is None or session.boot_id != status.boot_id:
            continue
        paths = status.heartbeats.get(server)
        if paths:
            (heard if HEARD in paths.values() else deaf).append(reporter)
    return tuple(heard), tuple(deaf)
