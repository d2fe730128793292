"""An unused disk is read once for each change of the roles, and only to settle a record."""

from dataclasses import replace

import pytest

from reconciler.decide.records import StoreLife
from reconciler.decide.records.mirror_status import MirrorStatus
from reconciler.decide.snapshot import Stored
from reconciler.loops.idle_mirrors import AGAIN_S, NOTHING, IdleMirrors
from reconciler.loops.mirror_reporter import MirrorReporter
from reconciler.mirror.header import Header
from reconciler.ports.disks import IdleMirror
from reconciler.ports.host import HostError
from tests.support.decide.build import Scene
from tests.support.loops.act_setup import World
from tests.support.monitors.mirrors_setup import HYBRID
from tests.support.resources.memory_disks import MemoryMirrors

FLOOR = 1 << 48
MIRROR = IdleMirror(Header("data", 16 << 20, "g2", history=("g1",), fresh=False), 65536)
ROLES = (FLOOR, FLOOR + 1)


class Disk:
    """A disk's content, and how often it was read."""

    def __init__(self) -> None:
        self.mirror: IdleMirror | None = MIRROR
        self.reads: list[str] = []

    async def read(self, disk: str) -> IdleMirror:
        self.reads.append(disk)
        if self.mirror is None:
            raise HostError("it does not answer")
        return self.mirror


class Clock:
    """The part of a clock that is used here."""

    time = 100.0

    def now(self) -> float:
        return self.time


def scene(*, restored: bool = True) -> Scene:
    """Return a scene for n2. The standby is on n3, and nobody uses the disk of `left`."""
    made = Scene(me="n2", servers=("n1", "n2", "n3", "n4")).server_group("left", "n1", "n2")
    made.server_group("right", "n3", "n4").group("db", serverGroups=["left", "right"])
    made.resources["data"] = HYBRID
    made.copies("left", "right").own(None, "db", FLOOR).own("n3", "db-standby", FLOOR + 1)
    made.store_life = Stored(StoreLife(store_id="", generation=int(restored)), 50, made.now)
    return made


@pytest.fixture
def disk() -> Disk:
    return Disk()


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def sides(disk: Disk, clock: Clock) -> IdleMirrors:
    return IdleMirrors(clock, disk.read)  # type: ignore[arg-type]


async def test_it_is_read_once_until_a_role_is_given(sides: IdleMirrors, disk: Disk) -> None:
    for _ in range(3):
        seen = await sides.look(scene().snapshot(), "data", engine=False)
        assert (seen.roles, seen.mirror) == (ROLES, MIRROR)
    assert disk.reads == ["/srv/l"]
    later = scene().own("n3", "db-standby", FLOOR + 3).snapshot()
    assert (await sides.look(later, "data", engine=False)).roles == (FLOOR, FLOOR + 3)
    assert len(disk.reads) == 2


async def test_nothing_is_read_while_somebody_may_have_it(sides: IdleMirrors, disk: Disk) -> None:
    for made in (
        scene().own("n1", "db-standby", FLOOR + 3),
        scene().own("n1", "db", FLOOR + 2),
        scene(restored=False),
    ):
        assert await sides.look(made.snapshot(), "data", engine=False) == NOTHING
    assert not disk.reads


async def test_an_engine_speaks_for_itself(sides: IdleMirrors, disk: Disk) -> None:
    seen = await sides.look(scene().snapshot(), "data", engine=True)
    assert (seen.roles, seen.mirror, disk.reads) == (ROLES, None, [])


async def test_what_cannot_be_read_is_tried_again_later(
    sides: IdleMirrors, disk: Disk, clock: Clock
) -> None:
    disk.mirror = None
    for _ in range(2):
        assert (await sides.look(scene().snapshot(), "data", engine=False)).problem
    assert len(disk.reads) == 1
    disk.mirror = MIRROR
    clock.time += AGAIN_S
    assert (await sides.look(scene().snapshot(), "data", engine=False)).mirror == MIRROR


async def test_the_mirror_of_another_resource_is_none(sides: IdleMirrors, disk: Disk) -> None:
    disk.mirror = replace(MIRROR, header=replace(MIRROR.header, resource="other"))
    seen = await sides.look(scene().snapshot(), "data", engine=False)
    assert seen.mirror is None
    assert "/srv/l belongs to mirror other" in seen.problem


async def test_the_status_tells_what_was_read(disk: Disk) -> None:
    state, snapshot = World().agent("n2"), scene().snapshot()
    reporter = MirrorReporter(state, MemoryMirrors(), lambda: None, disk.read)
    await reporter._look(snapshot, ("data",))
    told: MirrorStatus = state.mirror_sides["data"]
    assert (told.engine, told.at_rest, told.roles) == (False, True, ROLES)
    assert (told.generation, told.ancestors, told.to_copy) == ("g2", ("g1",), 65536)
