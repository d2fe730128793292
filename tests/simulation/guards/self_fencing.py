"""Self-fencing under `onStoreLoss: keep`: stories without a BMC, and the guards that they need."""

import asyncio
from dataclasses import replace
from typing import Any

import pytest

from reconciler.decide.records import OperationKind
from reconciler.decide.servers import expiry
from reconciler.loops.pulse_setup import PulseSetup
from reconciler.pulse import deadman, witnesses
from reconciler.pulse.watch import DeadMan
from tests.simulation.guards.clockwork import no_freeze
from tests.simulation.guards.clockwork_stories import deaf_to_all, moved_by_time
from tests.simulation.guards.stories import hang_at_start, happened
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.ears import NETWORKS
from tests.support.simulator.holding_setup import hold
from tests.support.simulator.play import never, until
from tests.support.simulator.ports import SimLocalState
from tests.support.simulator.scenarios import (
    all_up,
    ask,
    expect,
    isolate,
    ownership,
    rejoin,
    runs_on,
)
from tests.support.simulator.specs import make_specs
from tests.support.simulator.variants import Variant

Patch = pytest.MonkeyPatch
PROMISING = Variant(promises=True, watchdog_s=1.0)


async def without_a_bmc(cluster: SimCluster) -> None:
    await all_up(cluster)
    cluster.world.hosts["n1"].bmc = "dead"


async def stays_on_n1(cluster: SimCluster, for_s: float) -> None:
    def lost() -> bool:
        return ownership(cluster).owner != "n1" or not runs_on(cluster, "n1")

    await never(cluster, lost, "a leaves n1", for_s=for_s)


async def cut_off_for_good(cluster: SimCluster) -> None:
    """Unlike a cut cable, the simulated network still delivers some renewals of n1."""
    isolate(cluster, "n1")
    await asyncio.sleep(cluster.specs.timing.session_ttl)
    cluster.remove(cluster.keys.session("n1"))
    await moved_by_time(cluster)


async def plug_pulled(cluster: SimCluster) -> None:
    """The owner and its BMC lose their power together."""
    await without_a_bmc(cluster)
    cluster.set_power("n1", False)
    await moved_by_time(cluster)


async def cut_off_and_back(cluster: SimCluster) -> None:
    """A healthy owner is cut off. It stops in time, so it is not reset."""
    await without_a_bmc(cluster)
    await cut_off_for_good(cluster)
    expect(not happened(cluster, "watchdog_bit"), "nobody is reset")
    rejoin(cluster, "n1")
    await until(cluster, cluster.is_converged, "all runs")


async def hears_but_is_not_heard(cluster: SimCluster) -> None:
    """The owner still hears a majority, which alone would let it run on for ever."""
    await without_a_bmc(cluster)
    cluster.hang_agent("n1")
    deaf_to_all(cluster, "n1")
    await moved_by_time(cluster)


async def unheard_right_after_a_start(cluster: SimCluster) -> None:
    """The agent hangs before its pulse knows what it has started."""
    await without_a_bmc(cluster)
    await ask(cluster, OperationKind.STOP, "group/a")
    await asyncio.sleep(2.0)  # the kill list is empty again
    hang_at_start(cluster, "n1", "a-0")
    cluster.operate(OperationKind.START, "group/a", "n1")
    await until(cluster, lambda: "a-0" in cluster.world.hosts["n1"].active, "a starts")
    deaf_to_all(cluster, "n1")
    await moved_by_time(cluster)


async def heard_by_one(cluster: SimCluster) -> None:
    """The owner has no session, and only a server that does not coordinate hears it."""
    await without_a_bmc(cluster)
    cluster.hang_agent("n1")
    await until(cluster, lambda: cluster.coordinator() not in (None, "n1"), "another one decides")
    for network in NETWORKS:
        cluster.cut("n1", cluster.coordinator() or "", network)
    await stays_on_n1(cluster, 40.0)


async def no_store_at_all(cluster: SimCluster) -> None:
    """All of etcd is away for many deadlines, and a pulse is replaced meanwhile."""
    await without_a_bmc(cluster)
    cluster.world.store_stall_until = cluster.loop.now + 40.0
    await stays_on_n1(cluster, 20.0)
    cluster.kill_pulse("n1", 0.3)
    await stays_on_n1(cluster, 35.0)
    expect(not happened(cluster, "watchdog_bit"), "nobody is reset")


