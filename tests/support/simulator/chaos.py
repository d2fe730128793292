"""One seed: a cold start, 60 s of faults, then calm, in which the cluster converges by itself."""

import asyncio
import random
from contextvars import Context
from dataclasses import replace

from reconciler.decide.records import FenceIntent, OperationKind, OperationPhase
from tests.support.simulator import restoring
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.database import GROUP
from tests.support.simulator.facts import Exclusive, InOrder, Together
from tests.support.simulator.faults import (
    LAST_AT_S,
    Fault,
    carry_out,
    draw,
    draw_with_roles,
    end_all,
)
from tests.support.simulator.play import Outcome, play
from tests.support.simulator.role_faults import KINDS, runs_of
from tests.support.simulator.scenarios import operation
from tests.support.simulator.variants import Variant, pair_variant_of, variant_of
from tests.support.simulator.world import Violation

CHAOS_S = LAST_AT_S
# A pause before the next try is never longer than the outage was.
CALM_S = 100.0
# Converged for this long is the end: longer than a session, a permit or an intent lasts.
STABLE_S = 15.0
PATIENCE_S = 24.0
RETRY_S = 17.0
LOOK_S = 0.25
SETTLE_S = 3.0
SIZES = (3, 5)


def size_of(seed: int) -> int:
    return random.Random(f"size-{seed}").choice(SIZES)


def run_seed(
    seed: int,
    size: int | None = None,
    schedule: tuple[Fault, ...] | None = None,
    variant: Variant | None = None,
    *,
    roles: bool = False,
) -> Outcome:
    """Same seed (schedule and variant), same trace. Without them the seed draws its own.

    With `roles`, the first group has instances, and they have faults of their own.
    """
    servers, drawing = size or size_of(seed), draw_with_roles if roles else draw

    async def told(cluster: SimCluster) -> None:
        faults = drawing(seed, cluster.names, cluster.groups) if schedule is None else schedule
        await story(cluster, faults)

    drawn = pair_variant_of(seed) if servers == 2 else variant_of(seed)
    drawn = replace(drawn, runs=runs_of(seed)) if roles else drawn
    return play(seed, told, servers, variant or drawn)


async def story(cluster: SimCluster, faults: tuple[Fault, ...]) -> None:
    loop, variant = cluster.loop, cluster.world.variant
    if variant.restores:
        cluster.world.state.store_id = restoring.FIRST
    if variant.exclusive or variant.relation == "apart":
        cluster.world.emit(Exclusive(loop.now, cluster.groups))
    if variant.relation == "with":
        cluster.world.emit(Together(loop.now, cluster.groups[1], cluster.groups[0]))
    if variant.relation == "after":
        cluster.world.emit(InOrder(loop.now, cluster.groups[1], cluster.groups[0]))
    for name in cluster.names:
        loop.call_later(loop.rng.random() * 5, cluster.set_power, name, True)
    chaos = asyncio.create_task(_chaos(cluster, faults))
    end, stable_since = CHAOS_S + CALM_S, None
    while loop.now < end:
        await asyncio.sleep(LOOK_S)
        cluster.check()
        if not chaos.done():
            continue
        chaos.result()
        if not cluster.is_converged() or not cluster.is_protected():
            stable_since = None
        elif stable_since is None:
            stable_since = loop.now
        elif loop.now - stable_since >= STABLE_S and cluster.is_at_rest():
            break
    cluster.world.emit(cluster.end())
    if not cluster.is_protected():
        raise Violation("convergence: the servers of the pair are not both armed")
    if cluster.world.violations:
        raise Violation(cluster.world.violations[0])


async def _chaos(cluster: SimCluster, faults: tuple[Fault, ...]) -> None:
    for fault in faults:
        await asyncio.sleep(max(0.0, fault.at - cluster.loop.now))
        carry_out(cluster, fault)
    await asyncio.sleep(max(0.0, CHAOS_S - cluster.loop.now))
    end_all(cluster)
    await asyncio.sleep(SETTLE_S)
    await _until_wishes_are_stored(cluster)
    _start_what_was_stopped(cluster)
    cluster.loop.call_later(PATIENCE_S, _look_again, cluster, context=Context())


async def _until_wishes_are_stored(cluster: SimCluster) -> None:
    """Wait, because earlier wishes would undo the last ones."""
    look_at = cluster.loop.now + PATIENCE_S
    while cluster.unstored:
        if cluster.loop.now >= look_at:  # a late power cut may have cost the quorum
            look_at += PATIENCE_S
            for name in cluster.names:
                cluster.set_power(name, True, "operator")
        await asyncio.sleep(LOOK_S)


def _look_again(cluster: SimCluster) -> None:
    """A person does, too: a late power command may have come after the calm began; no server could
    run a group when it was asked for, or a backup has forgotten the wish."""
    is_restoring = any(restoring.was_missed_by(cluster, name) for name in cluster.names)
    if is_restoring or not all(host.powered for host in cluster.world.hosts.values()):
        # A start is refused until its server has booted. A primary can be chosen only once
        # a restore is complete.
        cluster.loop.call_later(PATIENCE_S, _start_what_was_stopped, cluster, context=Context())
    for name in cluster.names:
        if not cluster.world.hosts[name].powered and restoring.was_missed_by(cluster, name):
            # It may be fenced while it boots, and is then left off by design.
            cluster.loop.call_later(
                PATIENCE_S, cluster.set_power, name, True, "operator", context=Context()
            )
        cluster.set_power(name, True, "operator")
    _start_what_was_stopped(cluster)
    if _is_fencing(cluster):
        _start_after_the_fence(cluster)


def _is_fencing(cluster: SimCluster) -> bool:
    intent = cluster.world.state.record(cluster.keys.fence_slot)
    return isinstance(intent, FenceIntent) and not intent.closed


def _start_after_the_fence(cluster: SimCluster) -> None:
    """A start is refused while its only server is being fenced, which can last a minute."""
    then = _start_after_the_fence if _is_fencing(cluster) else _start_stopped_groups
    cluster.loop.call_later(SETTLE_S, then, cluster, context=Context())


def _start_what_was_stopped(cluster: SimCluster) -> None:
    """What an operator stopped waits for an operator. Everything else must come by itself: nobody
    clears failures here."""
    _start_stopped_groups(cluster)
    if restoring.awaits_choice(cluster):
        _choose_primary(cluster)


def _start_stopped_groups(cluster: SimCluster) -> None:
    for group in cluster.groups:
        if cluster.is_stopped(group):
            cluster.operate(OperationKind.START, f"group/{group}")


def _choose_primary(cluster: SimCluster) -> None:
    """Do what `why` advises after a restore: leave at most one primary, and force the start."""
    chosen, *others = cluster.primaries() or cluster.names[:1]
    for server in others:
        KINDS["instance_dies"](cluster, server)
    if cluster.world.variant.exclusive or cluster.world.variant.relation == "apart":
        for group in cluster.groups:
            if cluster.owner(group) == chosen:
                cluster.operate(OperationKind.MOVE, f"group/{group}")
    asked = cluster.operate(OperationKind.START, f"group/{GROUP}", chosen, accepts_data_loss=True)
    cluster.loop.call_later(RETRY_S, _retry_if_refused, cluster, asked, context=Context())


def _retry_if_refused(cluster: SimCluster, asked: str) -> None:
    """The chosen server may have been in a slow fence, or reserved for another group."""
    found = operation(cluster, asked)
    if found and found.phase is OperationPhase.FAILED and restoring.awaits_choice(cluster):
        _choose_primary(cluster)
