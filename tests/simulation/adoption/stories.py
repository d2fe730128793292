"""Group `a` runs outside the cluster, is adopted, and is released; servers fail on the way."""

import asyncio
from collections.abc import Callable

from reconciler.decide.records import Operation, OperationKind, OperationPhase
from reconciler.loops.state import AgentState
from reconciler.loops.surveys import SurveyLoop
from tests.simulation.pairs.setup import has_the_store, protected
from tests.support.simulator import restoring
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import Story, never, until
from tests.support.simulator.scenarios import (
    all_up,
    ask,
    expect,
    isolate,
    operation,
    ownership,
    runs_on,
)
from tests.support.simulator.world import Violation

WHOLE = frozenset({"a-0", "a-1"})
ADOPT, RELEASE = OperationKind.ADOPT, OperationKind.RELEASE


async def begin(cluster: SimCluster) -> None:
    """Every agent answers surveys. A server's other managers are in its `memory`."""

    async def surveys(state: AgentState) -> None:
        async def managers(_group: str) -> tuple[str, ...]:
            return tuple(cluster.world.hosts[state.me].memory.get("managers", ()))

        await SurveyLoop(state, cluster.agents[state.me].roles.driver, managers).run()

    cluster.more_loops.append(surveys)
    await all_up(cluster)


async def ended(cluster: SimCluster, number: str) -> Operation:
    def is_over() -> bool:
        found = operation(cluster, number)
        return found is not None and not found.is_open

    await until(cluster, is_over, "the operation ends", within_s=120.0)
    if (found := operation(cluster, number)) is None:
        raise Violation("the operation is gone")
    return found


async def done(cluster: SimCluster, kind: OperationKind, target: str = "group/a") -> None:
    found = await ended(cluster, cluster.operate(kind, target))
    expect(found.phase is OperationPhase.DONE, f"{kind} is done: {found.result}")


async def confirmed_start(cluster: SimCluster) -> None:
    found = await ended(cluster, cluster.operate(OperationKind.START, "group/a", even_unready=True))
    expect(found.phase is OperationPhase.DONE, f"it starts: {found.result}")


async def refused(cluster: SimCluster, kind: OperationKind, words: str, **fields: object) -> None:
    found = await ended(cluster, cluster.operate(kind, "group/a", **fields))
    is_refused = found.phase is OperationPhase.FAILED and not found.begun
    expect(is_refused and words in found.result, f"{kind} is refused with {words}: {found.result}")


async def run_outside(cluster: SimCluster, *servers: str) -> None:
    await begin(cluster)
    await done(cluster, OperationKind.STOP)
    for server in servers:
        cluster.world.hosts[server].foreign.update(WHOLE)


def serves(cluster: SimCluster, server: str) -> bool:
    host = cluster.world.hosts[server]
    return host.foreign | host.active.keys() >= WHOLE


def is_left_on(cluster: SimCluster, server: str) -> bool:
    record = ownership(cluster)
    is_outside = cluster.world.hosts[server].foreign == WHOLE
    return is_outside and (record.owner, record.left_on) == (None, server)


def is_managed(cluster: SimCluster) -> bool:
    return any(WHOLE & host.active.keys() for host in cluster.world.hosts.values())


def stops(cluster: SimCluster) -> int:
    """How often the cluster has stopped a resource of the group."""
    lines = (line for line in cluster.world.trace if " down " in line and "resource=a-" in line)
    return sum("by=release" not in line and "by=power" not in line for line in lines)


async def at_once(condition: Callable[[], object]) -> None:
    """Like `until`, but quick enough to act between two steps of an operation."""
    async with asyncio.timeout(60):
        while not condition():  # noqa: ASYNC110 - the world has no event for it
            await asyncio.sleep(0.0005)


