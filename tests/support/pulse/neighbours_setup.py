"""Setup that `test_neighbours.py` shares with other tests."""

from tests.support.pulse.network import Network

SETTLED_S = 3.0


def calm(servers: int = 7, neighbours: int = 2, seed: int = 0) -> Network:
    network = Network(servers, neighbours, seed)
    network.run(SETTLED_S)
    assert network.datagrams_a_tick() == servers * neighbours
    assert not network.suspected
    assert not network.unlinked_at
    return network
