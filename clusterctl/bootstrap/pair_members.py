"""Decides when a pair's spare member may be removed from the store. This module has no effects.

A pair ends in three steps, so that no armed server outlives its spare:

1. The record of the spare moves `member` to `ending`, unless a holder needs the spare.
2. Each agent disarms, stops its spare, and then writes a record without that member.
3. The member is removed from etcd. Its id is never used again.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from clusterctl.views.stored import StoredRecords
from reconciler.adapters.etcd.admin import EtcdMember
from reconciler.decide.actions import Advice
from reconciler.decide.pair.shot import fork_advice
from reconciler.decide.records.pair import Spare, Vote


@dataclass(frozen=True, slots=True)
class Situation:
    """The records about the pair with their `revisions` by key, and the store's members."""

    record: Spare
    records: StoredRecords
    revisions: Mapping[str, int]
    store_id: str
    members: tuple[EtcdMember, ...]
    spare: EtcdMember | None

    @property
    def voters(self) -> tuple[str, ...]:
        return tuple(sorted(each.name for each in self.members if not each.learner))

    @property
    def is_two(self) -> bool:
        return len(self.members) == len(self.voters) == 2 and all(self.voters)

    @property
    def spare_id(self) -> str:
        return f"{self.spare.member_id:x}" if self.spare else ""

    @property
    def has_spare(self) -> bool:
        """Whether etcd or an agent may still count on a spare."""
        return bool(self.spare or self.record.member or self.record.ending)

    @property
    def is_intact(self) -> bool:
        """Whether the record describes exactly the members that the store has."""
        record = self.record
        described = record.member, record.store_id, record.servers
        return self.is_two and described == (self.spare_id, self.store_id, self.voters)

    def votes(self, member: str) -> dict[str, Vote]:
        """Return the records of the voting servers that concern this spare member."""
        found = sorted(self.records.pair.items())
        return {n: v for n, v in found if member and v.member == member and n in self.voters}


def fork_of(found: Situation) -> Advice | None:
    """Describe a fork. Only its spare member keeps the servers from acting on a merged store."""
    for vote in found.votes(found.record.member).values():
        if vote.fork:
            return fork_advice(vote.fork)
    return None


def why_needed(found: Situation, leaver: str = "") -> Advice | None:
    """Explain why the pair must not end now; None if it may.

    `leaver` is a server without an agent that is being removed, and whose store member answers.
    """
    if (fork := fork_of(found)) is not None:
        return fork
    if not found.record.member or found.record.store_id != found.store_id:
        return None
    votes = found.votes(found.record.member)
    staying = [name for name in found.record.servers if name != leaver and name in found.voters]
    for name in staying:
        if name in votes and votes[name].holds and not leaver and len(found.voters) > 1:
            peer = found.record.partner(name, found.store_id)
            text = f"{name} has the spare vote, and the store needs it until {peer} is back"
            return Advice(text, f"clusterctl describe server/{peer}")
    for name in staying:
        session, vote = found.records.sessions.get(name), votes.get(name)
        look = f"clusterctl describe server/{name}"
        if session is None or (vote is not None and vote.boot_id != session.boot_id):
            return Advice(f"{name} is not online", look)
        if vote is not None and vote.unchecked:
            return Advice(f"{name} has not compared its history with its peer's yet", look)
    return None


def why_ending(found: Situation) -> Advice:
    """Explain what a pair that has begun to end waits for."""
    for name in found.votes(found.record.ending):
        text = f"the agent of {name} has not given up the spare vote yet"
        return Advice(text, f"clusterctl describe server/{name}")
    return Advice("the spare member is being removed from the store", "clusterctl doctor")


def ended(found: Situation) -> Spare:
    """Return the record that tells the agents to give up the spare."""
    record = found.record
    ending = record.member or record.ending or found.spare_id
    return Spare(wanted=record.wanted, joining=record.joining, ending=ending)
