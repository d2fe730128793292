"""`was_missed_by`, which decides whether the simulated operator repeats a power-on."""

from tests.support.simulator import restoring
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import play, until
from tests.support.simulator.scenarios import all_up, expect


def missing(cluster: SimCluster) -> list[str]:
    return [name for name in cluster.names if restoring.was_missed_by(cluster, name)]


def test_a_server_has_missed_a_restore_until_it_joins_the_restored_store() -> None:
    async def story(cluster: SimCluster) -> None:
        state = cluster.world.state
        state.store_id = restoring.FIRST
        await all_up(cluster)
        cluster.world.hosts["n3"].bmc = "dead"
        cluster.set_power("n3", False)
        expect(not missing(cluster), "being off is not enough")

        restoring.restore(cluster, restoring.back_up(cluster), state.revision)
        expect(missing(cluster) == ["n1", "n2", "n3"], "all miss an unconfirmed restore")

        restoring.say_restored(cluster)
        await until(cluster, lambda: missing(cluster) == ["n3"], "n1 and n2 have joined", 60.0)
        cluster.set_power("n3", True)
        await until(cluster, lambda: not missing(cluster), "n3 has joined", 90.0)

    assert play(1, story, 3).violation is None
