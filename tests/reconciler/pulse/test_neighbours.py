"""Pulses that watch only their neighbours conclude what pulses that watch all would."""

import json
import random
from dataclasses import replace

import pytest

from reconciler.pulse.judge import Judge, Settings
from reconciler.pulse.link import MAX_MESSAGE
from reconciler.pulse.neighbours import Neighbours
from reconciler.pulse.packet import MAX_ON_NETWORKS, Heartbeat, KeyRing
from reconciler.pulse.peer_views import ManyPeers
from tests.support.pulse.neighbours_setup import SETTLED_S, calm
from tests.support.pulse.network import INTERVAL, MISSES, Network

FOUND_S = 0.65


def assert_all_agree(network: Network, dead: set[str]) -> None:
    for name in network.pulses:
        assert network.silent_for(name) == dead
        heard = [peer for peer in network.view(name).peers.values() if not peer.silent]
        assert all(peer.sees_silent == dead for peer in heard)
    assert network.suspected == dead


@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    ("servers", "count"), [(7, 2), pytest.param(100, 6, marks=pytest.mark.long)]
)
def test_a_server_that_dies_with_all_its_neighbours_is_missed_by_all(
    servers: int, count: int
) -> None:
    network = calm(servers, count)
    dead = set(network.ring[: count + 1])
    for name in dead:
        del network.pulses[name]
    network.run(FOUND_S)
    assert_all_agree(network, dead)
    network.run(SETTLED_S)
    assert_all_agree(network, dead)
    assert not network.unlinked_at
    # The ring has closed, and the dead are still called.
    assert network.datagrams_a_tick() == (servers - len(dead)) * (count + len(dead))


def test_a_server_that_is_cut_off_knows_it_as_early_as_without_neighbours() -> None:
    network = calm()
    alone, cut_at = network.ring[0], network.now
    network.carries = lambda *ends: alone not in ends
    network.run(MISSES * INTERVAL)
    assert network.unlinked_at.keys() == {alone}
    assert network.unlinked_at[alone] > cut_at + 2 * INTERVAL
    assert network.pulses[alone]._summary.majority is False


def test_a_minority_knows_it_before_the_majority_agrees_even_amid_its_neighbours() -> None:
    network = calm()
    few, many = set(network.ring[:3]), network.ring[3:]
    network.carries = lambda one, other: (one in few) == (other in few)
    for _ in range(round(FOUND_S * 100)):
        network.run(0.01)
        agreed = few.intersection(*(network.pulses[name]._summary.told[0] for name in many))
        assert agreed <= network.unlinked_at.keys()
    assert agreed == few == network.unlinked_at.keys()


def test_a_server_without_a_proof_presumes_nothing() -> None:
    network = calm()
    before, lost, after = network.ring[:3]
    network.unproven.add(lost)
    network.run(3.0 + SETTLED_S)
    network.carries = lambda *ends: lost not in ends or before in ends or after in ends
    network.run(FOUND_S)
    assert network.silent_for(lost) == set(network.ring[3:])
    assert network.pulses[lost]._summary.majority is False


@pytest.mark.parametrize("tick_s", [0.066, 0.12])
def test_a_server_too_slow_for_an_alarm_prevents_no_failover(tick_s: float) -> None:
    network = calm()
    dead, slow, other = network.ring[0], network.ring[3], network.ring[5]
    network.send_s[slow] = tick_s / 6
    del network.pulses[dead]
    network.run(1.5)
    assert network.view(other).peers[slow].sees_silent == {dead}
    network.run(SETTLED_S)
    assert network.view(other).peers[slow].sees_silent == {dead}
    assert tick_s > 2 * INTERVAL or len(network.pulses[slow]._neighbours.recipients) == 3


@pytest.mark.parametrize("tick_s", [0.066, 0.12, 0.3])
def test_a_server_too_slow_for_an_alarm_finds_out_that_it_is_alone(tick_s: float) -> None:
    network = calm()
    slow = network.ring[0]
    network.pulses = {slow: network.pulses[slow]}
    network.send_s[slow] = tick_s / 6
    network.run(1.0)
    for _ in range(50):
        network.run(0.1)
        summary = network.pulses[slow]._summary
        assert (summary.majority, summary.linked) == (False, False)


def test_one_broken_link_makes_all_watch_all_for_a_while() -> None:
    network = calm()
    network.carries = lambda *ends: list(ends) != network.ring[:2]
    network.run(FOUND_S)
    assert network.datagrams_a_tick() == 7 * 6
    network.run(SETTLED_S)
    assert network.datagrams_a_tick() < 7 * 4
    assert [name for name in network.ring if network.silent_for(name)] == [network.ring[1]]


def test_servers_may_switch_one_by_one_and_beside_pulses_that_raise_no_alarm() -> None:
    network = Network(7, 0)
    victim = network.ring[1]
    for name in (victim, *network.ring[3:]):  # all but the victim's neighbours
        network.run(0.12)
        network.configure(name, 2)
    network.run(SETTLED_S)
    assert network.datagrams_a_tick() < 7 * 6
    network.configure(network.ring[3], 0)
    network.run(0.3)
    del network.pulses[victim]
    network.run(FOUND_S)
    assert_all_agree(network, {victim})


@pytest.mark.long
@pytest.mark.parametrize("seed", range(10))
def test_after_any_faults_exactly_the_unheard_are_silent(seed: int) -> None:
    rng, network = random.Random(seed), calm(11, 2, seed)
    cuts: set[tuple[str, str]] = set()
    network.carries = lambda *ends: ends not in cuts
    for _ in range(12):
        some = set(rng.sample(network.ring, rng.randint(1, 4)))
        outward = {(one, other) for one in some for other in network.ring if other not in some}
        inward = {(other, one) for one, other in outward}
        if (fault := rng.randrange(6)) < 4:
            cuts = (outward, inward, outward | inward, set())[fault]
        for name in sorted(some) if fault >= 4 else ():
            cuts = set()  # a new pulse counts only after a heartbeat in each direction
            network.pulses.pop(name, None)
            if fault == 5:
                network.start(name, rng.choice((0, 2, 4)))
        network.run(FOUND_S)
        for _ in range(2):
            for name in network.pulses:
                unheard = {n for n in network.ring if n not in network.pulses or (n, name) in cuts}
                assert network.silent_for(name) == unheard
            network.run(rng.uniform(0, SETTLED_S))


def test_servers_that_share_a_disk_are_always_neighbours() -> None:
    peers = {f"n{number}": ("net", "disk") for number in range(2, 9)}
    judge, chosen = Judge(Settings("c", "n1", 0.05, 4, peers, {"disk": 1}), "own", 0), Neighbours()
    chosen.follow(judge, 2, 0.0, is_proven=True)
    assert chosen.near == peers.keys()


def test_heartbeat_and_view_of_the_largest_cluster_fit_when_all_miss_all() -> None:
    me, *others = names = [f"{number:063}" for number in range(250)]
    everybody = frozenset(names)
    beat = Heartbeat("c", me, me, "private", "b" * 36, "start", 1, "own", everybody, everybody)
    assert len(KeyRing([b"k" * 32]).seal(beat)) < MAX_ON_NETWORKS
    judge = Judge(
        Settings("c", me, 0.05, 4, dict.fromkeys(others, ("private", "public"))), "own", 0
    )
    for name in others:
        assert judge.hear(replace(beat, sender=name), "private", 1 / 3).refused is None
    assert len(json.dumps(ManyPeers().view(judge, frozenset(), 1.0))) < MAX_MESSAGE
