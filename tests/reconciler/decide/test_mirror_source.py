"""Which side counts for a mirror that is new, renamed or re-created."""

from dataclasses import replace
from typing import Any

import pytest

from reconciler.decide.actions import Decision
from reconciler.decide.decide import decide
from reconciler.decide.records import MirrorRecord, OperationKind, Phase
from reconciler.resources.mirror_disk import MirrorDisk
from specs.document import Metadata
from specs.resource import Resource
from tests.support.decide.build import KEYS, Scene, granted, result, verdict

DISK = "/var/lib/data.img"
DISKS = {"n1": DISK, "n2": DISK}
Side = dict[str, Any]
BLANK: Side = {"fresh": True, "generation": "f0"}
DATA: Side = {"fresh": True, "generation": "f1", "content": "ext4"}
STALE: Side = {"generation": "g1"}
NEWER: Side = {"generation": "g2", "ancestors": ("g1",)}
STARTING: Side = {"engine": False, "starting": True, "disk": ""}
BROKEN: Side = {"engine": False, "problem": "no such device", "disk": ""}


def scene(n1: Side | None, n2: Side | None) -> Scene:
    made = Scene().group("web", servers=["n1", "n2"])
    spec = {"group": "web", "file": DISK, "size": "32MiB", "mountPoint": "/srv/data"}
    mirror = MirrorDisk.model_validate({"type": "mirror-disk", **spec})
    made.resources["data"] = Resource(metadata=Metadata(name="data"), spec=mirror)
    for server, side in (("n1", n1), ("n2", n2)):
        if side is not None:
            made.side(server, **{"disk": DISK, **side})
    return made


def decided(made: Scene) -> Decision:
    return decide(replace(made.snapshot(), awaits_disks=True))


def owner(made: Scene) -> str | None:
    for _ in range(3):
        made.store(decision := decided(made))
        if (ownership := granted(decision)) is not None and ownership.owner:
            return ownership.owner
    return None


def records(made: Scene) -> dict[str, MirrorRecord]:
    return {name: stored.record for name, stored in made.tables["mirrors"].items()}


@pytest.mark.parametrize(
    ("n1", "n2", "expected"),
    [
        (BLANK, BLANK, "n1"),
        (BLANK, DATA, "n2"),
        (BLANK, None, None),
        (DATA, None, None),
        (BLANK, {**BLANK, "disk": "/another/disk"}, None),
        (DATA, DATA, None),
        ({**DATA, "discard": True}, DATA, "n2"),
        (STALE, NEWER, "n2"),
        ({**STALE, "isolated": True, "unfit": "isolated"}, NEWER, "n2"),
        (STALE, {**NEWER, "serving": True}, None),
        (STALE, {"generation": "unrelated"}, None),
        (STALE, BLANK, None),
        (STALE, DATA, None),
    ],
)
def test_without_a_record_the_disks_decide(n1: Side, n2: Side | None, expected: str | None) -> None:
    assert owner(scene(n1, n2)) == expected


def phase(made: Scene) -> Phase:
    decision = decided(made)
    assert granted(decision) is None
    told = verdict(decision)
    assert told is not None
    return told.phase


@pytest.mark.parametrize(
    ("n1", "n2", "expected"),
    [
        (None, None, Phase.STARTING),
        (STARTING, None, Phase.STARTING),
        (BLANK, STARTING, Phase.STARTING),
        (BLANK, BROKEN, Phase.BLOCKED),
        (STARTING, BROKEN, Phase.BLOCKED),
        (DATA, DATA, Phase.BLOCKED),
    ],
)
def test_a_group_is_not_blocked_while_new_engines_start(
    n1: Side | None, n2: Side | None, expected: Phase
) -> None:
    assert phase(scene(n1, n2)) is expected


def test_a_group_is_blocked_by_a_side_that_cannot_report() -> None:
    assert phase(scene(BLANK, None).silence("n2")) is Phase.BLOCKED


@pytest.mark.parametrize("n1", [STALE, BLANK, DATA, None])
def test_the_record_follows_a_rename(n1: Side | None) -> None:
    made = scene(n1, NEWER).copies("n2", name="old", generation="g2", epoch=40)
    assert owner(made) == "n2"
    assert made.tables["ownerships"]["web"].record.epoch == 41
    assert {n: (r.engine, r.disks) for n, r in records(made).items()} == {"data": ("own", DISKS)}


def test_a_rename_waits_for_a_side_that_may_still_serve_under_the_old_name() -> None:
    assert owner(scene(STALE, None).copies("n1", "n2", name="old", disks=DISKS)) is None


@pytest.mark.parametrize(("n1", "n2"), [(DATA, BLANK), (STALE, STALE)])
def test_nothing_is_served_without_the_last_current_data(n1: Side, n2: Side) -> None:
    assert owner(scene(n1, n2).copies("n2", name="old", generation="g2", disks=DISKS)) is None


def test_swapped_names_swap_their_records() -> None:
    made = scene({**STALE, "lacks_generation": "x"}, NEWER).copies("n1", generation="x")
    assert owner(made.copies("n2", name="other", generation="g2")) == "n2"
    assert {n: r.generation for n, r in records(made).items()} == {"data": "g2", "other": "x"}


def test_a_replaced_disk_is_no_candidate_although_the_record_names_its_server() -> None:
    assert owner(scene({**BLANK, "lacks_generation": "g1"}, STALE).copies("n1", "n2")) == "n2"


def test_a_name_can_be_used_again_for_blank_disks() -> None:
    assert owner(scene(BLANK, {**BLANK, "lacks_generation": "g1"}).copies("n2")) == "n1"


def test_a_superseded_record_cannot_come_back_with_a_rollback() -> None:
    made = scene(STALE, NEWER).copies("n1", name="old", disks=DISKS)
    writes = decided(made.copies("n2", generation="g2", disks=DISKS)).writes
    assert [write.record for write in writes if write.key == KEYS.mirror("old")] == [None]


@pytest.mark.parametrize("n2", [BLANK, {**DATA, "discard": True}])
def test_the_only_data_cannot_be_discarded(n2: Side) -> None:
    made = scene(STALE, n2)
    made.operation(OperationKind.MIRROR_DISCARD, "resource/data", to="n1")
    assert "n2 has no data that could replace that of n1" in str(result(decided(made)))
