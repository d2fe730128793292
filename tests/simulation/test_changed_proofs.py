"""`expired` is added to a group under `onStoreLoss: stop` that was granted without deadlines."""

import asyncio

from tests.simulation.guards.self_fencing import cut_off_for_good, without_a_bmc
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.faults import change
from tests.support.simulator.play import play
from tests.support.simulator.scenarios import expect, ownership
from tests.support.simulator.variants import EVERY_PROOF, Variant


async def added_while_it_runs(cluster: SimCluster) -> None:
    await without_a_bmc(cluster)
    old = cluster.specs.groups["a"]
    new = old.model_copy(update={"spec": old.spec.model_copy(update={"proofs": EVERY_PROOF})})
    change(cluster, groups={**cluster.specs.groups, "a": new})
    await asyncio.sleep(3.0)
    expect(not ownership(cluster).watchdog_s, "the grant has no deadlines")
    cluster.hang_agent("n1")
    await cut_off_for_good(cluster)


def test_the_promise_of_the_owner_gives_the_proof() -> None:
    variant = Variant(stop=("a", "b"), watchdog_s=1.0, promises=True)
    outcome = play(1, added_while_it_runs, variant=variant)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])
