"""Recognises refused promotions that name a better server, and delays repeated ones.

PAF elects in this way, so a lost election is no failure: it excludes no server, and leads to no
final action. But the better server may be unable to take the group, and each refusal restarts a
replica. Lost elections therefore have a backoff of their own.
"""

from collections import Counter
from collections.abc import Sequence

from reconciler.decide.ownership.retry import STEADY_S, pause_after
from reconciler.decide.records import CauseCode, Failure, FailureKind, Ownership
from reconciler.decide.roles.instances import has_one_primary, score
from reconciler.decide.servers.membership import session_of
from reconciler.decide.snapshot import Snapshot


def election_loser(snapshot: Snapshot, record: Ownership) -> str | None:
    """Return the server that ended this epoch by losing an election, if any."""
    group, stored = record.group, snapshot.releases.get(record.group)
    if stored is None or not has_one_primary(snapshot, group):
        return None
    if (stored.record.epoch, stored.record.cause_code) != (record.epoch, CauseCode.FAILED):
        return None
    server = stored.record.server
    # After a quick refusal, the release can be stored before the epoch's first status.
    status = snapshot.group_status.get((server, group))
    if status is not None and status.epoch == record.epoch and status.proven:
        return None
    # Scores and sessions can change while the group waits, which must not make it a failure.
    verdict = snapshot.verdicts.get(group)
    is_known = verdict is not None and verdict.record.lost_election == record.epoch
    return server if is_known or _is_outscored(snapshot, group, server) else None


def _is_outscored(snapshot: Snapshot, group: str, server: str) -> bool:
    scores = {name: score(snapshot, group, name) for name in snapshot.specs.servers_of(group)}
    own = scores.pop(server, None)
    live = (points for name, points in scores.items() if session_of(snapshot, name) is not None)
    best = max((points for points in live if points is not None), default=-1.0)
    return own is not None and best > max(own, 0.0)


def lost_elections(
    snapshot: Snapshot, record: Ownership, failures: Sequence[Failure]
) -> Counter[str]:
    """Count the consecutive lost elections by server, including one that has ended this epoch.

    A quick failure in between keeps the count, or the two could alternate without a backoff.
    """
    before = Counter(record.lost_elections)
    if failure := next((one for one in failures if one.epoch == record.epoch), None):
        is_quick = failure.kind is FailureKind.FAILED and failure.ran_s < STEADY_S
        return before if is_quick else Counter()
    loser = election_loser(snapshot, record)
    return before + Counter([loser]) if loser else Counter()


def next_election(record: Ownership, lost: Counter[str], server: str, wall: float) -> float:
    """Return the wall-clock time from which the server may get the group.

    It waits only if this epoch ended in a lost election, and it has lost one itself.
    """
    is_lost = lost != Counter(record.lost_elections)
    if not is_lost or server not in lost or record.since_wall > wall:
        return 0.0
    return record.since_wall + pause_after(lost.total())
