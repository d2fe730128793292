"""A store restored from an old backup, on the real loops: nothing runs twice, nothing is stuck."""

from collections.abc import Callable
from typing import Any

import pytest

from reconciler.decide import decide
from reconciler.decide.local import rights as leases
from reconciler.decide.records import OperationKind, StoreLife
from reconciler.loops import session
from reconciler.ports.store import Put, Transaction
from tests.simulation.guards.patience_stories import DEFAULT
from tests.simulation.guards.stories import happened
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import never, play, until
from tests.support.simulator.restoring import back_up
from tests.support.simulator.scenarios import all_up, ask, blocked, converged, expect, runs_on
from tests.support.simulator.world import NETWORKS

pytestmark = [pytest.mark.long, pytest.mark.timeout(300)]

OLD, NEW = "store-1", "store-2"


def actives(cluster: SimCluster, group: str = "a") -> set[str]:
    """Servers where anything of the group runs, as it really is."""
    hosts = cluster.world.hosts.values()
    return {host.name for host in hosts if any(r.startswith(f"{group}-") for r in host.active)}


def restore(cluster: SimCluster, values: dict[str, bytes]) -> None:
    """What `backup restore` leaves behind; agents that see another store begin anew."""
    state = cluster.world.state
    state.restore(values, 50, NEW)
    known: dict[str, Any] = getattr(state, "_records", {})
    known.clear()
    for name in cluster.names:
        cluster.crash_agent(name)


async def say_restored(cluster: SimCluster) -> None:
    await until(cluster, cluster.world.paths.has_leader, "the store has a leader")
    life = StoreLife(store_id=NEW, generation=1, doubted=cluster.names)
    put = Put(cluster.keys.store_life, life.to_bytes())
    cluster.world.state.commit(Transaction((), (put,)))


async def an_old_backup(cluster: SimCluster) -> None:
    """The backup says n1 at epoch 1; meanwhile n3 runs the group."""
    state, keys = cluster.world.state, cluster.keys
    state.store_id = OLD
    await all_up(cluster)
    values = back_up(cluster)
    expect(keys.store_life in values, "the store says which one it is")
    await ask(cluster, OperationKind.MOVE, "group/a", "n3")
    expect(runs_on(cluster, "n3"), "a on n3")
    restore(cluster, values)


async def nobody_acts_before_it_is_said(cluster: SimCluster) -> None:
    await an_old_backup(cluster)
    await never(cluster, lambda: actives(cluster) != {"n3"}, "a goes on where it is", 20.0)
    await say_restored(cluster)
    await until(cluster, lambda: converged(cluster), "all groups run again", 90.0)
    expect(runs_on(cluster, "n1"), "a where it is wanted most")


async def the_owner_is_cut_off(cluster: SimCluster) -> None:
    """n3 runs the group, the store does not know it, and its BMC is dead: blocked until it is
    back and says so itself."""
    await an_old_backup(cluster)
    for other in ("n1", "n2"):
        for network in NETWORKS:
            cluster.cut("n3", other, network)
            cluster.cut(other, "n3", network)
    cluster.world.hosts["n3"].bmc = "dead"
    await say_restored(cluster)
    await until(cluster, lambda: blocked(cluster), "a is blocked")
    await never(cluster, lambda: bool(actives(cluster) - {"n3"}), "a runs elsewhere", 20.0)
    for other in ("n1", "n2"):
        for network in NETWORKS:
            cluster.heal("n3", other, network)
            cluster.heal(other, "n3", network)
    cluster.world.hosts["n3"].bmc = "ok"
    await until(cluster, lambda: converged(cluster), "all groups run again", 120.0)


async def a_missing_server_has_the_bmc_of_another(cluster: SimCluster) -> None:
    """A backup has no identities, and n3 reports none: only its BMC's GUID can spare n1."""
    await an_old_backup(cluster)
    cluster.world.hosts["n3"].bmc = "swapped"
    cluster.freeze("n3")
    await say_restored(cluster)
    await until(cluster, lambda: happened(cluster, "fence_failed"), "a failed fence", 60.0)
    expect(not happened(cluster, "power_command"), "nobody is switched off")


def test_a_fence_after_a_restore_spares_a_server_that_has_reported_its_guid() -> None:
    """The other agents are back within the default tolerance."""
    outcome = play(1, a_missing_server_has_the_bmc_of_another, 3, DEFAULT)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])


async def a_blocked_stop_holds_back_no_other_group(cluster: SimCluster) -> None:
    """A plain stop resets no server, but after a restore every group waits for that server."""
    cluster.world.state.store_id = OLD
    await all_up(cluster)
    cluster.world.cannot_stop.add("a-0")
    cluster.operate(OperationKind.STOP, "group/a")
    await until(cluster, lambda: blocked(cluster), "a is blocked")
    restore(cluster, back_up(cluster))
    await never(cluster, lambda: happened(cluster, "machine_reset") > 0, "an early reset", 15.0)
    await say_restored(cluster)
    await until(cluster, lambda: not actives(cluster, "b"), "b stops")
    await until(cluster, lambda: not actives(cluster), "the reset ends a", 60.0)
    cluster.world.cannot_stop.clear()
    await until(cluster, lambda: bool(actives(cluster, "b")), "b runs again", 120.0)


STORIES = (
    nobody_acts_before_it_is_said,
    the_owner_is_cut_off,
    a_blocked_stop_holds_back_no_other_group,
)


@pytest.mark.parametrize("seed", [1])
@pytest.mark.parametrize("story", STORIES, ids=lambda story: story.__name__)
def test_story(story: Any, seed: int) -> None:
    outcome = play(seed, story)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])


def _no_doubt(patch: pytest.MonkeyPatch) -> None:
    for module in (decide, leases, session):
        patch.setattr(module, "doubt", lambda _: None)


def _no_waiting(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(decide, "waiting", lambda _: None)


@pytest.mark.parametrize(
    ("story", "without"),
    [(nobody_acts_before_it_is_said, _no_doubt), (the_owner_is_cut_off, _no_waiting)],
    ids=["doubt", "waiting"],
)
def test_without_its_guard_a_story_breaks(
    story: Any, without: Callable[[pytest.MonkeyPatch], None], monkeypatch: pytest.MonkeyPatch
) -> None:
    without(monkeypatch)
    assert play(1, story).violation is not None
