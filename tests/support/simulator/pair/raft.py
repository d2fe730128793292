"""The store of a pair. A quorum is both members, or one member and the spare on its own server.

The data exists once, so a fork cannot be played: `Acknowledged` tells the invariants which members
have every write, and they end the run before a member without them could lead.
"""

from contextvars import Context
from typing import TYPE_CHECKING, Final

from reconciler.decide.pair.view import Member
from tests.support.simulator.facts import Acknowledged
from tests.support.simulator.pair.machines import SimPair
from tests.support.simulator.store import StorePaths

if TYPE_CHECKING:
    from tests.support.simulator.world import World

RAFT: Final = "store/raft"
"""The link between the members, to cut it alone."""
CLIENTS: Final = "store/clients"
"""The link from an agent to the other server's member."""
CATCH_UP_S = (0.05, 1.5)


class PairPaths(StorePaths):
    """`full` are the members that have every acknowledged write."""

    def __init__(self, world: "World", pair: SimPair) -> None:
        super().__init__(world)
        self._pair = pair
        self.full = set(world.names)
        self._served: set[str] = set()  # members that have had a quorum since they started
        self._catching_up = False

    def runs(self, member: str) -> bool:
        return self._world.stands(member) and not self._pair.sides[member].member_is_dead

    def connects(self, a: str, b: str, link: str) -> bool:
        world = self._world
        return a == b or (
            world.reaches(a, b) and world.link_up(a, b, link) and world.link_up(b, a, link)
        )

    def _follows(self, member: str, leader: str) -> bool:
        return self.runs(member) and self.connects(leader, member, RAFT)

    def _has_majority(self, leader: str) -> bool:
        if not self.runs(leader):
            return False
        if self._pair.sides[leader].spare_votes:
            return True
        return leader in self.full and self._follows(self._pair.other(leader), leader)

    def serves(self, member: str) -> bool:
        """It answers a linearizable read."""
        leader = self.leader
        return leader is not None and member in self.full and self._follows(member, leader)

    def _reaches_a_member(self, server: str) -> bool:
        return any(self.serves(n) and self.connects(server, n, CLIENTS) for n in self._world.names)

    def response(self, asker: str, member: str) -> Member:
        if not self.runs(member) or not self.connects(asker, member, CLIENTS):
            return Member.ABSENT
        return Member.ANSWERS if member in self._served else Member.LISTENS

    def answers(self, asker: str, member: str) -> bool:
        return self.response(asker, member) is Member.ANSWERS

    def changed(self) -> None:
        super().changed()
        for name, host in self._world.hosts.items():
            if not host.booted or self._pair.sides[name].member_is_dead:
                self._served.discard(name)
        self._replicate()

    def lead_with(self, server: str) -> None:
        super().lead_with(server)
        self._replicate()

    def _replicate(self) -> None:
        world, leader = self._world, self.leader
        self._served.update(name for name in world.names if self.serves(name))
        if leader is None or self._catching_up or len(self.full) == len(world.names):
            return
        if self._follows(self._pair.other(leader), leader):
            self._catching_up = True
            world.loop.call_later(
                world.rng.uniform(*CATCH_UP_S), self._caught_up, context=Context()
            )

    def _caught_up(self) -> None:
        self._catching_up, leader = False, self.leader
        if leader is not None and self._follows(self._pair.other(leader), leader):
            self._have_all(set(self._world.names))

    def acknowledge(self) -> None:
        """Without the spare a write waits for the follower, which then has all earlier ones too."""
        if (leader := self.leader) is not None:
            has_both = self.serves(self._pair.other(leader))
            is_alone = self._pair.sides[leader].spare_votes and not has_both
            self._have_all({leader} if is_alone else set(self._world.names))

    def _have_all(self, members: set[str]) -> None:
        if members != self.full:
            self.full, self._known = members, {}
            self._world.note("every_write_is_on", members=sorted(members))
            self._replicate()
        self._world.emit(Acknowledged(self._world.loop.now, tuple(sorted(members))))