async def adopted_failed_over_and_released(cluster: SimCluster) -> None:
    await run_outside(cluster, "n3")
    before = stops(cluster)
    await done(cluster, ADOPT)
    expect(runs_on(cluster, "n3") and not ownership(cluster).adopting, "n3 owns it")
    cluster.crash_agent("n3")
    await never(cluster, lambda: not runs_on(cluster, "n3"), "it leaves n3", for_s=10.0)
    cluster.set_power("n3", False)
    await until(cluster, lambda: runs_on(cluster, "n1"), "it fails over")
    await asyncio.sleep(1.0)
    await refused(cluster, RELEASE, "n3 would not learn of the release")
    cluster.set_power("n3", True)
    await all_up(cluster)
    await done(cluster, RELEASE)
    expect(is_left_on(cluster, "n1") and stops(cluster) == before, "it was never stopped")


async def running_on_two_servers(cluster: SimCluster) -> None:
    await run_outside(cluster, "n2")
    cluster.world.hosts["n3"].foreign.add("a-1")
    await refused(cluster, ADOPT, "a-0, a-1 on n2 and a-1 on n3")
    expect(not is_managed(cluster) and serves(cluster, "n2"), "nothing was touched")


async def running_on_a_server_without_its_agent(cluster: SimCluster) -> None:
    await run_outside(cluster, "n2", "n3")
    cluster.hang_agent("n3")
    await refused(cluster, ADOPT, "n3")


async def running_where_nobody_can_tell(cluster: SimCluster) -> None:
    await run_outside(cluster, "n2", "n3")
    cluster.world.hosts["n3"].unclear = True
    await refused(cluster, ADOPT, "it is unknown whether a-0 runs on n3")


async def another_manager_on_a_standby(cluster: SimCluster) -> None:
    await run_outside(cluster, "n2")
    cluster.world.hosts["n1"].memory["managers"] = ("Pacemaker",)
    await refused(cluster, ADOPT, "Pacemaker is still active for group a on n1")


async def resource_that_ends_during_the_adoption(cluster: SimCluster) -> None:
    await run_outside(cluster, "n3")
    number = cluster.operate(ADOPT, "group/a")
    await at_once(lambda: ownership(cluster).adopting)
    cluster.world.hosts["n3"].foreign.discard("a-1")
    found = await ended(cluster, number)
    expect(found.phase is OperationPhase.FAILED and "a-1" in found.result, found.result)
    expect(cluster.world.hosts["n3"].foreign == {"a-0"}, "the rest runs on")
    await never(cluster, lambda: is_managed(cluster), "it is started", for_s=20.0)


async def owner_that_never_learns_of_the_grant(cluster: SimCluster) -> None:
    """Its deadline passes, but no dead-man of its own knows the group, which runs on."""
    await run_outside(cluster, "n3")
    cluster.world.hosts["n3"].bmc = "dead"
    cluster.world.lag["n3"] = 1.0
    cluster.operate(ADOPT, "group/a")
    await at_once(lambda: ownership(cluster).owner)
    cluster.hang_agent("n3")
    isolate(cluster, "n3")
    await never(cluster, lambda: is_managed(cluster), "it is started", for_s=90.0)


async def released_through_everything(cluster: SimCluster) -> None:
    await begin(cluster)
    await done(cluster, RELEASE)
    await refused(cluster, OperationKind.STOP, "was released")
    await refused(cluster, OperationKind.START, "outside the cluster: a-0, a-1 on n1")
    await done(cluster, OperationKind.DRAIN, "server/n1")
    cluster.crash_agent("n1")
    await asyncio.sleep(5.0)
    cluster.hang_agent("n1")
    await never(cluster, lambda: not is_left_on(cluster, "n1"), "it is touched", for_s=40.0)
    await refused(cluster, OperationKind.START, "n1 is not online")
    cluster.unhang_agent("n1")
    cluster.world.hosts["n1"].foreign.clear()
    await asyncio.sleep(10.0)
    await done(cluster, OperationKind.START)
    expect(runs_on(cluster, "n2") and not ownership(cluster).left_on, "it starts once it is gone")


async def package_removed_after_a_release(cluster: SimCluster) -> None:
    await begin(cluster)
    await done(cluster, RELEASE)
    cluster.hang_agent("n1")
    cluster.kill_pulse("n1", 1000.0)
    await never(cluster, lambda: not is_left_on(cluster, "n1"), "it is ended", for_s=40.0)
    await done(cluster, OperationKind.MOVE, "group/b")


