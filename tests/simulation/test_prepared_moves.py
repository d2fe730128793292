"""A move waits for its target, on the real loops in virtual time."""

import asyncio

import pytest

from reconciler.decide.operations.prepared_moves import MAX_WAIT_S
from reconciler.decide.records import OperationKind
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import never, play, until
from tests.support.simulator.ports import SimDriver
from tests.support.simulator.scenarios import all_up, ownership, runs_on


@pytest.mark.parametrize("takes_s", [0.3, 0.7, 1000.0])
def test_the_owner_serves_while_the_target_prepares_but_not_for_ever(
    takes_s: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def story(cluster: SimCluster) -> None:
        def has_begun() -> bool:
            return ownership(cluster).releasing or ownership(cluster).owner != "n1"

        await all_up(cluster)
        monkeypatch.setattr(SimDriver, "prepare", lambda _: asyncio.sleep(takes_s))
        cluster.operate(OperationKind.MOVE, "group/a", "n3")
        await never(cluster, has_begun, "an early stop", for_s=min(takes_s, MAX_WAIT_S) - 0.1)
        await until(cluster, has_begun, "the owner is asked to stop", within_s=0.3)
        await until(cluster, lambda: runs_on(cluster, "n3"), "a on n3")

    outcome = play(1, story)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])
