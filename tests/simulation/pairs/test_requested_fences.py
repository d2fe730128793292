"""A coordinator can order a fence because of a spare that has just been retired."""

import pytest

from reconciler.decide.records import OperationKind
from reconciler.decide.records.servers import MemberRestart
from tests.simulation.pairs.setup import PAIR, at_step, both_armed, has_the_store, trap_sprung
from tests.simulation.seeds import with_seeds
from tests.support.simulator.chaos import run_seed
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.pair.faults import pair_of
from tests.support.simulator.play import play, until


@with_seeds(range(1, 11), quick=3)
@pytest.mark.parametrize("fences_both", [False, True])
def test_the_survivor_has_the_spare_vote_before_the_power_off(seed, fences_both) -> None:
    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster)
        world, coordinator = cluster.world, cluster.coordinator()
        (holder,) = set(cluster.names) - {coordinator}
        cluster.store(cluster.keys.member_restart, MemberRestart(server=coordinator).to_bytes())
        await has_the_store(cluster, holder)
        state = cluster.agents[coordinator].state
        await until(cluster, lambda: state.snapshot().pair[holder].record.awake, "that is stored")

        def request_fences() -> None:
            world.lag[coordinator] = 0.3
            for server in cluster.names if fences_both else [coordinator]:
                cluster.operate(OperationKind.FENCE, f"server/{server}")

        def powered() -> list[str]:
            return [name for name in cluster.names if world.hosts[name].powered]

        at_step(cluster, holder, "spare told to sleep", request_fences)
        cluster.remove(cluster.keys.member_restart)
        await trap_sprung(cluster, holder)
        await until(cluster, lambda: len(powered()) == 1, "a server is fenced")
        assert pair_of(cluster).sides[powered()[0]].spare_votes

    outcome = play(seed, story, 2, PAIR)
    assert outcome.violation is None, "\n".join(outcome.trace[-40:])


@pytest.mark.long
def test_the_seed_in_which_an_executor_yielded_to_its_victim() -> None:
    assert run_seed(66294573, 2).violation is None
