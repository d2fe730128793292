"""Stories of a database whose store is restored. The scores must not choose its next primary."""

import asyncio

from reconciler.decide.records import GroupStatus, OperationKind, OperationPhase, Phase
from reconciler.decide.records.agent_metadata import Attributes
from reconciler.decide.roles.first_primary import FOUND, found_mark
from specs.instances import instance_name
from tests.simulation.roles.first_primary import PAST_THE_BARRIER_S
from tests.simulation.roles.steps import (
    ROLES,
    begin,
    change_group,
    kill,
    lines_since,
    power_on,
    reach,
    roles,
    stays,
    succeed,
    until_told,
)
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.database import NAME
from tests.support.simulator.faults import change
from tests.support.simulator.play import until
from tests.support.simulator.restoring import FIRST, back_up, restore, say_restored
from tests.support.simulator.scenarios import ask, expect, not_coordinator

_ASKS_THE_ADMIN = "which server was the last primary"


async def _back_up_after_a_move(cluster: SimCluster) -> dict[str, bytes]:
    """The primary is on n3, but n2 will have the highest score."""
    cluster.world.state.store_id = FIRST
    await begin(cluster)
    await succeed(cluster, OperationKind.MOVE, to="n3")
    await asyncio.sleep(5.0)
    cluster.world.database.scores["n2"] = "100"
    return back_up(cluster)


async def _restore(cluster: SimCluster, saved: dict[str, bytes]) -> None:
    restore(cluster, saved, 50)
    await asyncio.sleep(10.0)
    say_restored(cluster)
    await until_told(cluster, _ASKS_THE_ADMIN, within_s=330.0)


async def _restore_while_off(cluster: SimCluster, saved: dict[str, bytes]) -> None:
    """No server finds the old primary."""
    for server in cluster.names:
        cluster.set_power(server, False)
    await asyncio.sleep(5.0)
    restore(cluster, saved, 50)
    power_on(cluster)
    await asyncio.sleep(30.0)
    say_restored(cluster)
    await until_told(cluster, _ASKS_THE_ADMIN, within_s=330.0)


async def _nobody_is_promoted(cluster: SimCluster) -> None:
    expect("P" not in roles(cluster), "no primary runs")
    await stays(cluster, lambda: "P" in roles(cluster), "a primary", PAST_THE_BARRIER_S)


async def _until_instance_is_online(cluster: SimCluster, server: str) -> None:
    """A start is refused until then, although the instance's process runs earlier."""
    key = cluster.keys.group_status(server, instance_name("a", server))

    def is_online() -> bool:
        item = cluster.world.state.get(key)
        return item is not None and GroupStatus.from_bytes(item.value).phase is Phase.ONLINE

    await until(cluster, is_online, f"the instance on {server} is online")


async def _prefer(cluster: SimCluster, first: str) -> None:
    """Put a server first in the group's list, and wait until every server has read that."""
    start = len(cluster.world.trace)
    change_group(cluster, "a", servers=sorted(cluster.names, key=lambda name: name != first))

    def is_read() -> bool:
        return all(lines_since(cluster, start, f"specs_read server={one}") for one in cluster.names)

    await until(cluster, is_read, "every server has read the specs")


