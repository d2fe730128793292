"""What the stories of instances do and look at."""

import asyncio
from collections.abc import Callable
from typing import Any

from reconciler.decide.records import FailureKind, GroupStatus, OperationKind, OperationPhase
from reconciler.decide.records.agent_metadata import Attributes
from specs.group import Group
from specs.instances import ALL_PRIMARY, EVERYWHERE, PRIMARY_REPLICA, Runs, instance_name
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.database import GROUP, NAME
from tests.support.simulator.faults import change
from tests.support.simulator.play import until
from tests.support.simulator.scenarios import (
    all_up,
    ask,
    expect,
    operation,
    ownership,
    runs_on,
    verdict,
)
from tests.support.simulator.specs import database
from tests.support.simulator.variants import Variant
from tests.support.simulator.world import Running

ROLES, CLONES, PEERS = (Variant(runs=runs) for runs in (PRIMARY_REPLICA, EVERYWHERE, ALL_PRIMARY))


def instance(cluster: SimCluster, server: str) -> Running | None:
    return cluster.world.hosts[server].active.get(instance_name(NAME, server))


def roles(cluster: SimCluster) -> str:
    """Return a letter for each server: Primary, Replica or just running, or - for stopped."""
    found = (instance(cluster, server) for server in cluster.names)
    return "".join("-" if one is None else "P" if one.is_primary else "R" for one in found)


def versions(cluster: SimCluster) -> list[str]:
    return [one.version if (one := instance(cluster, s)) else "" for s in cluster.names]


def place(cluster: SimCluster, group: str = GROUP) -> str | None:
    owner = cluster.owner(group)
    return owner if owner and runs_on(cluster, owner, group) else None


async def reach(cluster: SimCluster, wanted: str, owner: str | None, within_s: float = 30) -> None:
    """Wait until the instances have these roles, and the rest of the group runs on `owner`."""
    is_so = lambda: (roles(cluster), place(cluster)) == (wanted, owner)  # noqa: E731
    await until(cluster, is_so, f"{wanted} with the group on {owner}", within_s)


async def begin(cluster: SimCluster) -> int:
    """Start the cluster with n1 as the owner, and return the length of the trace so far."""
    await all_up(cluster)
    cluster.world.database.actions.clear()
    return len(cluster.world.trace)


def power_on(cluster: SimCluster) -> None:
    for name in cluster.names:
        cluster.set_power(name, True)


async def succeed(
    cluster: SimCluster, kind: OperationKind, target: str = "group/a", to: str | None = None
) -> None:
    ended = await ask(cluster, kind, target, to)
    expect(ended.phase is OperationPhase.DONE, f"{kind.value} succeeds: {ended.result}")


def has_failed(cluster: SimCluster, number: str, text: str) -> None:
    ended = operation(cluster, number)
    is_so = ended.phase is OperationPhase.FAILED and text in ended.result
    expect(is_so, f"the operation has failed with {text!r}: {ended.result}")


async def stop_overtakes(cluster: SimCluster, stuck: str) -> None:
    await succeed(cluster, OperationKind.STOP)
    has_failed(cluster, stuck, "when its stop was requested")


def kill(cluster: SimCluster, server: str) -> None:
    cluster.world.stop_resource(server, instance_name(NAME, server), "itself")


def runs_already(cluster: SimCluster, server: str) -> None:
    running = Running(f"a@{server}", 0, 0, is_primary=True)
    cluster.world.hosts[server].active[f"pg@{server}"] = running


def promote_by_hand(cluster: SimCluster, server: str) -> None:
    cluster.world.set_primary(server, instance_name(NAME, server), is_primary=True, by_hand=True)


def actions(cluster: SimCluster, server: str | None = None) -> list[str]:
    """Return the agent's actions on one server, or on all of them without the notifications."""
    recorded = cluster.world.database.actions
    if server is None:
        return [f"{action} {on}" for on, action, _ in recorded if action != "notify"]
    return [
        f"{notice.stage.value}-{notice.operation}" if notice and notice.stage else action
        for on, action, notice in recorded
        if on == server
    ]


async def until_action(cluster: SimCluster, server: str, action: str) -> None:
    await until(cluster, lambda: action in actions(cluster, server), f"{action} on {server}")


def reasons(cluster: SimCluster, group: str = GROUP) -> str:
    """Return what the coordinator and the owner tell people about the group."""
    found, owner = verdict(cluster, group), ownership(cluster, group).owner
    item = cluster.world.state.get(cluster.keys.group_status(owner, group)) if owner else None
    reported = GroupStatus.from_bytes(item.value).reasons if item else ()
    return "; ".join((*(found.reasons if found else ()), *reported))


def failed_on(cluster: SimCluster) -> list[str]:
    """Return the servers of the failures that count against the group."""
    found = verdict(cluster, GROUP)
    failures = found.failures if found else ()
    return [one.server for one in failures if one.kind is not FailureKind.LOST]


async def until_told(
    cluster: SimCluster, text: str, group: str = GROUP, within_s: float = 30.0
) -> None:
    await until(cluster, lambda: text in reasons(cluster, group), f"the reason {text!r}", within_s)


def lines_since(cluster: SimCluster, start: int, text: str) -> list[str]:
    return [line for line in cluster.world.trace[start:] if text in line]


async def stays(cluster: SimCluster, look: Callable[[], object], what: str, for_s: float) -> None:
    """Check that a value does not change for this long."""
    before, end = look(), cluster.loop.now + for_s
    while cluster.loop.now < end:
        await asyncio.sleep(0.05)
        cluster.check()
        expect(look() == before, f"{what} stays {before}, but is {look()}")


def change_database(cluster: SimCluster, runs: Runs, version: str = "1") -> None:
    change(cluster, resources={**cluster.specs.resources, NAME: database(runs, version)})


def change_group(cluster: SimCluster, name: str, **fields: Any) -> None:
    old = cluster.specs.groups[name].model_dump(by_alias=True, exclude_unset=True)
    new = Group.model_validate({**old, "spec": {**old["spec"], **fields}})
    change(cluster, groups={**cluster.specs.groups, name: new})


def set_score(cluster: SimCluster, server: str, score: str) -> None:
    """Change a score at once, as the resource agent on another server may."""
    cluster.world.database.scores[server] = score
    boot_id = cluster.world.hosts[server].boot_id
    record = Attributes(boot_id=boot_id, passing={f"master-{NAME}": score})
    cluster.store(cluster.keys.attributes(server), record.to_bytes())
