"""Recognises refused promotions that name a better server, and delays repeated ones.

PAF elects in this way, so a lost election is no failure: it excludes no server, and leads to no
final action. But the better server may be unable to take the group, and each refusal restarts a
replica. Lost elections therefore have a backoff of their own.
"""

from collections.abc import Sequence

from reconciler.decide.ownership.retry import STEADY_S, pause_after
from reconciler.decide.records import CauseCode, Failure, FailureKind, Ownership
from reconciler.decide.roles.instances import has_one_primary, score
from reconciler.decide.servers.membership import session_of
from reconciler.decide.snapshot import Snapshot


def lost_an_election(snapshot: Snapshot, record: Ownership) -> bool:
    """Return whether the resource agent refused a promotion, and has named a better server."""
    group, owner = record.group, record.owner
    stored = snapshot.releases.get(group)
    if owner is None or stored is None or not has_one_primary(snapshot, group):
        return False
    if (stored.record.epoch, stored.record.cause_code) != (record.epoch, CauseCode.FAILED):
        return False
    # After a quick refusal, the release can be stored before the epoch's first status.
    status = snapshot.group_status.get((owner, group))
    if status is not None and status.epoch == record.epoch and status.proven:
        return False
    scores = {name: score(snapshot, group, name) for name in snapshot.specs.servers_of(group)}
    own = scores.pop(owner, None)
    live = (points for name, points in scores.items() if session_of(snapshot, name) is not None)
    best = max((points for points in live if points is not None), default=-1.0)
    return own is not None and best > max(own, 0.0)


def lost_elections(snapshot: Snapshot, record: Ownership, failures: Sequence[Failure]) -> int:
    """Count the lost elections in a row, including one that has ended this epoch.

    A quick failure in between does not end the row, or the two could alternate without a backoff.
    """
    ended = [one for one in failures if one.epoch == record.epoch]
    before = record.lost_elections or 0
    if not ended:
        return before + 1 if lost_an_election(snapshot, record) else 0
    return before if ended[-1].kind is FailureKind.FAILED and ended[-1].ran_s < STEADY_S else 0


def next_election(snapshot: Snapshot, record: Ownership, count: int) -> float:
    """Return the wall-clock time of the next grant. Only a repeated lost election delays it."""
    is_repeated = count > max(record.lost_elections or 0, 1)
    if not is_repeated or record.since_wall > snapshot.wall:
        return 0.0
    return record.since_wall + pause_after(count - 1)
