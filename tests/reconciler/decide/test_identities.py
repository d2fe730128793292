"""Which fence devices are known to be a server's own, and when remembering that would be unsafe."""

import uuid
from typing import Any

import pytest

from reconciler.decide.actions import ExecuteFence
from reconciler.decide.device_identity import Known
from reconciler.decide.fencing.identities import Finding, known, learnt, owner_of
from reconciler.decide.records import Identity, KnownDevice
from specs.server import Server
from tests.support.decide.build import KEYS, Scene, boot, written

BOARD = "a1234567-89ab-cdef-a123-456789abcde1"
OTHER = "b7654321-89ab-cdef-a123-456789abcde1"
ZEROS = "00000000-0000-0000-0000-000000000000"
BMC = "BMC 10.0.3.3"
LEVEL: dict[str, Any] = {"type": "plain"}


def untyped(scene: Scene, *servers: str) -> Scene:
    """Their specs have no `guid`."""
    for name in servers or ("n1", "n2", "n3"):
        spec = {"addresses": {"private": "10.0.0.9"}, "fencing": {"levels": [LEVEL]}}
        scene.servers[name] = Server.model_validate({"metadata": {"name": name}, "spec": spec})
    return scene


def proves(scene: Scene, *covers: str, guid: str = BOARD, level: Any = LEVEL) -> bool:
    """Whether *off* of n3's device, read before any command, is a proof for these boots."""
    found = known(scene.snapshot(), "n3", covers or (boot("n3"),))
    expected = found.guid(level, BMC)
    return found.identifies(guid, expected, BMC)


# -- what a server says of itself -------------------------------------------------------------


def test_each_boot_says_once_on_which_machine_it_runs() -> None:
    scene = untyped(Scene()).firmware(BOARD)
    record = written(scene.decide(), KEYS.identity("n1"))
    assert (record.uuid, record.boots) == (BOARD, (boot("n1"),))
    scene.store(scene.decide())
    assert written(scene.decide(), KEYS.identity("n1")) is None


def test_a_new_boot_keeps_the_devices_and_the_boots_that_still_count() -> None:
    scene = untyped(Scene()).firmware(BOARD)
    scene.own("n1", boot_id="n1-boot-0")
    scene.machine("n1", BOARD, BMC, boots=("n1-boot-x", "n1-boot-0"))
    record = written(scene.decide(), KEYS.identity("n1"))
    assert record.boots == ("n1-boot-0", boot("n1"))
    assert record.device(BMC) is not None


def test_another_board_begins_anew() -> None:
    scene = untyped(Scene()).firmware(OTHER).machine("n1", BOARD, BMC, boots=("n1-boot-0",))
    record = written(scene.decide(), KEYS.identity("n1"))
    assert (record.uuid, record.boots, record.devices) == (OTHER, (boot("n1"),), ())


def test_a_machine_without_a_uuid_forgets_the_one_before() -> None:
    scene = untyped(Scene()).firmware("")
    assert written(scene.decide(), KEYS.identity("n1")) is None
    scene.machine("n1", BOARD, BMC, boots=("n1-boot-0",))
    assert written(scene.decide(), KEYS.identity("n1")).devices == ()


def test_nothing_is_said_without_a_session() -> None:
    scene = untyped(Scene()).firmware(BOARD).no_session("n1")
    assert written(scene.decide(), KEYS.identity("n1")) is None


# -- when what is remembered counts -----------------------------------------------------------


def test_a_device_that_tells_the_machines_own_uuid_needs_no_guid_in_the_spec() -> None:
    """Also before its first self-test: a server can die in its first seconds."""
    scene = untyped(Scene()).machine("n3", BOARD)
    assert proves(scene)
    assert proves(scene, guid=uuid.UUID(BOARD).bytes[::-1].hex())
    assert not proves(scene, guid=OTHER), "the address belongs to another machine by now"
    assert not proves(untyped(Scene())), "nobody said on which machine n3 runs"


def test_a_guid_in_the_spec_wins() -> None:
    scene = untyped(Scene()).machine("n3", BOARD, BMC)
    assert proves(scene, guid=OTHER, level={**LEVEL, "guid": OTHER})
    assert not proves(scene, guid=BOARD, level={**LEVEL, "guid": OTHER})
    assert proves(scene, guid=BOARD, level={**LEVEL, "guid": ZEROS}), "zeros are no GUID"


def test_nothing_is_sent_to_a_device_that_told_another_guid_before() -> None:
    """Its address was given to another machine later. Settings that switch something else have not
    told anything yet."""
    found = known(untyped(Scene()).machine("n3", BOARD, BMC).snapshot(), "n3", (boot("n3"),))
    assert found.guid(LEVEL, BMC) == BOARD
    assert found.guid(LEVEL, "BMC 10.0.3.99") is None


def test_a_boot_on_another_machine_is_not_proven_off_by_this_one() -> None:
    """The server was replaced: the old box is off, and its BMC still has the address in the spec.
    The new one has not said yet who it is, or has and owns the group, and is cut off."""
    scene = untyped(Scene()).machine("n3", BOARD, BMC)
    assert not proves(scene, "n3-boot-2")
    assert not proves(scene, boot("n3"), "n3-boot-2")


