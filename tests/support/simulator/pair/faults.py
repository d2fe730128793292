"""Faults that only a pair can have. `tests.support.simulator.faults` draws and carries them out."""

import random
from collections.abc import Callable
from contextvars import Context
from typing import Any

from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.ears import NETWORKS
from tests.support.simulator.pair.machines import SimPair
from tests.support.simulator.pair.raft import CLIENTS, RAFT
from tests.support.simulator.variants import SERIAL

BLOWS = ("power", "agent", "agent, then power", "peer's power")
BACK_S = 3.0


def pair_of(cluster: SimCluster) -> SimPair:
    assert cluster.world.pair is not None
    return cluster.world.pair


def _later(cluster: SimCluster, delay: float | None, what: Callable[..., None], *args: Any) -> None:
    if delay is not None:
        cluster.loop.call_later(delay, what, *args, context=Context())


def set_member(cluster: SimCluster, name: str, runs: bool) -> None:
    pair_of(cluster).sides[name].member_is_dead = not runs
    cluster.world.changed()


def kill_member(cluster: SimCluster, name: str, length: float | None = None) -> None:
    set_member(cluster, name, False)
    _later(cluster, length, set_member, cluster, name, True)


def cut_both_ways(cluster: SimCluster, paths: tuple[str, ...], length: float | None = None) -> None:
    for a, b in (cluster.names, cluster.names[::-1]):
        for path in paths:
            cluster.cut(a, b, path)
            _later(cluster, length, cluster.heal, a, b, path)


def strike(cluster: SimCluster, name: str, blow: str) -> None:
    """One of `BLOWS`. Whatever loses its power is switched on again."""
    cluster.world.note("blow", server=name, blow=blow)
    if blow.startswith("agent"):
        cluster.crash_agent(name)
        if blow != "agent":  # the next agent runs by then, on what the first has not flushed
            _later(cluster, 2.5, strike, cluster, name, "power")
        return
    victim = name if blow == "power" else pair_of(cluster).other(name)
    cluster.set_power(victim, False)
    _later(cluster, BACK_S, cluster.set_power, victim, True)


def set_trap(cluster: SimCluster, name: str, steps: int, blow: str) -> None:
    """The blow strikes after so many more steps of the protocol on this server."""
    side, left = pair_of(cluster).sides[name], iter(range(steps))

    def trap(_: str) -> None:
        if next(left, None) is None:
            side.trap = None
            strike(cluster, name, blow)

    side.trap = trap


def _flag(flag: str, value: bool) -> Callable[..., None]:
    def set_flag(cluster: SimCluster, name: str, length: float) -> None:
        side = pair_of(cluster).sides[name]
        setattr(side, flag, value)
        _later(cluster, length, setattr, side, flag, not value)

    return set_flag


def _both_shoot(cluster: SimCluster, length: float) -> None:
    """Each device needs longer than the other server waits."""
    for host in cluster.world.hosts.values():
        host.bmc = "slow"
        _later(cluster, length, setattr, host, "bmc", "ok")
    cut_both_ways(cluster, (*NETWORKS, SERIAL), length)


def _trap_in_a_take(cluster: SimCluster, name: str, steps: int, blow: str, length: float) -> None:
    set_trap(cluster, name, steps, blow)
    kill_member(cluster, pair_of(cluster).other(name), length)


KINDS: dict[str, Callable[..., None]] = {
    "member_dies": kill_member,
    "store_cut": cut_both_ways,
    "both_shoot": _both_shoot,
    "trap": set_trap,
    "trap_in_a_take": _trap_in_a_take,
    "spare_dies": lambda cluster, name: pair_of(cluster).end_spare(name),
    "run_full": _flag("run_is_full", True),
    "targets_lost": _flag("reaches_targets", False),
}


def draws(length: Callable[[random.Random], float]) -> dict[str, Callable[..., tuple[Any, ...]]]:
    return {
        "member_dies": lambda r, n, _: (r.choice(n), length(r)),
        "store_cut": lambda r, *_: (r.choice(((RAFT,), (RAFT, CLIENTS), NETWORKS)), length(r)),
        "both_shoot": lambda r, *_: (length(r),),
        "trap": lambda r, n, _: (r.choice(n), r.randrange(16), r.choice(BLOWS)),
        "trap_in_a_take": lambda r, n, _: (r.choice(n), r.randrange(16), r.choice(BLOWS), 7.0),
        "spare_dies": lambda r, n, _: (r.choice(n),),
        "run_full": lambda r, n, _: (r.choice(n), length(r)),
        "targets_lost": lambda r, n, _: (r.choice(n), length(r)),
    }


def end_all(cluster: SimCluster) -> None:
    for name, side in pair_of(cluster).sides.items():
        side.trap, side.run_is_full, side.reaches_targets = None, False, True
        set_member(cluster, name, True)
