"""A machine that was paused past its deadline freezes everything as soon as it can know that."""

from collections.abc import Iterator
from dataclasses import replace
from unittest.mock import patch

import pytest

from reconciler.pulse import process
from reconciler.pulse.absence import Absence
from reconciler.pulse.freezing import Freezing
from reconciler.pulse.packet import Heartbeat
from tests.reconciler.pulse.freezing_setup import ADDRESS, CGROUP, LIST, NOW, D, World
from tests.support.pulse.network import INTERVAL, Network


@pytest.fixture(autouse=True)
def _quiet() -> Iterator[None]:
    with patch.object(process, "_log"):
        yield


def resumed(after_s: float, *, clock_stops: bool) -> tuple[Network, World]:
    """Return three servers, one heartbeat after n1 was resumed. It has no fence device."""
    network, world = Network(3, 0), World()
    pulse = network.pulses["n1"]
    pulse._freezing = Freezing(None, world.tell, world)
    pulse._dead_man.register([{**entry, "freeze": False} for entry in LIST], network.now)
    network.run(1.0)
    if clock_stops:  # all that n1 can see is that the others have counted on
        for name in ("n2", "n3"):
            network.pulses[name]._sequence += round(after_s / INTERVAL)
    else:
        del network.pulses["n1"]
        network.run(after_s)
        network.pulses["n1"] = pulse
    network.run(INTERVAL + (INTERVAL if clock_stops else 0.0))  # it reads them at its own tick
    return network, world


@pytest.mark.parametrize("clock_stops", [True, False])
def test_groups_stay_frozen_until_the_store_confirms_them(clock_stops: bool) -> None:
    network, world = resumed(2 * D, clock_stops=clock_stops)
    assert world.frozen == ["cgroup", "address"]
    network.run(1.0)
    assert world.frozen, "being heard again proves nothing"
    assert network.view("n1").asks
    network.pulses["n1"]._freezing.confirm(["web"], network.now, network.now)
    network.run(1.0)
    assert (world.frozen, world.ended) == ([], [])


@pytest.mark.parametrize("clock_stops", [True, False])
def test_a_stall_within_the_deadline_freezes_nothing(clock_stops: bool) -> None:
    network, world = resumed(D - 1, clock_stops=clock_stops)
    network.run(1.0)
    assert not world.told


@pytest.mark.parametrize(
    ("start", "sequence", "at", "was_paused"),
    [
        ("a", 1100, 5.0, False),  # heartbeats were lost
        ("a", 80000, 3600.0, False),  # a long cut, with a fast clock there
        ("a", 1500, 5.0, True),  # the network came back some seconds after the machine
        ("b", 2, 1.0, False),  # a new pulse
        ("b", 500, 1.0, True),  # one that was started during the pause
    ],
)
def test_what_reveals_a_pause(start: str, sequence: int, at: float, was_paused: bool) -> None:
    absence = Absence()
    first, second = (Heartbeat("c", "n2", "n1", "private", "b", one, 0) for one in ("a", start))
    assert not absence.is_revealed(first, 1000, 0.0, INTERVAL, D)
    assert absence.is_revealed(second, sequence, at, INTERVAL, D) is was_paused


def reveals(arrivals: list[tuple[int, float]]) -> int:
    """Return how often these heartbeats, each a sequence number and an arrival, reveal a pause."""
    absence, beat = Absence(), Heartbeat("c", "n2", "n1", "private", "b", "a", 0)
    return sum(absence.is_revealed(beat, number, at, INTERVAL, D) for number, at in arrivals)


@pytest.mark.parametrize("queued", [200, 110])
def test_heartbeats_that_the_host_queued_do_not_hide_a_pause(queued: int) -> None:
    """They arrive at once and without a gap, here for all or half of a pause of 10 s."""
    burst = [(number, number * 1e-5) for number in range(queued)]
    assert reveals([*burst, (200, INTERVAL), (201, 2 * INTERVAL)]) == 1


def test_a_heartbeat_from_a_disk_that_hung_is_no_pause() -> None:
    assert not reveals([(0, 0.0), (1, 20.0), (402, 20.1)])


def test_extra_heartbeats_do_not_add_up_to_a_pause() -> None:
    assert not reveals([(number, number * INTERVAL / 3) for number in range(5000)])


def test_nothing_is_frozen_beside_an_agent_that_cannot_confirm() -> None:
    network, world = resumed(0.0, clock_stops=True)
    pulse = network.pulses["n1"]
    assert pulse._configuration is not None
    pulse._configure(replace(pulse._configuration, confirm_within=0.0), network.now)
    network.pulses["n2"]._sequence += round(2 * D / INTERVAL)
    network.run(1.0)
    assert not world.told


def test_an_answer_to_a_question_from_before_the_pause_thaws_nothing() -> None:
    world = World()
    freezing = Freezing(None, world.tell, world)
    freezing.resume(LIST, 1.0)
    freezing.resume(LIST, 2.0)
    freezing.confirm(["web"], 1.9, 2.1)
    freezing.watch(replace(NOW, now=2.1, linked=True), LIST)
    assert world.frozen


def test_what_a_resumed_group_starts_late_is_frozen_too() -> None:
    world = World()
    freezing = Freezing(None, world.tell, world)
    entries = [{**entry, "freeze": False} for entry in (CGROUP, ADDRESS)]
    freezing.resume(entries[:1], 1.0)
    freezing.watch(replace(NOW, now=1.1, linked=True), entries)
    assert world.frozen == ["cgroup", "address"]
