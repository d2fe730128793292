"""Decides when a failed group is retried, and which failures count.

After it has failed on every server, the group is retried indefinitely, with a backoff from one
second to five minutes.

The loss of a server does not delay the next failover, unless there is evidence that the group
causes it: consecutive owners were lost while they were starting the group.

Invariant: failures under earlier specs, or with a timestamp in the future, do not count.
"""

from collections.abc import Sequence

from reconciler.decide.records import Failure, FailureKind
from reconciler.decide.snapshot import Snapshot
from reconciler.decide.wall_time import is_recent
from specs.group import FailoverSpec

FIRST_BACKOFF_S = 1.0
MAX_BACKOFF_S = 300.0
STEADY_S = 60.0
"""A run of this length counts as successful, and resets the backoff."""

HOUR_S = 3600.0
FATAL_STARTS_FOR_BACKOFF = 2
"""The backoff applies once this many servers were lost while starting the group.

A single loss may be a coincidence.
"""

LOSSES_FOR_WARNING = 3


def pause_after(tries: int) -> float:
    """Return the backoff after that many failures in a row: 1 s, 2 s, 4 s, up to five minutes."""
    return min(MAX_BACKOFF_S, FIRST_BACKOFF_S * 2.0 ** min(max(0, tries - 1), 16))


def counted(failures: Sequence[Failure], digest: str, wall: float) -> tuple[Failure, ...]:
    """Return the failures that count: those under the current specs and not dated in the future."""
    return tuple(
        failure
        for failure in failures
        if failure.spec in ("", digest) and is_recent(failure.at_wall, float("inf"), wall)
    )


def recent_failures(
    failures: Sequence[Failure], window_s: float, now_wall: float
) -> tuple[Failure, ...]:
    """Return the failures within the window that are certainly the group's own fault."""
    recent = (failure for failure in failures if is_recent(failure.at_wall, window_s, now_wall))
    return tuple(failure for failure in recent if failure.kind is not FailureKind.LOST)


def failed_too_often(failures: Sequence[Failure], spec: FailoverSpec, wall: float) -> bool:
    """Return whether the group has reached its `maxFailures` limit.

    The loss of a server counts only if several servers were lost while starting the group; see
    `fatal_starts`.
    """
    recent = [f for f in failures if is_recent(f.at_wall, spec.window, wall)]
    own = recent_failures(recent, spec.window, wall)
    return len(own) + fatal_starts(recent) >= spec.max_failures


def fatal_starts(failures: Sequence[Failure]) -> int:
    """Count the servers that were lost while starting the group, since it last came online."""
    count = 0
    for age, failure in enumerate(reversed(failures)):
        # An epoch without a failure in between means that the group ran, or was moved.
        if failure.while_starting is False or failure.epoch != failures[-1].epoch - age:
            break
        count += bool(failure.while_starting)
    return count if count >= FATAL_STARTS_FOR_BACKOFF else 0


def repeated_losses(failures: Sequence[Failure], wall: float) -> int:
    """Return how many of the group's owners were lost in the last hour, for a warning.

    Return 0 if there were too few losses, or if the last loss is not recent.
    """
    lost = [f.at_wall for f in failures if f.kind is FailureKind.LOST]
    count = sum(is_recent(at, HOUR_S, wall) for at in lost)
    return count if count >= LOSSES_FOR_WARNING and is_recent(lost[-1], STEADY_S, wall) else 0


def next_try(failures: Sequence[Failure], wall: float) -> float:
    """Return the wall-clock time of the next attempt to start the failed group.

    The backoff depends on the failures since the last successful run. It grows once per failed
    retry, and not once per server on which that retry fails. Otherwise a short outage would last
    longer in a larger cluster. Lost servers are counted separately from the group's own failures.
    """
    last = min(failures[-1].at_wall, wall) if failures else float("-inf")
    if failures and failures[-1].kind is FailureKind.LOST:
        fatal = fatal_starts(failures)
        return last + pause_after(fatal) if fatal else last
    failed = 0
    before, pause_s = float("inf"), 0.0
    for failure in failures:
        if not is_recent(failure.at_wall, HOUR_S, wall):
            continue
        is_lost = failure.kind is FailureKind.LOST
        waited_s = failure.at_wall - before
        # A run across several epochs, with moves in between, also counts as successful. While
        # servers are being lost, the elapsed time is only that of their boots.
        is_steady = waited_s - pause_s >= STEADY_S and not is_lost
        if is_steady or failure.ran_s >= STEADY_S:
            failed = 0
        if not is_lost and (not failed or waited_s >= pause_s):
            failed += 1
        before, pause_s = failure.at_wall, 0.0 if is_lost else pause_after(failed)
    return last + max(pause_s, FIRST_BACKOFF_S)


def resets_in_an_hour(snapshot: Snapshot, group: str, epoch: int) -> int:
    """Count the server resets in the last hour that were caused by the group failing to stop.

    Older coordinators do not record resets. Those resets are taken from the group's verdict, which
    keeps them until the specs change.
    """
    verdict, owned = snapshot.verdicts.get(group), snapshot.ownerships.get(group)
    known = verdict.record.failures if verdict else ()
    stuck = [f.at_wall for f in known if f.kind is FailureKind.STUCK and f.epoch < epoch]
    noted = owned.record.resets if owned is not None else ()
    return max(sum(is_recent(at, HOUR_S, snapshot.wall) for at in ats) for ats in (stuck, noted))
