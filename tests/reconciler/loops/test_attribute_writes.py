"""A write of another server's attribute goes by its stored session, not by the cached one."""

from dataclasses import replace

import pytest

from reconciler.decide.records.agent_metadata import Attributes
from reconciler.loops.crm_tools import Change, store_change, view_of
from tests.support.decide.build import KEYS, Scene, boot
from tests.support.loops.act_setup import World

SCORE = {"master-pg": "100"}


@pytest.mark.parametrize("cached_boot", [None, 1])
@pytest.mark.parametrize(("stored_boot", "left"), [(None, {}), (2, SCORE), (3, {})])
async def test_the_stored_session_decides(cached_boot, stored_boot, left):
    world, scene = World(), Scene()
    state, session = world.agent("n1"), scene.tables["sessions"]["n2"].record
    scene.tables["sessions"] = state.cache.maps["sessions"]
    state.snapshot = scene.snapshot
    written = world.put(
        KEYS.attributes("n2"), Attributes(boot_id=boot("n2", 2), passing=SCORE).to_bytes()
    )
    if cached_boot:
        state.cache.apply_own(KEYS.session("n2"), session.to_bytes(), written)
    if stored_boot:
        current = session.model_copy(update={"boot_id": boot("n2", stored_boot)})
        world.put(KEYS.session("n2"), current.to_bytes())

    change = Change("n2", "data-status", "SYNC", kept=True)
    assert await store_change(state, scene.snapshot(), "pg", change) == ""

    record = Attributes.from_bytes((await state.store.get(KEYS.attributes("n2"))).value)
    assert record.in_boot(boot("n2", stored_boot or 2)) == {"data-status": "SYNC", **left}


@pytest.mark.parametrize("kept", [True, False])
async def test_a_value_for_a_server_without_a_session_can_be_read_back(kept):
    world, scene = World(), Scene().no_session("n2")
    state = world.agent("n1")
    scene.tables["attributes"] = state.cache.maps["attributes"]
    state.snapshot = scene.snapshot
    world.put(KEYS.attributes("n2"), Attributes(boot_id=boot("n2"), passing=SCORE).to_bytes())
    await store_change(state, scene.snapshot(), "pg", Change("n2", "master-pg", "-1000", kept=kept))
    assert view_of(scene.snapshot()).attributes["n2"] == {"master-pg": "-1000"}


@pytest.mark.parametrize("stored_boot", [1, 2])
async def test_an_unchanged_value_is_written_again_only_for_a_new_boot(stored_boot):
    world, scene = World(), Scene()
    state, session = world.agent("n1"), scene.tables["sessions"]["n2"].record
    scene.tables["sessions"] = state.cache.maps["sessions"]
    state.snapshot = scene.snapshot
    key, value = KEYS.session("n2"), session.to_bytes()
    state.cache.apply_own(key, value, world.put(key, value))
    before = Attributes(boot_id=boot("n2"), passing=SCORE)
    written = world.put(KEYS.attributes("n2"), before.to_bytes())
    if stored_boot == 2:
        world.put(key, session.model_copy(update={"boot_id": boot("n2", 2)}).to_bytes())

    await store_change(state, scene.snapshot(), "pg", Change("n2", "master-pg", "100", kept=False))

    item = await state.store.get(KEYS.attributes("n2"))
    assert Attributes.from_bytes(item.value).in_boot(boot("n2", stored_boot)) == SCORE
    assert (item.mod_revision == written) is (stored_boot == 1)


async def test_nothing_is_written_for_a_server_whose_session_is_unreadable():
    state = World().agent("n1")
    snapshot = replace(Scene().no_session("n2").snapshot(), unreadable={KEYS.session("n2")})
    state.snapshot = lambda: snapshot
    change = Change("n2", "master-pg", "100", kept=False)
    assert "cannot read" in await store_change(state, snapshot, "pg", change)
    assert await state.store.get(KEYS.attributes("n2")) is None