async def cut_off_long_after_its_session(cluster: SimCluster) -> None:
    """The session ended long ago, so it says nothing about when the owner stops."""
    await without_a_bmc(cluster)
    cluster.hang_agent("n1")
    await stays_on_n1(cluster, 30.0)
    cluster.set_unkillable("n1", True)
    isolate(cluster, "n1")
    await moved_by_time(cluster)


async def heard_now_and_then(cluster: SimCluster) -> None:
    """Each short contact renews the owner's deadline, and the others begin to count again."""
    await without_a_bmc(cluster)
    cluster.hang_agent("n1")
    await stays_on_n1(cluster, 15.0)
    for _ in range(8):
        isolate(cluster, "n1")
        await asyncio.sleep(3.0)
        rejoin(cluster, "n1")
        await asyncio.sleep(1.0)
    await stays_on_n1(cluster, 1.0)


async def held_without_a_bmc(cluster: SimCluster) -> None:
    """The pulse of a held server waits, so time proves nothing."""
    await without_a_bmc(cluster)
    # It does not wait for a group that a fence device could give away.
    groups, proofs = dict(cluster.specs.groups), {"proofs": ("released", "expired", "confirmed")}
    groups["a"] = groups["a"].model_copy(
        update={"spec": groups["a"].spec.model_copy(update=proofs)}
    )
    cluster.specs = replace(cluster.specs, groups=groups, revision=2)
    cluster.apply("n3")
    await asyncio.sleep(2.0)
    await hold(cluster, "n1", 90.0)
    cluster.hang_agent("n1")
    isolate(cluster, "n1")
    await stays_on_n1(cluster, 45.0)


async def longer_promise(cluster: SimCluster) -> None:
    """The watchdog gets a longer time-out, and the new promise is slow to be stored."""
    await without_a_bmc(cluster)
    key = cluster.keys.promise("n1")
    cluster.world.slow_keys[key] = 3.0
    variant = replace(cluster.world.variant, dead_man_s=5.0, watchdog_s=2.0)
    cluster.specs = replace(make_specs(cluster.names, cluster.groups, variant), revision=2)
    cluster.apply("n3")
    await asyncio.sleep(6.0)
    cluster.world.slow_keys.clear()
    await asyncio.sleep(6.0)
    await cut_off_for_good(cluster)


async def _restart_into_longer_timeouts(
    cluster: SimCluster, *lost: str, late_s: float = 1.2
) -> None:
    """The next agent reads the new specs well before its promise."""
    await without_a_bmc(cluster)
    memory, crashed = cluster.world.hosts["n1"].memory, cluster.agents["n1"]
    cluster.crash_agent("n1")
    cluster.world.slow_watches["n1", cluster.keys.run] = late_s
    variant = replace(cluster.world.variant, dead_man_s=5.0, watchdog_s=2.0)
    cluster.specs = replace(make_specs(cluster.names, cluster.groups, variant), revision=2)
    cluster.apply("n3")
    if "file" in lost:
        del memory["timeouts"]
    while cluster.agents.get("n1", crashed) is crashed:  # noqa: ASYNC110 - virtual time
        await asyncio.sleep(0.0005)
    if "daemon" in lost:
        cluster.kill_pulse("n1", 0.01)
        del memory["pulse"]["deadline"]
    await asyncio.sleep(0.5)
    cluster.world.slow_watches.clear()
    await asyncio.sleep(10.0)


async def upgraded_into_longer_timeouts(cluster: SimCluster) -> None:
    """Only the running daemon knows the promised timeouts."""
    await _restart_into_longer_timeouts(cluster, "file")
    expect(not happened(cluster, "watchdog_bit"), "nobody is reset")


async def new_daemon_and_longer_timeouts(cluster: SimCluster) -> None:
    """Only the saved file has the promised timeouts."""
    await _restart_into_longer_timeouts(cluster, "daemon")
    expect(not happened(cluster, "watchdog_bit"), "nobody is reset")


