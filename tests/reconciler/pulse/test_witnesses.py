"""Self-fencing in the pulse: acknowledgements, their witnesses, and the deadline."""

import itertools
import os
import random
import socket
from pathlib import Path

import pytest

from reconciler.adapters.linux.watchdog import is_hardware
from reconciler.pulse.watch import DeadMan
from reconciler.pulse.witnesses import Witnesses, acknowledged_at, unheard_at
from tests.support.pulse.network import Network

SERVERS, GONE, SPAN, D = frozenset("abc"), frozenset("a"), 0.2, 6.0


@pytest.mark.parametrize("servers", range(2, 9))
def test_enough_witnesses_leave_too_few_acknowledgements(servers: int) -> None:
    for witnesses in range(servers):
        is_unheard = unheard_at([1.0] * witnesses, servers) is not None
        is_acknowledged = acknowledged_at([1.0] * (servers - 1 - witnesses), servers) is not None
        assert is_unheard is not is_acknowledged


def test_the_last_one_that_is_needed_counts() -> None:
    assert unheard_at([4.0, 1.0, 3.0, 2.0], 5) == 3.0
    assert acknowledged_at([4.0, 1.0, 3.0, 2.0], 5) == 3.0


@pytest.mark.parametrize(
    ("beat", "at", "since"),
    [
        (("one", 2), 9.0, 1.0),  # it stalled, and nothing was lost
        (("one", 3), 1.1, 1.0),  # too short to hide an acknowledgement
        (("one", 3), 1.2, 1.2),
        (("two", 2), 1.1, 1.1),  # a new pulse
    ],
)
def test_a_gap_that_may_hide_an_acknowledgement_starts_the_count_again(
    beat: tuple[str, int], at: float, since: float
) -> None:
    found = Witnesses()
    found.note("b", ("one", 1), GONE, 1.0, SPAN)
    found.note("c", ("own", 1), GONE, 0.5, SPAN)
    found.note("b", beat, GONE, at, SPAN)
    assert found.unheard_since(SERVERS, 0.0) == {"a": since}
    assert found.unheard_since(SERVERS, 0.6) == {}, "c has not been heard lately"
    found.note("b", (beat[0], 4), frozenset(), at, SPAN)
    assert found.unheard_since(SERVERS, 0.0) == {}


def test_a_new_pulse_inherits_the_deadline_and_unknown_hearing_does_not_delay_it(
    tmp_path: Path,
) -> None:
    first = DeadMan(str(tmp_path / "state"), 100.0)
    first.set_self_fencing(True, 100.0)
    first.acknowledge(120.0, 120.0)
    second = DeadMan(str(tmp_path / "state"), 125.0)
    second.judge(120.0 + D, D, None)
    assert second.may_feed()
    second.judge(120.1 + D, D, None)
    assert not second.may_feed()
    second.set_self_fencing(False, 126.2)
    assert second.may_feed()


@pytest.mark.parametrize(
    ("identity", "cpu", "expected"),
    [
        ("iTCO_wdt", "flags : fpu", True),
        ("iTCO_wdt", "flags : fpu hypervisor", False),
        ("Software Watchdog", "flags : fpu", False),
        ("SBSA Generic Watchdog", "Features : fp", False),
    ],
)
def test_only_a_watchdog_that_outlasts_a_pause_is_hardware(
    tmp_path: Path, identity: str, cpu: str, expected: bool
) -> None:
    with Path(os.devnull).open("rb") as device:
        assert not is_hardware(device.fileno(), tmp_path)
        for name, text in (("sys/dev/char/1:3/identity", identity), ("proc/cpuinfo", cpu)):
            (tmp_path / name).parent.mkdir(parents=True)
            (tmp_path / name).write_text(text + "\n")
        assert is_hardware(device.fileno(), tmp_path) is expected
        (tmp_path / "sys/class/dmi/id").mkdir(parents=True)
        (tmp_path / "sys/class/dmi/id/sys_vendor").write_text("QEMU\n")
        assert not is_hardware(device.fileno(), tmp_path), "a guest whose flag is hidden"
    with socket.socket(socket.AF_UNIX) as stand_in:
        assert is_hardware(stand_in.fileno(), tmp_path)


def self_fencing(servers: int, seed: int = 0) -> Network:
    """Whole pulses; n1 has promised to fence itself, and has no store."""
    network = Network(servers, 0, seed)
    network.pulses["n1"]._obey({"op": "self-fencing", "wanted": True}, network.now)
    network.unproven.add("n1")
    network.run(D + 1)
    return network


def test_a_server_that_only_hears_stops_feeding_and_a_stall_does_not_acknowledge_it() -> None:
    network = self_fencing(3)
    dead_man, cut_at = network.pulses["n1"]._dead_man, network.now
    assert dead_man.may_feed()
    network.carries = lambda sender, _: sender != "n1"
    network.run(D / 2)
    network.busy_until |= {"n2": network.now + 1, "n3": network.now + 0.5}
    network.run(D / 2 + 0.5)
    assert not dead_man.may_feed()
    assert network.view("n2").unheard_since == {"n1": pytest.approx(cut_at + SPAN, abs=0.1)}


@pytest.mark.parametrize(("servers", "seed"), [(3, 1), (3, 2), (4, 3), (5, 4)])
def test_nobody_is_acknowledged_while_another_counts_it_as_unheard(servers: int, seed: int) -> None:
    network, rng, claims = self_fencing(servers, seed), random.Random(seed), 0
    for _ in range(50):
        links = itertools.permutations(network.ring, 2)
        cut = {link for link in links if rng.random() < (0.8 if link[0] == "n1" else 0.2)}
        network.carries = lambda *link, cut=cut: link not in cut
        network.busy_until[rng.choice(network.ring[1:])] = network.now + rng.random() * 0.3
        network.run(rng.choice((0.05, 0.2, 0.6)))
        for name in network.ring:
            if (since := network.view(name).unheard_since.get("n1")) is not None:
                claims += 1
                # A witness's newest heartbeat may be this old; the proof allows far more.
                is_recent = network.pulses["n1"]._dead_man._acknowledged_at >= network.now - SPAN
                assert is_recent or network.pulses["n1"]._dead_man._acknowledged_at <= since + 0.02
    assert claims
