"""Faults of the resource with instances. They are added to a seed's schedule only on request."""

import random
from collections.abc import Callable
from contextvars import Context
from typing import Any

from specs.instances import ALL_PRIMARY, EVERYWHERE, PRIMARY_REPLICA, Runs, instance_name
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.database import NAME, Database

Draw = Callable[[random.Random, tuple[str, ...]], tuple[Any, ...]]

DRAWS: dict[str, Draw] = {
    "instance_dies": lambda r, n: (r.choice(n),),
    "by_hand": lambda r, n: (r.choice(n), r.random() < 0.7),
    "score": lambda r, n: (r.choice(n), r.choice((None, "-INFINITY", "0", "10", "1000"))),
    "action_hangs": lambda r, n: (
        r.choice(n),
        r.choice(("promote", "demote", "notify")),
        r.choice((3.0, 20.0)),
    ),
    "late_promote": lambda r, n: (r.choice(n), r.choice((6.0, 12.0))),
    "most_data": lambda r, n: (r.choice(n),),
    "new_version": lambda r, _: (str(r.randrange(2, 100)),),
}


def runs_of(seed: int) -> Runs:
    return {3: ALL_PRIMARY, 4: EVERYWHERE}.get(seed % 5, PRIMARY_REPLICA)


def _by_hand(cluster: SimCluster, server: str, is_primary: bool) -> None:
    name = instance_name(NAME, server)
    if name in cluster.world.hosts[server].active and cluster.world.variant.runs != EVERYWHERE:
        cluster.world.set_primary(server, name, is_primary=is_primary, by_hand=True)


def _hangs(cluster: SimCluster, server: str, action: str, length: float) -> None:
    hangs = cluster.world.database.hangs
    hangs.add((server, action))
    cluster.loop.call_later(length, hangs.discard, (server, action), context=Context())


def _most_data(cluster: SimCluster, server: str) -> None:
    cluster.world.database.positions = {server: 1}


KINDS: dict[str, Callable[..., None]] = {
    "instance_dies": lambda c, s: c.world.stop_resource(s, instance_name(NAME, s), "itself"),
    "by_hand": _by_hand,
    "score": lambda c, server, score: c.world.database.scores.update({server: score}),
    "action_hangs": _hangs,
    "late_promote": lambda c, server, late_s: c.world.database.late_s.update({server: late_s}),
    "most_data": _most_data,
}


def end_all(database: Database) -> None:
    for faults in (database.scores, database.positions, database.hangs, database.late_s):
        faults.clear()