async def timeouts_lost_and_longer(cluster: SimCluster) -> None:
    """Only the store has the promised timeouts."""
    await _restart_into_longer_timeouts(cluster, "file", "daemon", late_s=0.3)
    expect(happened(cluster, "timeouts_unknown"), "the wait is reported")
    expect(not happened(cluster, "watchdog_bit"), "the wait ends in time")


STORIES = (
    plug_pulled,
    cut_off_and_back,
    hears_but_is_not_heard,
    unheard_right_after_a_start,
    heard_by_one,
    no_store_at_all,
    cut_off_long_after_its_session,
    heard_now_and_then,
    held_without_a_bmc,
    longer_promise,
    upgraded_into_longer_timeouts,
    new_daemon_and_longer_timeouts,
    timeouts_lost_and_longer,
)


def no_self_fencing(patch: Patch) -> None:
    """A server that promised it ends everything when no majority acknowledges it."""
    no_freeze(patch)
    patch.setattr(deadman, "must_fence_itself", lambda _: False)


def no_reset_for_the_unlisted(patch: Patch) -> None:
    """Such a server stops feeding its watchdog, even if all on its kill list has ended."""
    patch.setattr(DeadMan, "may_feed", lambda self: all(map(self._seen_ended, self._due)))


def no_acknowledgements(patch: Patch) -> None:
    """A majority's heartbeats renew its deadline, so the loss of the store stops nothing."""
    patch.setattr(DeadMan, "acknowledge", lambda *_: None)


def no_majority_of_witnesses(patch: Patch) -> None:
    """So many must miss the owner that the rest is no majority with it."""
    patch.setattr(witnesses, "unheard_at", lambda since, _: min(since))


def no_wait_after_the_silence(patch: Patch) -> None:
    """The wait counts from the owner's silence, too, not only from the end of its session."""
    real = witnesses.unheard_at
    patch.setattr(witnesses, "unheard_at", lambda *given: real(*given) and -1000.0)


def no_unbroken_silence(patch: Patch) -> None:
    """A witness that heard the owner in between begins to count again."""
    real = witnesses.Witnesses.note

    def note(self: Any, sender: str, beat: Any, silent: Any, at: float, _: float) -> None:
        if silent:
            real(self, sender, beat, silent, at, float("inf"))

    patch.setattr(witnesses.Witnesses, "note", note)


def no_look_at_the_hold(patch: Patch) -> None:
    """Time proves nothing about a server that is on hold."""
    real = expiry.valid_promise
    patch.setattr(expiry, "valid_promise", lambda seen, one: real(replace(seen, holds={}), one))


def no_bound_by_the_promise(patch: Patch) -> None:
    """Longer deadlines are taken only once they are promised."""
    patch.setattr("reconciler.loops.pulse_setup.longest_deadlines", lambda _: None)


def no_bound_before_the_records(patch: Patch) -> None:
    """A restarted agent increases no timeout before it has read its promise."""
    real, unlimited = PulseSetup._bound, (float("inf"), float("inf"))
    patch.setattr(PulseSetup, "_bound", lambda it: real(it) if it._state.snapshot() else unlimited)


def no_saved_timeouts(patch: Patch) -> None:
    """A new heartbeat daemon gets the saved timeouts at once, so that it feeds the watchdog."""
    patch.setattr(SimLocalState, "timeouts", lambda _: (0.0, 0.0))


def no_wait_for_lost_timeouts(patch: Patch) -> None:
    """Without saved timeouts, a new heartbeat daemon gets none until the promise is read."""
    patch.setattr(PulseSetup, "_must_wait", lambda *_: False)


GUARDS = (
    (no_self_fencing, hears_but_is_not_heard),
    (no_reset_for_the_unlisted, unheard_right_after_a_start),
    (no_acknowledgements, no_store_at_all),
    (no_majority_of_witnesses, heard_by_one),
    (no_wait_after_the_silence, cut_off_long_after_its_session),
    (no_unbroken_silence, heard_now_and_then),
    (no_look_at_the_hold, held_without_a_bmc),
    (no_bound_by_the_promise, longer_promise),
    (no_bound_before_the_records, upgraded_into_longer_timeouts),
    (no_saved_timeouts, new_daemon_and_longer_timeouts),
    (no_wait_for_lost_timeouts, timeouts_lost_and_longer),
)
