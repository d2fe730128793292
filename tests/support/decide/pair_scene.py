"""A `Scene` of a pair, as the rules outside the pair's own protocol see it."""

from dataclasses import replace
from typing import Any, Self

from reconciler.decide.records.pair import Spare, Vote
from reconciler.decide.records.servers import MemberRestart
from reconciler.decide.snapshot import PairStanding, Snapshot, Stored
from tests.support.decide.build import Scene, boot

SERVERS = ("n1", "n2")
SPARE = Spare(member="5a", servers=SERVERS)


class PairScene(Scene):
    """n1 and n2 are both armed. `restarting` is the server whose turn it is to restart etcd."""

    def __init__(self, me: str = "n1", restarting: str = "") -> None:
        super().__init__(me, SERVERS)
        self.restarting = restarting
        self.vote("n1").vote("n2")

    def vote(self, server: str, **more: Any) -> Self:
        given = {"boot_id": boot(server), "member": SPARE.member, "armed": True, **more}
        return self.put("pair", server, Vote(server=server, **given))

    def holds(self, server: str) -> Self:
        (other,) = set(SERVERS) - {server}
        return self.vote(server, holds="h", awake=True).vote(other, armed=False)

    def leaves(self, server: str) -> Self:
        return self.cordon(server, boot_id=boot(server))

    def snapshot(self) -> Snapshot:
        turn = Stored(MemberRestart(server=self.restarting), self.revision, self.now)
        own = self.tables["pair"][self.me].record
        return replace(
            super().snapshot(),
            spare=Stored(SPARE, self.revision, self.now),
            member_restart=turn if self.restarting else None,
            pair_standing=PairStanding(keeps=own.armed or bool(own.holds)),
        )