async def _only_the_admin_promotes(cluster: SimCluster) -> None:
    await reach(cluster, "RRR", None)
    await _nobody_is_promoted(cluster)
    await until_told(cluster, _ASKS_THE_ADMIN)
    cluster.operate(OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    await reach(cluster, "RRP", "n3")


def _delete_group(cluster: SimCluster) -> None:
    resources, groups = cluster.specs.resources, cluster.specs.groups
    change(
        cluster,
        resources={name: one for name, one in resources.items() if one.spec.group != "a"},
        groups={name: one for name, one in groups.items() if name != "a"},
    )


async def _roll_back_a_deletion(cluster: SimCluster) -> None:
    specs = cluster.specs
    _delete_group(cluster)
    await asyncio.sleep(15.0)
    change(cluster, resources=specs.resources, groups=specs.groups)


async def chosen_primary_fails_after_a_restore(cluster: SimCluster) -> None:
    await _restore(cluster, await _back_up_after_a_move(cluster))
    await reach(cluster, "RRR", None)
    await _until_instance_is_online(cluster, "n3")
    cluster.world.database.hangs.add(("n3", "promote"))
    ended = await ask(cluster, OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    expect(ended.phase is OperationPhase.FAILED, "the group is not online without its primary")
    await _nobody_is_promoted(cluster)


async def _lose_the_last_owner(cluster: SimCluster) -> None:
    """Its last status, which says that the primary has run, stays in the restored store."""
    saved, host = await _back_up_after_a_move(cluster), cluster.world.hosts["n3"]
    boot = host.boot_id
    restore(cluster, saved, 50)
    await asyncio.sleep(10.0)
    cluster.hang_agent("n1")
    say_restored(cluster)
    await asyncio.sleep(4.0)
    cluster.set_power("n3", False)
    cluster.unhang_agent("n1")
    host.bmc = "dead"
    await asyncio.sleep(60.0)
    await ask(cluster, OperationKind.CONFIRM_FENCE, "server/n3", boot_id=boot)
    await reach(cluster, "RR-", None)


async def _no_other_replaces_the_chosen(cluster: SimCluster) -> None:
    await _until_instance_is_online(cluster, "n2")
    cluster.world.database.hangs.add(("n2", "promote"))
    cluster.operate(OperationKind.START, "group/a", "n2", accepts_data_loss=True)
    await until(cluster, lambda: cluster.owner("a") == "n2", "n2 is chosen")
    await _nobody_is_promoted(cluster)


async def last_owner_dies_during_a_restore(cluster: SimCluster) -> None:
    await _lose_the_last_owner(cluster)
    await _no_other_replaces_the_chosen(cluster)


async def deletion_is_rolled_back_while_the_last_owner_is_dead(cluster: SimCluster) -> None:
    await _lose_the_last_owner(cluster)
    await _roll_back_a_deletion(cluster)
    await reach(cluster, "RR-", None)
    await _no_other_replaces_the_chosen(cluster)


async def only_the_database_is_deleted_after_a_restore(cluster: SimCluster) -> None:
    """The group's new owner reads its grant before the specs."""
    await _restore_while_off(cluster, await _back_up_after_a_move(cluster))
    # The coordinator grants only after it has read the specs, so another server must be preferred.
    owner, _ = not_coordinator(cluster)
    await _prefer(cluster, owner)
    # An instance's first probe would log the same line as the late read.
    for server in cluster.names:
        await _until_instance_is_online(cluster, server)
    cluster.world.slow_watches[owner, cluster.keys.head] = 2.0
    resources = cluster.specs.resources
    change(cluster, resources={name: one for name, one in resources.items() if name != NAME})
    await until(cluster, lambda: bool(lines_since(cluster, 0, "pg is no longer")), "a late read")
    await reach(cluster, "---", owner)


async def database_is_deleted_and_rolled_back_after_a_restore(cluster: SimCluster) -> None:
    await _restore_while_off(cluster, await _back_up_after_a_move(cluster))
    await _roll_back_a_deletion(cluster)
    await _only_the_admin_promotes(cluster)


async def recovered_store_remembers_a_former_primary(cluster: SimCluster) -> None:
    """The surviving copy is from before the first promotion, when n2 ran a primary."""
    saved = await _back_up_after_a_move(cluster)
    saved[cluster.keys.attributes("n2")] = Attributes(kept={found_mark(NAME): FOUND}).to_bytes()
    await _restore_while_off(cluster, saved)
    await _roll_back_a_deletion(cluster)
    await _only_the_admin_promotes(cluster)


async def _apply_what_the_backup_lacks(cluster: SimCluster, saved: dict[str, bytes]) -> None:
    specs, own = cluster.specs, cluster.keys.group("a")
    restore(cluster, {key: value for key, value in saved.items() if not key.startswith(own)}, 50)
    await asyncio.sleep(3.0)
    _delete_group(cluster)
    await asyncio.sleep(10.0)
    say_restored(cluster)
    await asyncio.sleep(30.0)
    expect(roles(cluster) == "---", "the restore has stopped the primary")
    change(cluster, resources=specs.resources, groups=specs.groups)


async def database_is_newer_than_the_backup(cluster: SimCluster) -> None:
    await _apply_what_the_backup_lacks(cluster, await _back_up_after_a_move(cluster))
    await _only_the_admin_promotes(cluster)


async def _leave_a_crashed_primary(cluster: SimCluster) -> None:
    """PAF reports the server that a failover has left behind as a failed primary."""
    cluster.world.database.crashed.add("n1")
    kill(cluster, "n1")
    await asyncio.sleep(20.0)


async def crashed_former_primary_is_found_after_a_restore(cluster: SimCluster) -> None:
    saved = await _back_up_after_a_move(cluster)
    await _leave_a_crashed_primary(cluster)
    await _apply_what_the_backup_lacks(cluster, saved)
    await until_told(cluster, "n1 had already failed", within_s=330.0)
    await reach(cluster, "-RR", None)
    await _until_instance_is_online(cluster, "n3")
    cluster.operate(OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    await reach(cluster, "-RP", "n3")


async def crashed_former_primary_is_found_after_a_rollback(cluster: SimCluster) -> None:
    await _back_up_after_a_move(cluster)
    await _leave_a_crashed_primary(cluster)
    await _roll_back_a_deletion(cluster)
    await asyncio.sleep(20.0)
    cluster.world.database.crashed.clear()
    await until(cluster, lambda: roles(cluster)[0] != "-", "n1 starts", 330.0)
    await _nobody_is_promoted(cluster)
    await until_told(cluster, "n1 had already failed")


STORIES = (
    (chosen_primary_fails_after_a_restore, ROLES),
    (last_owner_dies_during_a_restore, ROLES),
    (database_is_deleted_and_rolled_back_after_a_restore, ROLES),
    (recovered_store_remembers_a_former_primary, ROLES),
    (database_is_newer_than_the_backup, ROLES),
    (crashed_former_primary_is_found_after_a_restore, ROLES),
    (crashed_former_primary_is_found_after_a_rollback, ROLES),
    (deletion_is_rolled_back_while_the_last_owner_is_dead, ROLES),
    (only_the_database_is_deleted_after_a_restore, ROLES),
)
