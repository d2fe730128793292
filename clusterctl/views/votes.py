"""Counts the store's votes. A pair's spare has one, but is not listed among the members."""

from collections.abc import Sequence
from dataclasses import dataclass

from clusterctl.views.stored import StoredRecords
from reconciler.ports.store import MemberHealth


@dataclass(frozen=True, slots=True)
class Votes:
    present: int
    total: int

    @property
    def margin(self) -> int:
        """How many more votes may be lost; negative without a quorum."""
        return self.present - (self.total // 2 + 1)


def has_spare(records: StoredRecords) -> bool:
    return records.spare is not None and bool(records.spare.member)


def spare_holder(records: StoredRecords) -> str | None:
    """Return the server on which the spare votes now, if any."""
    member = records.spare.member if records.spare else ""
    awake = (name for name, vote in records.pair.items() if vote.awake and vote.member == member)
    # The record of a server that has failed since may be left.
    return min(awake, key=lambda name: name not in records.sessions, default=None)


def count_votes(members: Sequence[MemberHealth], records: StoredRecords) -> Votes:
    up = [member.server for member in members if member.reachable]
    return Votes(len(up) + (spare_holder(records) in up), len(members) + has_spare(records))


def vote_json(server: str, records: StoredRecords) -> dict[str, object]:
    """Return a server's part in a pair. It is empty unless the server is online and in one."""
    vote, session = records.pair.get(server), records.sessions.get(server)
    if vote is None or session is None or records.spare is None:
        return {}
    if (vote.boot_id, vote.member) != (session.boot_id, records.spare.member):
        return {}
    state = "holding" if vote.holds else "armed" if vote.armed else "unarmed"
    return {"state": state, "dataReady": vote.spare_ready, "problem": vote.spare_problem}
