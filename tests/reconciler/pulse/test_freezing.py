"""Groups are frozen and thawed as a whole, also by the next pulse, and never frozen for ever."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from reconciler.pulse.freezing import Freezing
from tests.reconciler.pulse.freezing_setup import ADDRESS, CGROUP, LIST, NOW, D, World


def alone(
    world: World, path: Path | None = None, *entries: Mapping[str, Any], **more: Any
) -> Freezing:
    """Return the freezing of a server that lost contact at 1 s and was watched until 2 s."""
    freezing = Freezing(str(path) if path else None, world.tell, world)
    freezing.bind("boot-1")
    for now, linked in ((0.0, True), (1.0, False), (2.0, False)):
        freezing.watch(replace(NOW, now=now, linked=linked, **more), entries or LIST)
    return freezing


def test_the_agent_knows_before_it_happens_and_processes_are_first() -> None:
    world = World()
    freezing = alone(world)
    assert world.told == ["groups_frozen web: "]
    assert world.frozen == ["cgroup", "address"]
    assert freezing.summary() == {"asks": True, "frozen": ["web"], "thawed": {}}


def test_a_confirmation_brings_everything_back_before_the_agent_looks_again() -> None:
    world = World()
    freezing = alone(world)
    freezing.watch(replace(NOW, now=2.5), LIST)
    assert world.frozen, "contact alone proves nothing"
    freezing.confirm(["web"], 2.6, 2.61)
    freezing.watch(replace(NOW, now=2.61), LIST)
    assert world.told[1:] == ["groups_thawed web: "]
    assert freezing.summary() == {"asks": False, "frozen": [], "thawed": {"web": 2.61}}


def test_what_was_confirmed_before_a_pause_of_this_server_is_over() -> None:
    world = World()
    freezing = alone(world)
    freezing.watch(replace(NOW, now=2.5), LIST)
    freezing.confirm(["web"], 2.6, 12.6)  # queued while the machine stood still
    for now, linked in ((12.6, None), (12.8, True), (13.0, True)):
        freezing.watch(replace(NOW, now=now, linked=linked), LIST)
        assert world.frozen


def test_a_pulse_that_ends_for_good_leaves_nothing_frozen() -> None:
    world = World()
    alone(world).close()
    assert world.ended == ["cgroup", "address"]


def test_a_confirmation_of_another_group_is_none() -> None:
    world = World()
    freezing = alone(world)
    freezing.confirm(["db"], 2.6, 2.61)
    freezing.watch(replace(NOW, now=2.61), LIST)
    assert world.frozen


@pytest.mark.parametrize(
    "more",
    [
        {"confirm_within": 0.0},  # an agent that cannot confirm
        {"attended": False},  # no agent at all
        {"storeless": True},
    ],
)
def test_nothing_is_frozen_that_nobody_could_thaw_or_take_over(more: dict[str, Any]) -> None:
    world = World()
    alone(world, None, **more)
    assert not world.frozen


@pytest.mark.parametrize("attended", [True, False])
def test_a_held_server_freezes_too_and_waits_for_its_agent(attended: bool) -> None:
    world = World()
    freezing = alone(world, None, held=True, attended=attended)
    freezing.watch(replace(NOW, now=60.0, held=True, attended=False), LIST)
    assert (world.frozen, world.ended) == (["cgroup", "address"], [])
    freezing.confirm(["web"], 60.1, 60.1)
    freezing.watch(replace(NOW, now=60.1, held=True), LIST)
    assert not world.frozen


def test_what_may_run_on_or_belongs_to_nobody_is_left_alone() -> None:
    world = World()
    alone(world, None, {**CGROUP, "freeze": False}, {**ADDRESS, "group": ""})
    assert not world.frozen


def test_what_comes_to_a_frozen_group_stands_still_too() -> None:
    world = World()
    freezing = alone(world, None, CGROUP)
    assert world.frozen == ["cgroup"]
    freezing.watch(replace(NOW, now=2.05, linked=False), LIST)
    assert world.frozen == ["cgroup", "address"]


def test_what_was_put_back_by_hand_is_taken_off_again() -> None:
    world = World()
    freezing = alone(world)
    world.frozen.remove("address")
    freezing.watch(replace(NOW, now=3.1, linked=False), LIST)
    assert world.frozen == ["cgroup", "address"]


def test_what_is_ended_is_killed_as_it_is_and_its_clean_up_not_frozen() -> None:
    world = World()
    freezing = alone(world)
    freezing.end(["web", "db"])
    assert world.ended == ["cgroup", "address"]
    freezing.watch(replace(NOW, now=3.5, linked=False), LIST)
    assert not world.frozen
    assert [line.partition(":")[0] for line in world.told][1:] == ["frozen_groups_ended web"]


def test_groups_are_ended_in_the_order_of_their_names() -> None:
    """They arrive as a set, whose order differs from process to process."""
    world = World()
    names = ["a", "b", "c", "d"]
    freezing = alone(world, None, *({**CGROUP, "group": name} for name in names))
    freezing.end(["c", "a", "d", "b", "a"])
    assert world.told[-1] == "frozen_groups_ended a b c d: "


def test_what_no_agent_comes_for_is_ended_at_the_deadline() -> None:
    world = World()
    freezing = alone(world)
    away = replace(NOW, attended=False)
    freezing.watch(replace(away, now=2.0 + D), LIST)
    assert world.frozen
    freezing.watch(replace(away, now=2.1 + D), LIST)
    assert world.ended


def test_a_new_pulse_keeps_it_frozen_until_it_is_confirmed(tmp_path: Path) -> None:
    world, file = World(), tmp_path / "frozen"
    alone(world, file)
    assert file.stat().st_mode & 0o077 == 0
    after = Freezing(str(file), world.tell, world)
    after.bind("boot-1")
    after.watch(replace(NOW, now=5.0), LIST)
    assert world.frozen == ["cgroup", "address"]
    after.confirm(["web"], 5.1, 5.1)
    after.watch(replace(NOW, now=5.1), [])  # the agent has not sent anything yet
    assert not world.frozen
    assert not file.exists()


@pytest.mark.parametrize("content", [None, "", "{", "[]", '{"schema": 1}', '{"schema": 2}'])
def test_what_no_file_tells_of_is_found_frozen(tmp_path: Path, content: str | None) -> None:
    world, file = World(), tmp_path / "frozen"
    world.frozen = ["cgroup"]
    if content is not None:
        file.write_text(content)
    freezing = Freezing(str(file), world.tell, world)
    freezing.bind("boot-1")
    freezing.watch(replace(NOW, now=5.0), LIST)
    assert freezing.summary()["frozen"] == ["web"]
    freezing.confirm(["web"], 5.1, 5.1)
    freezing.watch(replace(NOW, now=5.1), LIST)
    assert not world.frozen


def test_another_boots_memory_is_forgotten(tmp_path: Path) -> None:
    world, file = World(), tmp_path / "frozen"
    alone(world, file)
    after = Freezing(str(file), world.tell, World())
    after.bind("boot-2")
    after.watch(replace(NOW, now=0.0), [])
    assert after.summary()["frozen"] == []


def test_no_room_for_the_file_keeps_nothing_running(tmp_path: Path) -> None:
    world = World()
    alone(world, tmp_path / "nowhere" / "frozen")
    assert world.frozen == ["cgroup", "address"]