@pytest.mark.parametrize("in_spec", [False, True])
def test_a_guid_that_two_servers_have_identifies_neither(in_spec: bool) -> None:
    scene = untyped(Scene()).machine("n3", BOARD, BMC)
    if in_spec:
        scene.servers["n2"].spec.fencing.levels[0]["guid"] = BOARD.upper()  # type: ignore[union-attr]
    else:
        scene.machine("n2", uuid.UUID(BOARD).bytes_le.hex())
    assert not proves(scene)
    assert not proves(scene, level={**LEVEL, "guid": BOARD})


def test_what_is_left_of_a_server_that_was_removed_disturbs_nobody() -> None:
    assert proves(untyped(Scene()).machine("n3", BOARD, BMC).machine("n9", BOARD))


def test_a_device_that_read_off_while_its_server_ran_proves_nothing() -> None:
    scene = untyped(Scene()).machine("n3", BOARD)
    device = KnownDevice(outlets=BMC, guid=BOARD, read_off=True)
    identity = scene.tables["identities"]["n3"].record
    scene.put("identities", "n3", identity.model_copy(update={"devices": (device,)}))
    assert not proves(scene)
    assert not proves(scene, level={**LEVEL, "guid": BOARD})


def test_zeros_identify_nobody() -> None:
    assert not proves(untyped(Scene()).machine("n3", ZEROS, BMC), guid=ZEROS)
    assert not Known().identifies("", None, BMC)
    assert not Known().identifies(None, None, BMC)


def test_the_executor_is_told_whose_the_device_is() -> None:
    scene = untyped(Scene()).machine("n3", BOARD, BMC).own("n3").silence("n3").slot("n3")
    effect = next(e for e in scene.decide().effects if isinstance(e, ExecuteFence))
    assert effect.known.guid(LEVEL, BMC) == BOARD
    assert effect.known.foreign == ()
    device = KnownDevice(outlets=BMC, guid=BOARD, belongs_to="n2")
    identity = scene.tables["identities"]["n3"].record
    scene.put("identities", "n3", identity.model_copy(update={"devices": (device,)}))
    effect = next(e for e in scene.decide().effects if isinstance(e, ExecuteFence))
    assert effect.known.foreign == (BMC,)


# -- what a self-test teaches -----------------------------------------------------------------

FRESH = Identity(server="n3", uuid=BOARD, boots=("n3-boot-1",))
SURE = FRESH.model_copy(update={"devices": (KnownDevice(outlets=BMC, guid=BOARD),)})
LYING = FRESH.model_copy(update={"devices": (KnownDevice(outlets=BMC, guid=BOARD, read_off=True),)})
DRILLED = FRESH.model_copy(
    update={"devices": (KnownDevice(outlets=BMC, guid=OTHER, drilled=True),)}
)


def taught(identity: Identity, **told: Any) -> tuple[str, ...] | None:
    """GUIDs of the devices that are known afterwards ("!" before those that are not believed); None
    when nothing changes."""
    values = {"outlets": BMC, "guid": BOARD, "reads_on": True, "ran": True}
    found = learnt(identity, Finding(**(values | told)), "n1", 1.0)
    return None if found is None else tuple("!" * (not d.is_own) + d.guid for d in found.devices)


@pytest.mark.parametrize(
    ("identity", "told", "after"),
    [
        (FRESH, {}, (BOARD,)),
        (FRESH, {"guid": uuid.UUID(BOARD).bytes_le.hex()}, (BOARD,)),
        (SURE, {}, None),
        # while the server was off, or nobody knows
        (FRESH, {"ran": False}, None),
        (FRESH, {"ran": False, "reads_on": False}, None),
        (SURE, {"ran": False, "reads_on": False}, None),
        # it lies, or is another one's
        (FRESH, {"reads_on": False}, ("!" + BOARD,)),
        (FRESH, {"reads_on": False, "guid": None}, ("!",)),
        (SURE, {"reads_on": False}, ("!" + BOARD,)),
        (LYING, {"reads_on": False}, None),
        (LYING, {}, (BOARD,)),
        (FRESH, {"guid": OTHER}, None),
        (SURE, {"guid": OTHER}, None),  # still bound to what it told before
        (FRESH, {"guid": OTHER, "belongs_to": "n2"}, ("!" + BOARD,)),
        (SURE, {"guid": OTHER, "belongs_to": "n2"}, ("!" + BOARD,)),
        (SURE, {"guid": None}, ()),
        (SURE, {"reads_on": None}, None),
        # a BMC with a GUID of its own, proven by a drill
        (FRESH, {"guid": OTHER, "drilled": True}, (OTHER,)),
        (FRESH, {"guid": BOARD, "drilled": True}, (BOARD,)),
        (DRILLED, {"guid": OTHER}, None),
        (DRILLED, {"guid": BOARD}, (BOARD,)),
        (DRILLED, {"guid": ZEROS}, ()),
        # what says nothing
        (Identity(server="n3", uuid=ZEROS, boots=("n3-boot-1",)), {"guid": ZEROS}, None),
        (Identity(server="n3", boots=("n3-boot-1",)), {"guid": ""}, None),
    ],
)
def test_what_a_self_test_teaches(
    identity: Identity, told: dict[str, Any], after: tuple[str, ...] | None
) -> None:
    assert taught(identity, **told) == after


def test_a_device_that_is_another_servers_is_named() -> None:
    identities = {"n3": FRESH, "n2": Identity(server="n2", uuid=OTHER)}
    assert owner_of(OTHER, identities, "n3") == "n2"
    assert owner_of(OTHER, identities, "n2") == ""
    assert owner_of(ZEROS, {"n2": Identity(server="n2", uuid=ZEROS)}, "n3") == ""
