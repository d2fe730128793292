"""A release gives no other server an asynchronous mirror whose last writes it may lack."""

from dataclasses import replace
from typing import Any

import pytest

from reconciler.decide.decide import decide
from reconciler.decide.mirrors.identity import described
from reconciler.decide.records import Cordon, OperationKind, OperationPhase, Phase
from reconciler.decide.servers.drain import groups_on
from tests.support.decide.build import KEYS, Scene, boot, granted, written
from tests.support.resources.places import resource_from

EPOCH = 4
DISK = """
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: data}
spec:
  group: web
  size: 256MiB
  mountPoint: /srv/data
"""
OWN = "  type: mirror-disk\n  file: /var/lib/data.img\n"
DRBD = OWN + "  engine: drbd\n"
HYBRID = """  type: hybrid-disk
  reservation: none
  sides: [{serverGroup: a, file: /srv/a.img}, {serverGroup: b, file: /srv/b.img}]
"""


def stopped(disk: str = OWN, mode: str = "async", **ownership: Any) -> Scene:
    """n1 was asked to release the group and has stopped it. The record names both sides."""
    made = Scene()
    if disk == HYBRID:
        made.server_group("a", "n1").server_group("b", "n2", "n3")
        made.group("web", serverGroups=["a", "b"]).copies("a", "b", epoch=EPOCH)
    else:
        made.group("web", servers=["n2", "n1"]).copies("n1", "n2", epoch=EPOCH)
    made.resources["data"] = resource_from(f"{DISK}{disk}  mode: {mode}\n")
    made.own("n1", epoch=EPOCH, **{"releasing": True, **ownership})
    made.dropped["web"] = EPOCH
    return made.local("web", Phase.OFFLINE, EPOCH)


def next_owner(made: Scene) -> str | None:
    for _ in range(5):
        decision = made.decide()
        made.store(decision)
        if (new := granted(decision)) is not None and new.epoch > EPOCH:
            return new.owner
    return None


def holders(made: Scene) -> tuple[str, ...]:
    return tuple(made.tables["mirrors"]["data"].record.servers)


@pytest.mark.parametrize(
    ("disk", "side"), [(OWN, "n1"), (DRBD, "n1"), (HYBRID, "a")], ids=["own", "drbd", "hybrid"]
)
@pytest.mark.parametrize("rebooted", [False, True])
def test_without_a_confirmed_handover_the_group_stays(disk: str, side: str, rebooted: bool) -> None:
    made = stopped(disk, boot_id=boot("n1", 0), releasing=False) if rebooted else stopped(disk)
    assert written(made.decide(), KEYS.release("web")) is None
    assert next_owner(made) == "n1"
    record = made.tables["mirrors"]["data"].record
    assert (record.servers, record.generation, record.epoch) == ((side,), "g1", EPOCH)


@pytest.mark.parametrize(("epoch", "is_released"), [(EPOCH, True), (EPOCH - 1, False)])
def test_a_handover_at_this_epoch_costs_no_write(epoch: int, is_released: bool) -> None:
    decision = decide(replace(stopped().snapshot(), handed_over={"data": epoch}))
    assert (written(decision, KEYS.release("web")) is not None) is is_released
    assert (written(decision, KEYS.mirror("data")) is None) is is_released


def test_a_synchronous_mirror_needs_no_handover() -> None:
    assert next_owner(stopped(mode="sync")) == "n2"


def test_an_owner_that_never_served_has_no_writes() -> None:
    made = stopped().copies("n1", "n2", epoch=EPOCH - 1)
    assert next_owner(made) == "n2"


@pytest.mark.parametrize("change", ["none", "mode", "removal"])
def test_the_release_fails_if_a_late_commit_has_named_both_sides(change: str) -> None:
    made = stopped(mode="sync" if change == "mode" else "async")
    made.copies("n1", epoch=EPOCH, async_group=None if change == "none" else "web")
    if change == "removal":
        del made.resources["data"]
    (release,) = (w for w in made.decide().own_writes if w.key == KEYS.release("web"))
    assert (KEYS.mirror("data"), made.tables["mirrors"]["data"].mod_revision) in release.depends


