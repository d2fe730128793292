"""Stories of groups that belong together, or apart: `b` wants something of `a`."""

import asyncio

from reconciler.decide.records import Operation, OperationKind, OperationPhase, Phase
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.play import never, until
from tests.support.simulator.scenarios import ask, expect, operation, ownership, runs_on, verdict
from tests.support.simulator.variants import Variant

WITH, APART, AFTER = (Variant(relation=name) for name in ("with", "apart", "after"))

NOTHING = Operation(id="", kind=OperationKind.START, target="")


def place(cluster: SimCluster, group: str) -> str | None:
    """The server on which all of the group runs."""
    owner = ownership(cluster, group).owner
    return owner if owner and runs_on(cluster, owner, group) else None


def are_together(cluster: SimCluster) -> bool:
    return place(cluster, "a") is not None and place(cluster, "a") == place(cluster, "b")


async def begin(cluster: SimCluster) -> None:
    for name in cluster.names:
        cluster.set_power(name, True)
    both = lambda: place(cluster, "a") is not None and place(cluster, "b") is not None  # noqa: E731
    await until(cluster, both, "a healthy start")


async def together_through_a_crash_and_a_move(cluster: SimCluster) -> None:
    """Both are taken over by one server; where a is moved, b follows; b alone goes nowhere."""
    await begin(cluster)
    expect(are_together(cluster), "b starts where a runs, not on the first server of its list")
    cluster.set_power("n1", False)
    await until(cluster, lambda: are_together(cluster) and place(cluster, "a") != "n1", "elsewhere")
    here = place(cluster, "a")
    to = next(name for name in ("n2", "n3") if name != here)
    refused = await ask(cluster, OperationKind.MOVE, "group/b", to)
    expect(refused.phase is OperationPhase.FAILED, "b cannot leave a")
    expect(refused.result.endswith(f"clusterctl move a --to {to}"), f"told: {refused.result}")
    moved = await ask(cluster, OperationKind.MOVE, "group/a", to)
    expect(moved.phase is OperationPhase.DONE, f"a moves: {moved.result}")
    await until(cluster, lambda: are_together(cluster) and place(cluster, "b") == to, "b follows")
    drained = await ask(cluster, OperationKind.DRAIN, f"server/{to}")
    expect(drained.phase is OperationPhase.DONE, f"nobody is left behind: {drained.result}")
    await until(cluster, lambda: are_together(cluster) and place(cluster, "a") != to, "both left")


async def apart_until_one_server_is_left(cluster: SimCluster) -> None:
    """The one that runs stays. The other one says why it waits, and starts when it can."""
    await begin(cluster)
    expect(place(cluster, "a") != place(cluster, "b"), "on two servers")
    third = next(n for n in cluster.names if n not in (place(cluster, "a"), place(cluster, "b")))
    await ask(cluster, OperationKind.DRAIN, f"server/{third}")
    lost, stays = place(cluster, "b") or "", place(cluster, "a")
    await ask(cluster, OperationKind.DRAIN, f"server/{lost}")
    expect(place(cluster, "b") == lost, "a drained server keeps what has nowhere to go")
    cluster.set_power(lost, False)

    def waits() -> bool:
        found = verdict(cluster, "b")
        texts = found.reasons if found and found.phase is Phase.BLOCKED else ()
        return any("must not share a server with group a" in text for text in texts)

    await until(cluster, waits, "b says why it does not run")
    moved = lambda: place(cluster, "a") != stays or place(cluster, "b") is not None  # noqa: E731
    await never(cluster, moved, "b beside a, or a moved for b", for_s=20.0)
    await ask(cluster, OperationKind.UNDRAIN, f"server/{third}")
    await until(cluster, lambda: place(cluster, "b") == third, "b runs again")


async def one_after_the_other(cluster: SimCluster) -> None:
    """b starts when a is online, at the first start and after both were lost; a start by hand says
    for what it waits."""
    early: list[str] = []

    def noted(line: str) -> None:
        if " up " in line and "group=b" in line and place(cluster, "a") is None:
            early.append(line)

    cluster.world.on_note = noted
    await begin(cluster)
    for name in cluster.names:
        cluster.set_power(name, False)
    await asyncio.sleep(20.0)
    cluster.world.hosts["n1"].slow_drivers_s = cluster.world.hosts["n2"].slow_drivers_s = 3.0
    await begin(cluster)
    expect(not early, f"b before a: {early[:1]}")
    await ask(cluster, OperationKind.STOP, "group/b")
    await ask(cluster, OperationKind.STOP, "group/a")
    start = cluster.operate(OperationKind.START, "group/b")
    waits = lambda: "waiting for group a" in (operation(cluster, start) or NOTHING).result  # noqa: E731
    await until(cluster, waits, "the request says what it waits for")
    await never(cluster, lambda: place(cluster, "b") is not None, "b without a", for_s=20.0)
    await ask(cluster, OperationKind.START, "group/a")
    await until(cluster, lambda: place(cluster, "b") is not None, "b starts")


async def asked_until_the_deadline(cluster: SimCluster) -> None:
    """A group fails on its server and nobody answers. It fails over late, but it does."""
    await begin(cluster)
    lost = place(cluster, "a") or ""
    cluster.world.hosts[lost].failing_starts = True
    cluster.set_power(lost, False)
    await until(cluster, lambda: ownership(cluster, "a").asked_wall > 0, "the question")
    await never(cluster, lambda: place(cluster, "a") is not None, "a failover", for_s=15.0)
    await until(cluster, lambda: place(cluster, "a") not in (None, lost), "the default", 60.0)
    cluster.world.hosts[lost].failing_starts = False


STORIES = (
    (asked_until_the_deadline, Variant(ask_s=20.0)),
    (together_through_a_crash_and_a_move, WITH),
    (apart_until_one_server_is_left, APART),
    (one_after_the_other, AFTER),
)
