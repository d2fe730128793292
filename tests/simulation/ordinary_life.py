"""Stories of ordinary days: typos, passing outages, programs that nobody installed.

Three promises are held: what serves goes on, what could run comes back without a person, and the
fault of one group never costs one server after the other.
"""

import asyncio
from dataclasses import replace

from reconciler.decide.records import OperationKind
from specs.document import Metadata
from specs.group import Group
from specs.resource import Resource
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.facts import OnlyNewcomers
from tests.support.simulator.play import never, until
from tests.support.simulator.scenarios import all_up, expect, ownership, runs_on
from tests.support.simulator.specs import SimResource

LONG_S = 660.0
"""Twice as long as the longest pause between two tries: what repeats itself is seen."""
LONGEST_PAUSE_S = 300.0


def add(cluster: SimCluster, name: str, group: str, *, level: int = 60) -> None:
    """Apply one more resource; with a new group where there is none of that name."""
    spec = SimResource(group=group, name=name, level=level, live=cluster.world.variant.live)
    specs = cluster.specs
    resources = {**specs.resources, name: Resource(metadata=Metadata(name=name), spec=spec)}
    groups = dict(specs.groups)
    if group not in groups:
        servers = {"servers": list(cluster.names)}
        groups[group] = Group.model_validate({"metadata": {"name": group}, "spec": servers})
    cluster.world.newcomers.add(name)
    cluster.specs = replace(specs, revision=specs.revision + 1, resources=resources, groups=groups)
    cluster.apply(cluster.names[0])


def take_back(cluster: SimCluster, name: str) -> None:
    """Apply without that resource."""
    left = {n: r for n, r in cluster.specs.resources.items() if n != name}
    cluster.specs = replace(cluster.specs, revision=cluster.specs.revision + 1, resources=left)
    cluster.apply(cluster.names[0])


def is_active(cluster: SimCluster, resource: str) -> bool:
    return any(resource in host.active for host in cluster.world.hosts.values())


def boots(cluster: SimCluster) -> int:
    return sum(host.boot for host in cluster.world.hosts.values())


def only_newcomers(cluster: SimCluster, *names: str) -> None:
    """The invariant `serves_on` holds from now on; without names it rests."""
    cluster.world.emit(OnlyNewcomers(cluster.loop.now, names or None))


async def new_resource_with_a_typo(cluster: SimCluster) -> None:
    """It harms nothing, also when its group fails over, and starts by itself once it can."""
    await all_up(cluster)
    cluster.world.cannot_start.add("a-typo")
    only_newcomers(cluster, "a-typo")
    add(cluster, "a-typo", "a")
    await asyncio.sleep(60.0)
    only_newcomers(cluster)
    cluster.set_power("n1", False)
    await until(cluster, lambda: runs_on(cluster, ownership(cluster).owner or "n1"), "a fails over")
    expect(ownership(cluster).owner != "n1", "a runs elsewhere")
    cluster.set_power("n1", True)
    epoch = ownership(cluster).epoch
    await never(cluster, lambda: ownership(cluster).epoch != epoch, "a is moved for a typo", 60.0)
    cluster.world.cannot_start.clear()
    await until(cluster, lambda: is_active(cluster, "a-typo"), "it starts once it can", 200.0)


async def two_typos(cluster: SimCluster) -> None:
    """One in each group, the first an address; taking it back ends nothing that runs."""
    await all_up(cluster)
    cluster.world.cannot_start |= {"a-typo", "b-typo"}
    only_newcomers(cluster, "a-typo", "b-typo")
    add(cluster, "a-typo", "a", level=10)
    await asyncio.sleep(2.0)
    add(cluster, "b-typo", "b")
    await asyncio.sleep(20.0)
    take_back(cluster, "a-typo")
    await asyncio.sleep(20.0)
    cluster.world.cannot_start.clear()
    await until(cluster, lambda: is_active(cluster, "b-typo"), "it starts once it can", 60.0)
    expect(not is_active(cluster, "a-typo"), "what was taken back does not run")


async def program_that_nobody_installed(cluster: SimCluster) -> None:
    """A new group that can neither start nor be stopped costs no server, and no other group."""
    await all_up(cluster)
    before = boots(cluster)
    cluster.world.cannot_start.add("c-0")
    cluster.world.cannot_stop.add("c-0")
    only_newcomers(cluster, "c-0")
    add(cluster, "c-0", "c")
    await asyncio.sleep(LONG_S)
    expect(boots(cluster) == before, "no server is reset")
    cluster.world.cannot_start.clear()
    cluster.world.cannot_stop.clear()
    await until(
        cluster, lambda: is_active(cluster, "c-0"), "it runs once it can", 2 * LONGEST_PAUSE_S
    )


async def new_script_that_cannot_be_stopped(cluster: SimCluster) -> None:
    """Its group moves without it, no server is reset, and nobody else starts what may be half there
    until the group is back on that server."""
    await all_up(cluster)
    before = boots(cluster)
    cluster.world.cannot_start.add("a-script")
    cluster.world.cannot_stop.add("a-script")
    add(cluster, "a-script", "a")
    await asyncio.sleep(10.0)
    cluster.operate(OperationKind.MOVE, "group/a", "n2")
    await until(cluster, lambda: runs_on(cluster, "n2"), "a moves all the same")
    cluster.world.cannot_start.clear()
    await never(cluster, lambda: is_active(cluster, "a-script"), "started on n2 as it is", 60.0)
    expect(boots(cluster) == before, "no server is reset")
    add(cluster, "a-script", "a", level=61)
    cluster.operate(OperationKind.MOVE, "group/a", "n1")
    await until(cluster, lambda: is_active(cluster, "a-script"), "a corrected one starts on n1")


