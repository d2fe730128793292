"""Pulled and flapping client cables, on the real loops in virtual time."""

import asyncio
from dataclasses import replace

import pytest

from reconciler.loops.links import LinkLoop
from reconciler.ports.host import HeldAddress
from specs.resource import Attachment
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import Story, never, play, until
from tests.support.simulator.scenarios import all_up, expect, ownership, runs_on, verdict
from tests.support.simulator.specs import SimResource

TOLERANCE_S = 4.0


class SimAddress(SimResource):
    def attachment(self) -> Attachment:
        return Attachment("10.0.2.100", "10.0.2.0/24")


class Cable:
    """One server's cable to the public network, and that server's `Links`."""

    def __init__(self, cluster: SimCluster, server: str) -> None:
        self._cluster, self._server = cluster, server
        self._carrier, self._news = True, asyncio.Event()

    def set(self, *, passes: bool, carrier: bool) -> None:
        change = self._cluster.heal if passes else self._cluster.cut
        for other in sorted(set(self._cluster.names) - {self._server}):
            change(self._server, other, "public")
            change(other, self._server, "public")
        self._carrier = carrier
        self._news.set()

    async def addresses(self) -> tuple[HeldAddress, ...]:
        # As with IPv6, a link that is down has no address.
        return (HeldAddress("10.0.2.1", 24, "eth1"),) if self._carrier else ()

    async def carriers(self) -> dict[str, bool]:
        return {"eth1": self._carrier}

    async def changed(self) -> None:
        await self._news.wait()
        self._news.clear()


async def start(cluster: SimCluster, failback: str = "manual") -> dict[str, Cable]:
    """Give group `a` a floating address, and start it on n1."""
    specs = cluster.specs
    first, group, whole = specs.resources["a-0"], specs.groups["a"], specs.cluster
    address = first.model_copy(update={"spec": SimAddress(**first.spec.model_dump())})
    group = group.model_copy(update={"spec": group.spec.model_copy(update={"failback": failback})})
    timing = whole.spec.timing.model_copy(update={"stall_tolerance": TOLERANCE_S})
    cluster.specs = replace(
        specs,
        cluster=whole.model_copy(update={"spec": whole.spec.model_copy(update={"timing": timing})}),
        groups={**specs.groups, "a": group},
        resources={**specs.resources, "a-0": address},
    )
    cables = {name: Cable(cluster, name) for name in cluster.names}
    cluster.more_loops.append(lambda state: LinkLoop(state, cables[state.me]).run())
    await all_up(cluster)
    return cables


def is_cut_off(cluster: SimCluster) -> bool:
    found = verdict(cluster)
    return found is not None and bool(found.cut_off)


async def stays(cluster: SimCluster, for_s: float) -> None:
    epoch = ownership(cluster).epoch
    moved = lambda: ownership(cluster).epoch != epoch or ownership(cluster).releasing  # noqa: E731
    await never(cluster, moved, "the group moves", for_s)


async def _short_then_long(cluster: SimCluster, *, carrier: bool) -> None:
    cable = (await start(cluster))["n1"]
    for _ in range(3):
        cable.set(passes=False, carrier=carrier)
        await stays(cluster, TOLERANCE_S - 0.2)
        cable.set(passes=True, carrier=True)
        await stays(cluster, 0.5)
    cable.set(passes=False, carrier=carrier)
    await until(cluster, lambda: runs_on(cluster, "n2"), "it moves", TOLERANCE_S + 1)
    expect(ownership(cluster).proof == "released", "a planned move")
    await until(cluster, lambda: not is_cut_off(cluster), "the alarm ends")


async def pulled_cable(cluster: SimCluster) -> None:
    await _short_then_long(cluster, carrier=False)


async def dead_port_with_carrier(cluster: SimCluster) -> None:
    await _short_then_long(cluster, carrier=True)


async def switch_restarts(cluster: SimCluster) -> None:
    """Its ports fail and return one after the other, the owner's first and last."""
    cables = await start(cluster)
    for cable in cables.values():
        cable.set(passes=False, carrier=False)
        await stays(cluster, 1.0)
    await stays(cluster, 10.0)
    expect(is_cut_off(cluster), "the verdict says that the address is cut off")
    for cable in reversed(cables.values()):
        cable.set(passes=True, carrier=True)
        await stays(cluster, 1.0)
    await stays(cluster, 10.0)
    expect(not is_cut_off(cluster), "the alarm has ended")


async def flapping_cable_with_failback(cluster: SimCluster) -> None:
    cable = (await start(cluster, failback="auto"))["n1"]
    cable.set(passes=False, carrier=False)
    await until(cluster, lambda: runs_on(cluster, "n2"), "it moves")
    for out_s in (1.0, 1.0, 6.0):
        cable.set(passes=True, carrier=True)
        await stays(cluster, 40.0)
        cable.set(passes=False, carrier=False)
        await stays(cluster, out_s)
    cable.set(passes=True, carrier=True)
    await stays(cluster, 110.0)  # the second loss has doubled the wait
    await until(cluster, lambda: runs_on(cluster, "n1"), "it fails back", 20.0)


@pytest.mark.parametrize(
    "story", [pulled_cable, dead_port_with_carrier, switch_restarts, flapping_cable_with_failback]
)
def test_story(story: Story) -> None:
    outcome = play(1, story)
    assert outcome.violation is None, "\n".join(outcome.trace[-60:])
    assert outcome.happened("address_cut_off")
    assert not outcome.happened("fence_requested")
