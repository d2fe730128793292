"""When the mirrors of a server are kept from connecting."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from reconciler.decide.records import StoreLife
from reconciler.decide.records.pair import Spare
from reconciler.decide.snapshot import PairStanding, Snapshot, Stored
from reconciler.loops.mirror_gate import MirrorGateLoop
from reconciler.ports.host import HostError
from tests.support.decide.build import Scene
from tests.support.loops.act_setup import World

UNCOMPARED = PairStanding(compared=False)


class Server:
    """An agent's state and its engines. `applied` lists the gate's state at each renewal."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, store: str) -> None:
        self.state, self.store = World().agent("n1"), store
        self.applied: list[bool] = []
        self.fails = False
        monkeypatch.setattr(self.state, "snapshot", self._snapshot)
        self.loop = MirrorGateLoop(self.state, self)

    def _snapshot(self) -> Snapshot | None:
        found = replace(Scene().snapshot(), pair_standing=self.state.pair_standing)
        spare = Spare(member="ab", store_id=found.store_id, servers=("n1", "n2"))
        paired = replace(found, spare=Stored(spare, 1, 0.0))
        return {"unread": None, "pair": paired, "no pair": found}[self.store]

    def use_gate(self, is_closed: Callable[[], bool]) -> None:
        self.is_closed = is_closed

    def use_primaries(self, has_primary: Callable[[str], bool]) -> None:
        self.has_primary = has_primary

    async def renew_keys(self) -> None:
        if self.fails:
            raise HostError("drbdadm failed")
        self.applied.append(self.is_closed())


@pytest.mark.parametrize(
    ("store", "standing", "applied"),
    [
        ("pair", PairStanding(), [False]),
        ("pair", UNCOMPARED, [True]),
        ("pair", PairStanding(fork="both hold"), [True]),
        ("no pair", UNCOMPARED, [False]),
        ("unread", PairStanding(), [False]),
        ("unread", PairStanding(fork="both hold"), [True]),
        ("unread", replace(UNCOMPARED, keeps=True), [True]),
        ("unread", UNCOMPARED, []),  # a restarted agent leaves the keys as they are
    ],
)
async def test_the_gate_follows_the_comparison(
    monkeypatch: pytest.MonkeyPatch, store: str, standing: PairStanding, applied: list[bool]
) -> None:
    server = Server(monkeypatch, store)
    server.state.pair_standing = standing
    assert server.is_closed() == (applied != [False])  # what an engine gets that starts now
    for _ in range(2):
        assert await server.loop.step()
    assert server.applied == applied


@pytest.mark.parametrize("case", ["serves", "idle", "by hand", "stale", "restored", "doubted"])
def test_only_the_recorded_primary_may_fill_a_blank_disk(
    monkeypatch: pytest.MonkeyPatch, case: str
) -> None:
    server = Server(monkeypatch, "unread")
    assert not server.has_primary("data")
    scene = Scene().group("web", servers=["n1", "n2"]).mirrored()
    scene.copies("n1" if case == "stale" else "n2")
    epoch = 0 if case == "by hand" else scene.snapshot().mirrors["data"].record.epoch
    scene.side("n2", serving=case != "idle", epoch=epoch)
    if case == "restored":
        scene.store_life = Stored(StoreLife(store_id="", generation=1), 50, scene.now)
    standing = PairStanding(fork="both hold" if case == "doubted" else "")
    server.state.snapshot = lambda: replace(scene.snapshot(), pair_standing=standing)
    assert server.has_primary("data") is (case == "serves")


async def test_a_failed_renewal_is_repeated(monkeypatch: pytest.MonkeyPatch) -> None:
    server = Server(monkeypatch, "pair")
    await server.loop.step()
    server.state.pair_standing, server.fails = UNCOMPARED, True
    assert not await server.loop.step()
    server.state.pair_standing, server.fails = PairStanding(), False
    assert await server.loop.step()
    assert server.applied == [False, False]  # some engines may have got the other key
