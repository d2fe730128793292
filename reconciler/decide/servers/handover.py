"""Tells a server of a pair that is about to go down whether to wait for the spare vote.

The agent's final actions, the drain at shutdown and the restart of a store member all ask here.
"""

from collections.abc import Mapping
from enum import StrEnum

from reconciler.decide.records import Cordon, Session
from reconciler.decide.records.pair import Spare, Vote
from reconciler.decide.servers.drain import is_leaving
from reconciler.decide.snapshot import Snapshot


class Handover(StrEnum):
    """How far a server is from being dispensable for the store's quorum.

    DONE means that the partner's spare votes, and PENDING that it is expected to. LAST means that
    the partner is down or going down, and UNABLE that it stays but cannot run the spare.
    """

    NO_PAIR = "no-pair"
    DONE = "done"
    PENDING = "pending"
    LAST = "last"
    UNABLE = "unable"


def handover(
    server: str,
    spare: Spare | None,
    votes: Mapping[str, Vote],
    sessions: Mapping[str, Session],
    cordons: Mapping[str, Cordon],
) -> Handover:
    """Return the state of the handover from `server`, which has been told to yield."""
    other = spare.partner(server, spare.store_id) if spare else None
    if spare is None or other is None:
        return Handover.NO_PAIR
    if other not in sessions:
        return Handover.LAST
    current = {
        name: vote
        for name, vote in votes.items()
        if name in sessions
        and (vote.boot_id, vote.member) == (sessions[name].boot_id, spare.member)
    }
    own, theirs = current.get(server), current.get(other)
    if any(vote.fork for vote in current.values()):
        return Handover.UNABLE
    if theirs is not None and theirs.awake:
        return Handover.DONE
    # If both go down, one still takes the vote, so that the slower one can finish its drain.
    is_going = other in cordons and cordons[other].ending_boot == sessions[other].boot_id
    if is_going and own is not None and own.awake:
        return Handover.LAST
    return Handover.UNABLE if theirs is not None and theirs.spare_problem else Handover.PENDING


def awaits_handover(snapshot: Snapshot) -> bool:
    """Return whether this server, which has asked for its last drain, must wait for the spare."""
    found = handover(
        snapshot.me,
        snapshot.spare.record if snapshot.spare else None,
        {name: stored.record for name, stored in snapshot.pair.items()},
        {name: stored.record for name, stored in snapshot.sessions.items()},
        {name: stored.record for name, stored in snapshot.cordons.items()},
    )
    # Until the drain is stored, a spare that happens to be awake may be retired.
    may_retire = found is Handover.DONE and not is_leaving(snapshot, snapshot.me)
    return found is Handover.PENDING or may_retire
