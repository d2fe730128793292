"""Setup that `test_holding.py` shares with other tests."""

import asyncio

from reconciler.decide.records import Operation, OperationKind, OperationPhase
from tests.support.simulator import scenarios
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.faults import change
from tests.support.simulator.play import never, until
from tests.support.simulator.scenarios import all_up, expect, isolate, ownership, rejoin, runs_on

HOLD_ID = "9" * 26


async def hold(cluster: SimCluster, server: str, for_s: float) -> None:
    """What `agent hold` stores; returns when its end was told to the operator."""
    record = Operation(
        id=HOLD_ID,
        kind=OperationKind.HOLD,
        target=f"server/{server}",
        for_s=for_s,
        who="sim",
        created_wall=cluster.loop.now,
    )
    cluster.store(cluster.keys.operation(HOLD_ID), record.to_bytes())

    def ended() -> bool:
        found = scenarios.operation(cluster, HOLD_ID)
        return found is not None and found.phase in (OperationPhase.DONE, OperationPhase.FAILED)

    await until(cluster, ended, "the hold is in force")
    found = scenarios.operation(cluster, HOLD_ID)
    expect(found is not None and found.phase is OperationPhase.DONE, f"held: {found}")


async def accept_no_fence(cluster: SimCluster) -> None:
    """Let only its owner or a person give group a away."""
    old = cluster.specs.groups["a"]
    spec = old.spec.model_copy(update={"proofs": ("released", "confirmed")})
    change(cluster, groups={**cluster.specs.groups, "a": old.model_copy(update={"spec": spec})})
    await asyncio.sleep(3.0)


async def held_and_cut_off(cluster: SimCluster) -> None:
    """The agent is away and the server is cut off, its BMC is dead: what accepts no fence is
    kept, nobody else gets it; at the end of the hold it stops by itself."""
    await all_up(cluster)
    await accept_no_fence(cluster)
    cluster.world.hosts["n1"].bmc = "dead"
    await hold(cluster, "n1", 60.0)
    began = cluster.loop.now
    cluster.hang_agent("n1")
    isolate(cluster, "n1")
    lost = lambda: not runs_on(cluster, "n1")  # noqa: E731
    await never(cluster, lost, "a held service ends", for_s=began + 50.0 - cluster.loop.now)
    await until(cluster, lambda: not cluster.world.hosts["n1"].active, "it stops after the hold")
    expect(ownership(cluster).owner == "n1", "nobody took it over without a proof")
    rejoin(cluster, "n1")
    cluster.world.hosts["n1"].bmc = "ok"
    cluster.unhang_agent("n1")
    await until(cluster, lambda: scenarios.converged(cluster), "all runs again")
