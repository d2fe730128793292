"""A pair's store member restarts once the other server has the spare vote."""

from types import SimpleNamespace
from typing import Any

import pytest

from clusterctl.bootstrap import member_restart
from reconciler.ports.store import Unavailable
from tests.support.decide.build import CLUSTER, KEYS
from tests.support.decide.pair_scene import SPARE, PairScene


class Store:
    """Shows one scene for each listing, and then the last one. None is an election."""

    def __init__(self, *scenes: PairScene | None, is_pair: bool = True) -> None:
        self.scenes, self.is_pair = [*scenes], is_pair

    async def voters_following(self, **_: float) -> dict[str, bool]:
        return {"n1": True, "n2": True}

    async def get(self, _: str) -> None:
        return None

    async def list(self, _: str, **__: float) -> Any:
        scene = self.scenes.pop(0) if len(self.scenes) > 1 else self.scenes[0]
        if scene is None:
            raise Unavailable("an election")
        records = {
            f"{KEYS.run}{area}/{name}": stored.record
            for area in ("pair", "sessions")
            for name, stored in scene.tables[area].items()
        } | ({KEYS.spare: SPARE} if self.is_pair else {})
        items = [SimpleNamespace(key=key, value=one.to_bytes()) for key, one in records.items()]
        return SimpleNamespace(items=items)


@pytest.fixture(autouse=True)
def _no_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(member_restart, "POLL_S", 0.0)


async def obstacle(store: Store, *, allow_outage: bool = False) -> str:
    step = member_restart._Step(None, SimpleNamespace(cluster=CLUSTER), "n1", store)
    return await step._obstacle(allow_outage=allow_outage)


async def test_it_waits_for_the_spare() -> None:
    assert await obstacle(Store(PairScene(), None, PairScene().holds("n2"))) == ""


@pytest.mark.parametrize("scene", [PairScene(), PairScene().vote("n2", spare_problem="no unit")])
async def test_without_the_spare_it_is_an_outage(
    scene: PairScene, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(member_restart, "HANDOVER_S", 0.05)
    assert (await obstacle(Store(scene))).startswith("n2 has not taken the spare vote")
    assert await obstacle(Store(scene), allow_outage=True) == ""


async def test_two_members_that_are_no_pair_still_need_consent() -> None:
    assert "fewer than 3 members" in await obstacle(Store(PairScene(), is_pair=False))
