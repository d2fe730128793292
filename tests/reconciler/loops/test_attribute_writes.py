"""A write of another server's attribute goes by its stored session, not by the cached one."""

import pytest

from reconciler.decide.records.agent_metadata import Attributes
from reconciler.loops.crm_tools import Call, Change, CrmTools, store_change
from tests.support.decide.build import KEYS, Scene, boot
from tests.support.loops.act_setup import World

SCORE = {"master-pg": "100"}


@pytest.mark.parametrize("cached_boot", [None, 1])
@pytest.mark.parametrize(("stored_boot", "left"), [(None, SCORE), (2, SCORE), (3, {})])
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


@pytest.mark.parametrize("lifetime", ["forever", "reboot"])
async def test_a_write_without_a_session_is_read_back_and_drops_nothing(lifetime, tmp_path):
    world, scene = World(), Scene().no_session("n2")
    state = world.agent("n1")
    scene.tables["attributes"] = state.cache.maps["attributes"]
    state.snapshot = scene.snapshot
    world.put(KEYS.attributes("n2"), Attributes(boot_id=boot("n2"), passing=SCORE).to_bytes())
    tools = CrmTools(state, tmp_path / "socket")

    async def attribute(name, *action):
        call = Call("crm_attribute", ["-N", "n2", "-l", lifetime, "-n", name, *action])
        return (await tools.answer(call)).output.strip()

    async def both():
        return [await attribute(name, "-Gq") for name in ("state", "master-pg")]

    await attribute("state", "-v", "lost")
    assert await both() == ["lost", ""]
    scene.session("n2", boot("n2"))
    assert await both() == ["lost", "100"]
    scene.session("n2", boot("n2", 2))
    assert await both() == ["lost" if lifetime == "forever" else "", ""]
