"""What `heartbeatNeighbours` changes for fences."""

from dataclasses import replace

from reconciler.decide.fencing.attempts import executors
from reconciler.decide.fencing.execution import time_to_silence_s
from reconciler.pulse.ring import nearest
from tests.support.decide.large import large
from tests.support.decide.neighbours_setup import with_neighbours
from tests.support.pulse.neighbours_setup import calm


def test_the_nearest_living_servers_try_a_fence_and_no_others() -> None:
    scene = large(20, 0)
    dead = nearest("n2", scene.servers, 2) - {"n1"}
    for name in dead:
        scene.silence(name)
    snapshot = scene.snapshot()
    found = executors(replace(snapshot, specs=with_neighbours(snapshot.specs, 2)), "n2")
    assert (found[0], len(found)) == ("n1", 3)
    assert not dead.intersection(found)


def test_an_executor_waits_until_a_distant_server_can_be_silent() -> None:
    network = calm()
    victim, executor = network.ring[0], network.ring[3]
    del network.pulses[victim]
    network.run(time_to_silence_s(with_neighbours(large(3, 0).snapshot().specs, 2), victim))
    assert network.silent_for(executor) == {victim}