async def released_on_a_server_that_was_fenced_before(cluster: SimCluster) -> None:
    await begin(cluster)
    cluster.set_power("n1", False)
    await until(cluster, lambda: runs_on(cluster, "n2"), "it fails over")
    cluster.set_power("n1", True)
    await asyncio.sleep(40.0)
    await done(cluster, OperationKind.STOP)
    cluster.world.hosts["n1"].foreign.update(WHOLE)
    await done(cluster, ADOPT)
    await done(cluster, RELEASE)
    cluster.hang_agent("n1")
    cluster.kill_pulse("n1", 1000.0)
    await asyncio.sleep(40.0)
    await refused(cluster, OperationKind.START, "n1 is not online", even_unready=True)
    await done(cluster, OperationKind.FENCE, "server/n1")
    await confirmed_start(cluster)


async def fenced_after_the_release_and_back(cluster: SimCluster) -> None:
    """Somebody starts the group by hand on n1 after its return."""
    cluster.world.hosts["n1"].has_uuid = False
    await begin(cluster)
    await done(cluster, RELEASE)
    cluster.hang_agent("n1")
    await asyncio.sleep(40.0)
    await done(cluster, OperationKind.FENCE, "server/n1")
    cluster.set_power("n1", True)
    await asyncio.sleep(40.0)
    cluster.world.hosts["n1"].foreign.update(WHOLE)
    cluster.hang_agent("n1")
    cluster.kill_pulse("n1", 1000.0)
    await asyncio.sleep(40.0)
    await refused(cluster, OperationKind.START, "n1 is not online", even_unready=True)
    await done(cluster, OperationKind.FENCE, "server/n1")
    await confirmed_start(cluster)


async def fenced_server_boots_into_the_other_manager(cluster: SimCluster) -> None:
    await begin(cluster)
    await done(cluster, RELEASE)
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.set_power("n1", False)
    await asyncio.sleep(40.0)
    found = await confirm(cluster, "n1")
    expect(found.phase is OperationPhase.DONE, found.result)
    cluster.boot_without_an_agent("n1")
    cluster.world.hosts["n1"].foreign.update(WHOLE)
    await asyncio.sleep(20.0)
    await refused(cluster, OperationKind.START, "check that the server is still off")


async def confirm(cluster: SimCluster, server: str) -> Operation:
    boot = cluster.world.hosts[server].boot_id
    number = cluster.operate(OperationKind.CONFIRM_FENCE, f"server/{server}", boot_id=boot)
    return await ended(cluster, number)


async def released_on_a_server_that_dies(cluster: SimCluster) -> None:
    await begin(cluster)
    await done(cluster, RELEASE)
    await asyncio.sleep(1.0)
    cluster.world.hosts["n1"].bmc = "dead"
    cluster.set_power("n1", False)
    await asyncio.sleep(40.0)
    await refused(cluster, OperationKind.START, "n1 is not online", even_unready=True)
    found = await confirm(cluster, "n1")
    expect(found.phase is OperationPhase.DONE, found.result)
    found = await ended(cluster, cluster.operate(OperationKind.FENCE, "server/n1"))
    expect(found.phase is OperationPhase.FAILED, "a later fence fails, which revokes no proof")
    await confirmed_start(cluster)


async def move_that_overtakes_a_release(cluster: SimCluster) -> None:
    """The move comes from a clock that is behind, so its id is the older one."""
    await begin(cluster)
    cluster.world.hosts["n1"].slow_drivers_s = 1.0
    cluster.operate(RELEASE, "group/a")
    await at_once(lambda: ownership(cluster).left_on)
    move = Operation(id="0" * 26, kind=OperationKind.MOVE, target="group/a")
    cluster.store(cluster.keys.operation(move.id), move.to_bytes())
    await ended(cluster, move.id)
    expect(is_left_on(cluster, "n1"), "it stays released")