async def plain_stop_that_fails(cluster: SimCluster) -> None:
    """It costs no server, and a start elsewhere waits until the group is seen stopped."""
    await all_up(cluster)
    before = boots(cluster)
    cluster.world.cannot_stop.add("a-0")
    cluster.operate(OperationKind.STOP, "group/a")
    await asyncio.sleep(20.0)
    cluster.operate(OperationKind.START, "group/a", "n2")
    await never(cluster, lambda: ownership(cluster).owner != "n1", "a is given away", 20.0)
    cluster.world.cannot_stop.clear()
    await until(cluster, lambda: runs_on(cluster, "n2"), "a starts on n2", LONGEST_PAUSE_S)
    expect(boots(cluster) == before, "no server is reset")


async def store_outage_beside_a_failed_stop(cluster: SimCluster) -> None:
    """The servers hear each other, so only a fence could take the group, and none is reset."""
    await all_up(cluster)
    before = boots(cluster)
    cluster.world.cannot_stop.add("a-0")
    cluster.operate(OperationKind.STOP, "group/a")
    await asyncio.sleep(10.0)
    cluster.world.store_stall_until = cluster.loop.now + 40.0
    await asyncio.sleep(60.0)
    expect(boots(cluster) == before, "no server is reset")
    cluster.world.cannot_stop.clear()
    await until(cluster, lambda: not is_active(cluster, "a-0"), "a stops", LONGEST_PAUSE_S)


async def stop_fails_as_the_store_stalls(cluster: SimCluster) -> None:
    """The reset for a failed stop waits for the store, and then counts towards the limit."""
    await all_up(cluster)
    cluster.world.cannot_start.add("a-0")
    cluster.world.cannot_stop.add("a-1")
    cluster.world.store_stall_until = cluster.loop.now + 20.0
    before = boots(cluster)
    cluster.world.stop_resource("n1", "a-0", "itself")
    await never(cluster, lambda: boots(cluster) != before, "a reset without the store", 19.0)
    cluster.world.cannot_start.clear()
    await until(cluster, lambda: ownership(cluster).resets != (), "the reset is counted")
    await until(cluster, lambda: runs_on(cluster, ownership(cluster).owner or "n1"), "a runs")
    expect(boots(cluster) != before, "the reset has freed the group")


async def hangs_wherever_it_runs(cluster: SimCluster) -> None:
    """A group that ran well and cannot be stopped any more, on no server: one is reset for it."""
    await all_up(cluster)
    cluster.world.cannot_stop |= {"a-0", "a-1"}
    cluster.operate(OperationKind.MOVE, "group/a", "n2")
    await until(cluster, lambda: ownership(cluster).owner == "n2", "the reset frees it")
    await until(cluster, lambda: runs_on(cluster, "n2"), "a on n2")
    await asyncio.sleep(10.0)
    before = boots(cluster)
    cluster.operate(OperationKind.MOVE, "group/a", "n3")
    await asyncio.sleep(LONG_S)
    expect(boots(cluster) == before, "no further server is reset")
    cluster.world.cannot_stop.clear()
    await until(cluster, lambda: runs_on(cluster, "n3"), "a moves once it can", 2 * LONGEST_PAUSE_S)


async def outage_that_passes(cluster: SimCluster) -> None:
    """What a group needs is away for ten minutes everywhere; then the group comes by itself."""
    await all_up(cluster)
    cluster.world.cannot_start |= {"a-0", "a-1"}
    cluster.world.stop_resource("n1", "a-0", "itself")
    await until(cluster, lambda: not is_active(cluster, "a-0"), "a is down")
    await asyncio.sleep(600.0)
    expect(not is_active(cluster, "a-0"), "nothing of it runs")
    cluster.world.cannot_start.clear()
    back = lambda: runs_on(cluster, ownership(cluster).owner or "n1")  # noqa: E731
    await until(cluster, back, "it runs without a person", LONGEST_PAUSE_S + 5.0)


async def takes_its_server_with_it(cluster: SimCluster) -> None:
    """A group whose start ends the machine: the others do not follow one after the other."""
    await all_up(cluster)
    add(cluster, "c-0", "c")
    lost = 0

    def crash_its_server() -> None:
        nonlocal lost
        for name, host in cluster.world.hosts.items():
            if "c-0" in host.active:
                cluster.set_power(name, False, "itself")
                cluster.set_power(name, True, "itself")
                lost += 1

    cluster.world.on_note = lambda _: cluster.loop.call_soon(crash_its_server)
    end = cluster.loop.now + LONG_S
    while cluster.loop.now < end and lost <= 14:
        await asyncio.sleep(0.25)
        cluster.check()
    cluster.world.on_note = None
    expect(3 <= lost <= 14, f"pauses grow: {lost} servers were lost")


async def owners_crash_in_succession(cluster: SimCluster) -> None:
    """An evaluation crashes each new owner: the last failover is as fast as the first."""
    await all_up(cluster)
    for number in range(8):
        owner = ownership(cluster).owner
        cluster.set_power(owner, False, "itself")
        others = [name for name in cluster.world.hosts if name != owner]
        moved = lambda: any(runs_on(cluster, name) for name in others)  # noqa: E731, B023
        await until(cluster, moved, f"failover {number}", 3.0)
        cluster.set_power(owner, True, "itself")
        await asyncio.sleep(15.0)


STORIES = (
    new_resource_with_a_typo,
    two_typos,
    program_that_nobody_installed,
    new_script_that_cannot_be_stopped,
    plain_stop_that_fails,
    store_outage_beside_a_failed_stop,
    stop_fails_as_the_store_stalls,
    owners_crash_in_succession,
)
LONG_STORIES = (hangs_wherever_it_runs, outage_that_passes, takes_its_server_with_it)