def test_the_record_is_not_changed_after_a_takeover() -> None:
    made = stopped()
    (write,) = (w for w in made.decide().own_writes if w.key == KEYS.mirror("data"))
    assert (KEYS.group("web"), made.tables["ownerships"]["web"].mod_revision) in write.depends


def test_a_drained_server_takes_the_group_back_until_the_other_side_has_caught_up() -> None:
    """Only a side that serves copies, so the group would otherwise stay down."""
    made = stopped().put("cordons", "n1", Cordon(server="n1"))
    made.operation(OperationKind.DRAIN, "server/n1")
    assert next_owner(made) == "n1"
    made.local_groups.clear()
    made.settle()
    assert made.tables["operations"]["01"].record.phase is OperationPhase.FAILED
    assert not made.tables["ownerships"]["web"].record.releasing
    made.copies("n1", "n2", epoch=EPOCH + 1).settle()
    assert made.tables["ownerships"]["web"].record.releasing


def drained() -> Scene:
    made = stopped(mode="sync").put("cordons", "n1", Cordon(server="n1"))
    return made.operation(OperationKind.DRAIN, "server/n1")


@pytest.mark.parametrize("epoch", [EPOCH, EPOCH - 1])
def test_a_drained_server_takes_back_a_synchronous_mirror_that_lost_its_peer(epoch: int) -> None:
    made = drained().copies("n1", epoch=epoch)
    assert next_owner(made) == "n1"
    made.local_groups.clear()
    made.settle()
    assert made.tables["operations"]["01"].record.phase is OperationPhase.FAILED


def test_a_drained_server_takes_the_group_back_if_the_other_copy_is_away() -> None:
    assert next_owner(drained()) == "n2"
    assert next_owner(drained().suspect("n2")) == "n1"
    assert next_owner(drained().cordon("n2")) == "n1"


def test_a_drained_server_without_the_data_is_not_waited_for() -> None:
    made = drained().copies("n2", epoch=EPOCH).suspect("n2")
    assert next_owner(made) is None
    assert groups_on(made.snapshot(), "n1") == []


def test_a_group_that_stopped_first_returns_with_its_leader() -> None:
    made = drained().copies("n1", epoch=EPOCH)
    made.group("app", **{"with": [{"group": "web"}]}).own("n1", "app", epoch=EPOCH, releasing=True)
    made.release("n1", group="app", epoch=EPOCH)
    assert next_owner(made) == "n1"
    made.local_groups.clear()
    made.settle()
    record = made.tables["ownerships"]["app"].record
    assert (record.owner, record.epoch, record.releasing) == ("n1", EPOCH + 1, False)


def test_a_server_that_shuts_down_does_not_take_the_group_back() -> None:
    made = stopped().put("cordons", "n1", Cordon(server="n1", boot_id=boot("n1")))
    assert next_owner(made) is None
    assert (holders(made), groups_on(made.snapshot(), "n1")) == (("n1",), [])


def test_a_hybrid_disk_leaves_a_drained_server_within_its_server_group() -> None:
    made = stopped(HYBRID).server_group("a", "n1", "n2").server_group("b", "n3")
    assert next_owner(made.put("cordons", "n1", Cordon(server="n1"))) == "n2"


@pytest.mark.parametrize(("group", "kept"), [("web", ("n1",)), ("other", ("n1", "n2"))])
def test_a_mirror_that_was_removed_before_the_release_keeps_its_tail(group, kept):
    made = stopped()
    assert described(made.resources.pop("data"), ("n1", "n2"))["async_group"] == "web"
    made.copies("n1", "n2", epoch=EPOCH, async_group=group)
    assert next_owner(made) == "n2"
    assert holders(made) == kept


def test_a_mirror_that_was_served_asynchronously_keeps_its_tail_after_a_change_of_mode():
    made = stopped(mode="sync").copies("n1", "n2", epoch=EPOCH, async_group="web")
    assert next_owner(made) == "n1"