async def backup_from_before_the_release(cluster: SimCluster) -> None:
    """The backup says that the cluster runs the group on n1; it was released on n3 since."""
    cluster.world.state.store_id = restoring.FIRST
    await begin(cluster)
    values, revision = restoring.back_up(cluster), cluster.world.state.revision
    await ask(cluster, OperationKind.MOVE, "group/a", "n3")
    await until(cluster, lambda: runs_on(cluster, "n3"), "it moves")
    await asyncio.sleep(1.0)
    await done(cluster, RELEASE)
    await asyncio.sleep(3.0)
    restoring.restore(cluster, values, revision)
    await asyncio.sleep(10.0)
    restoring.say_restored(cluster)
    await never(cluster, lambda: is_managed(cluster), "it is started", for_s=60.0)
    expect(is_left_on(cluster, "n3"), "it is still released")
    await done(cluster, ADOPT)
    await asyncio.sleep(3.0)
    expect(not cluster.world.hosts["n1"].disk["store"].released, "the release is forgotten")


async def backup_from_before_the_first_start(cluster: SimCluster) -> None:
    """The backup has the group's specs, but no ownership record."""
    cluster.world.state.store_id = restoring.FIRST
    await begin(cluster)
    values, revision = restoring.back_up(cluster), cluster.world.state.revision
    del values[cluster.keys.group("a")]
    await ask(cluster, OperationKind.MOVE, "group/a", "n3")
    await until(cluster, lambda: runs_on(cluster, "n3"), "it moves")
    await asyncio.sleep(1.0)
    await done(cluster, RELEASE)
    await asyncio.sleep(3.0)
    restoring.restore(cluster, values, revision)
    await asyncio.sleep(10.0)
    restoring.say_restored(cluster)
    await never(cluster, lambda: is_managed(cluster), "it is started", for_s=60.0)
    expect(is_left_on(cluster, "n3"), "it is still released")
    await done(cluster, ADOPT)
    await asyncio.sleep(3.0)
    expect(not cluster.world.hosts["n1"].disk["store"].released, "the release is forgotten")


async def pair_that_loses_its_standby(cluster: SimCluster) -> None:
    await begin(cluster)
    await protected(cluster)
    await done(cluster, OperationKind.STOP)
    cluster.world.hosts["n2"].foreign.update(WHOLE)
    before = stops(cluster)
    await done(cluster, ADOPT)
    await done(cluster, RELEASE)
    cluster.set_power("n1", False)
    await has_the_store(cluster, "n2", 60.0)
    await never(cluster, lambda: not is_left_on(cluster, "n2"), "it is touched", for_s=40.0)
    await done(cluster, ADOPT)
    await protected(cluster)
    expect(runs_on(cluster, "n2") and stops(cluster) == before, "it was never stopped")


def interrupted(kind: OperationKind, fault: str, after_s: float) -> Story:
    """The group's agent, its server or the coordinator fails so long after the first write."""

    async def story(cluster: SimCluster) -> None:
        await run_outside(cluster)
        leader = cluster.coordinator() or ""
        home = next(name for name in cluster.names if name != leader)
        cluster.world.hosts[home].foreign.update(WHOLE)
        if kind is RELEASE:
            await done(cluster, ADOPT)
        before, number = stops(cluster), cluster.operate(kind, "group/a")
        await at_once(lambda: ownership(cluster).operation == number)
        await asyncio.sleep(after_s)
        if fault == "agent":
            cluster.crash_agent(home)
        else:
            cluster.set_power(home if fault == "owner" else leader, False)
        found = await ended(cluster, number)
        await asyncio.sleep(20.0)
        expect(stops(cluster) == before, "nothing was stopped")
        if fault != "owner":
            expect(found.phase is OperationPhase.DONE, found.result)
            is_there = runs_on(cluster, home) if kind is ADOPT else is_left_on(cluster, home)
            expect(is_there, f"it runs on {home}")
        else:
            fails_over = kind is ADOPT and found.phase is OperationPhase.DONE
            expect(is_managed(cluster) == fails_over, f"it does as was said: {found.result}")

    return story
