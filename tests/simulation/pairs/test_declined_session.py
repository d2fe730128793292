"""A server that may not create a session does not blame its peer for a lost quorum."""

import asyncio
from dataclasses import replace

import pytest

from reconciler.decide.pair.files import Condition
from reconciler.decide.records import OperationKind
from reconciler.ports.store import StoreFull
from tests.simulation.pairs.setup import (
    PAIR,
    both_armed,
    condition,
    count,
    has_the_store,
    protected,
)
from tests.support.simulator import restoring
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.pair.faults import kill_member, set_member
from tests.support.simulator.play import never, play, until
from tests.support.simulator.scenarios import ask
from tests.support.simulator.store import ClientFaults


def give_the_store_an_identity(cluster: SimCluster) -> None:
    state, key = cluster.world.state, cluster.keys.spare
    state.store_id = restoring.FIRST
    cluster.store(key, state.record(key).model_copy(update={"store_id": state.store_id}).to_bytes())


async def boots_during_a_slow_fence(cluster: SimCluster) -> None:
    """n1 still has the spare vote, and the BMC of n2 dies after the power-off command."""
    host = cluster.world.hosts["n2"]
    cluster.set_power("n2", False)
    await has_the_store(cluster, "n1")
    cluster.set_power("n2", True)
    # n1 retires the vote within milliseconds of that session, so the usual polling is too slow.
    await until(cluster, lambda: count(cluster, "n2 session_created") > 1, "back", every_s=0.001)
    host.bmc, before = "slow", count(cluster, "power_command")
    cluster.freeze("n2")
    await until(cluster, lambda: count(cluster, "power_command") > before, "the command")
    assert not count(cluster, "spare_vote_retired")
    host.bmc = "dead"
    await until(cluster, lambda: not host.powered, "n2 is off")
    cluster.set_power("n2", True)


async def restarts_its_agent_on_a_full_disk(cluster: SimCluster) -> None:
    """The agent cannot save the store's identity and revision."""
    cluster.world.hosts["n2"].disk["full"] = True
    await ask(cluster, OperationKind.MOVE, "group/b", "n2")
    cluster.crash_agent("n2")
    await until(cluster, lambda: count(cluster, "n2 store_doubted") > 0, "n2 reports the disk")


@pytest.mark.parametrize("cause", [boots_during_a_slow_fence, restarts_its_agent_on_a_full_disk])
def test_it_does_not_advise_fencing_its_peer(cause):
    async def story(cluster: SimCluster) -> None:
        give_the_store_an_identity(cluster)
        await both_armed(cluster, all_on="n1")
        await cause(cluster)
        await never(cluster, lambda: count(cluster, "clusterctl fence n1") > 0, "the advice", 30.0)
        assert condition(cluster, "n2") is Condition.WAITING
        host = cluster.world.hosts["n2"]
        host.bmc, host.disk["full"] = "ok", False
        await protected(cluster, 120.0)
        assert not count(cluster, "clusterctl fence n1")

    assert play(1, story, 2, replace(PAIR, fence_s=60.0)).violation is None


def fill_the_store(patch: pytest.MonkeyPatch) -> None:
    usual = ClientFaults.fate

    def fate(faults, operation, key):
        found = usual(faults, operation, key)
        if operation in ("grant", "commit") and not (found.error or found.reply_lost):
            return replace(found, error=StoreFull("database space exceeded"))
        return found

    patch.setattr(ClientFaults, "fate", fate)


@pytest.mark.parametrize("restarted", [("n1",), ("n2",), ("n1", "n2")])
def test_a_full_store_is_named_instead_of_the_peer(monkeypatch, restarted):
    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster, all_on="n1")
        with monkeypatch.context() as patch:
            fill_the_store(patch)
            for server in restarted:
                cluster.crash_agent(server)
            await never(cluster, lambda: count(cluster, "clusterctl fence") > 0, "the advice", 60.0)
            assert count(cluster, "next_command=clusterctl store repair") == len(restarted)
            assert count(cluster, "on n1: clusterctl store repair") == (len(restarted) == 2)
        await protected(cluster, 120.0)
        assert not count(cluster, "clusterctl fence")
        assert not count(cluster, "power_command")

    assert play(1, story, 2, PAIR).violation is None


def test_a_lone_server_reports_a_lost_quorum_after_a_full_store(monkeypatch):
    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster, all_on="n1")
        cluster.set_power("n2", False)
        await has_the_store(cluster, "n1")
        fill_the_store(monkeypatch)
        cluster.crash_agent("n1")
        repair = "a repair needs n2, which is silent"
        await until(cluster, lambda: count(cluster, repair) > 0, "the repair is advised")
        kill_member(cluster, "n1")
        await until(cluster, lambda: count(cluster, "form no quorum") > 0, "a second alert", 120.0)

    assert play(1, story, 2, PAIR).violation is None


def test_a_member_that_keeps_crashing_causes_one_alert_for_each_command():
    async def story(cluster: SimCluster) -> None:
        await both_armed(cluster, all_on="n1")
        cluster.hang_agent("n2")  # so that it cannot yield the spare vote
        kill_member(cluster, "n1")
        kill_member(cluster, "n2")
        await until(cluster, lambda: count(cluster, "n1 pair_blocked") > 0, "an alert", 120.0)
        for _ in range(5):
            set_member(cluster, "n1", True)
            await asyncio.sleep(1.0)
            kill_member(cluster, "n1")
            await asyncio.sleep(1.0)
        assert count(cluster, "n1 pair_blocked") == 2

    assert play(1, story, 2, PAIR).violation is None
