"""Stories of a primary that runs before the first `apply`. Only its server has the data."""

import asyncio

from reconciler.decide.records import Cordon, OperationKind
from reconciler.decide.records.agent_metadata import Attributes
from reconciler.decide.roles.first_primary import FOUND, found_mark
from reconciler.decide.servers.membership import any_boot
from tests.simulation.roles.steps import (
    ROLES,
    actions,
    begin,
    kill,
    lines_since,
    power_on,
    reach,
    roles,
    runs_already,
    stays,
    stop_overtakes,
    succeed,
    until_action,
    until_told,
)
from tests.support.simulator.cluster import SimCluster
from tests.support.simulator.database import NAME
from tests.support.simulator.faults import change
from tests.support.simulator.play import until
from tests.support.simulator.restoring import FIRST, back_up, restore, say_restored
from tests.support.simulator.scenarios import ask, blocked, expect

PAST_THE_BARRIER_S = 130.0


def _changes(cluster: SimCluster) -> list[str]:
    return [one for one in actions(cluster) if not one.startswith("start")]


async def _is_left_alone(cluster: SimCluster, for_s: float) -> None:
    await stays(cluster, lambda: _changes(cluster), "the list of role changes", for_s)


async def _is_kept(cluster: SimCluster) -> None:
    await reach(cluster, "RRP", "n3", within_s=330.0)
    await _is_left_alone(cluster, 10.0)
    expect(not _changes(cluster), f"the primary is not disturbed: {actions(cluster)}")


async def _is_found_and_lost(cluster: SimCluster) -> None:
    """Let the primary crash for good while the first grant waits for n1."""
    power_on(cluster)
    runs_already(cluster, "n3")
    cluster.world.database.notifies = False
    cluster.world.hosts["n1"].hung_drivers = True
    await until_action(cluster, "n1", "start")
    await asyncio.sleep(3.0)
    cluster.world.cannot_start.add("pg@n3")
    kill(cluster, "n3")
    await asyncio.sleep(3.0)
    cluster.world.hosts["n1"].hung_drivers = False
    await stays(cluster, lambda: "P" in roles(cluster), "a primary", PAST_THE_BARRIER_S)
    await until(cluster, lambda: blocked(cluster), "the group is blocked")
    await until_told(cluster, "n3 was the primary before")


async def found_primary_misses_a_roll_call(cluster: SimCluster) -> None:
    power_on(cluster)
    runs_already(cluster, "n3")
    cluster.world.database.slow_monitor_s["n3"] = 12.0
    await until(cluster, lambda: bool(lines_since(cluster, 0, "not_answering")), "n3 is late")
    cluster.world.database.slow_monitor_s.clear()
    await _is_kept(cluster)


async def monitor_of_the_found_primary_times_out(cluster: SimCluster) -> None:
    power_on(cluster)
    runs_already(cluster, "n3")
    cluster.world.database.unanswered.add("n3")
    await _is_left_alone(cluster, PAST_THE_BARRIER_S)
    cluster.world.database.unanswered.clear()
    await _is_kept(cluster)


async def agent_of_the_found_primary_is_late(cluster: SimCluster) -> None:
    """The replicas have started without a primary, so they must be told of it."""
    power_on(cluster)
    runs_already(cluster, "n3")
    while not cluster.world.hosts["n3"].incarnations.get("agent"):  # noqa: ASYNC110 - virtual time
        await asyncio.sleep(0.001)
    cluster.hang_agent("n3")
    await _is_left_alone(cluster, PAST_THE_BARRIER_S)
    await until_told(cluster, "n3 has not checked")
    cluster.unhang_agent("n3")
    await _is_kept(cluster)
    for replica in ("n1", "n2"):
        expect("post-promote" in actions(cluster, replica), f"{replica} is told of the primary")


async def found_primary_crashes_and_returns(cluster: SimCluster) -> None:
    await _is_found_and_lost(cluster)
    cluster.world.cannot_start.clear()
    await reach(cluster, "RRP", "n3", within_s=330.0)
    await asyncio.sleep(5.0)
    await succeed(cluster, OperationKind.MOVE, to="n1")
    for server in cluster.names:
        stored = cluster.world.state.get(cluster.keys.attributes(server))
        kept = Attributes.from_bytes(stored.value).kept
        expect(not kept, f"no mark is left on {server}: {kept}")


async def admin_gives_up_the_found_primary(cluster: SimCluster) -> None:
    await _is_found_and_lost(cluster)
    cluster.operate(OperationKind.START, "group/a", "n2", accepts_data_loss=True)
    await reach(cluster, "RP-", "n2")


def _mark_as_found(cluster: SimCluster, server: str) -> None:
    key = cluster.keys.attributes(server)
    stored = Attributes.from_bytes(cluster.world.state.get(key).value)
    marked = stored.model_copy(update={"kept": {found_mark(NAME): FOUND}})
    cluster.store(key, marked.to_bytes())


async def primary_is_found_during_the_notifications(cluster: SimCluster) -> None:
    """It has stopped again when its server answers the roll call."""
    cluster.world.database.action_s["notify"] = 3.0
    power_on(cluster)
    await until_action(cluster, "n3", "pre-promote")
    _mark_as_found(cluster, "n3")
    await reach(cluster, "RRP", "n3", within_s=330.0)
    expect("promote" not in actions(cluster, "n1"), "n1 is never promoted")


async def two_primaries_are_found_during_a_start(cluster: SimCluster) -> None:
    cluster.world.database.action_s["notify"] = 1.0
    cluster.operate(OperationKind.STOP, "group/a")
    power_on(cluster)
    await asyncio.sleep(30.0)
    start = cluster.operate(OperationKind.START, "group/a")
    await until_action(cluster, "n3", "pre-promote")
    _mark_as_found(cluster, "n2")
    _mark_as_found(cluster, "n3")
    await until_told(cluster, "stop the group, and choose its primary")
    await stop_overtakes(cluster, start)
    expect("promote" not in actions(cluster, "n1"), "n1 is never promoted")


async def primary_is_found_while_the_coordinator_hangs(cluster: SimCluster) -> None:
    """If n2 is the coordinator, it cannot take the group back before the notifications end."""
    cluster.world.database.action_s["notify"] = 1.0
    power_on(cluster)
    await until_action(cluster, "n3", "pre-promote")
    cluster.hang_agent("n3")
    await asyncio.sleep(1.5)
    cluster.hang_agent("n2")
    _mark_as_found(cluster, "n3")
    cluster.unhang_agent("n3")
    await asyncio.sleep(2.0)
    cluster.unhang_agent("n2")
    expect("promote" not in actions(cluster, "n1"), "n1 is not promoted")
    await reach(cluster, "RRP", "n3", within_s=330.0)


async def crashed_primary_has_the_newest_data(cluster: SimCluster) -> None:
    cluster.world.database.crashed.add("n3")
    power_on(cluster)
    await until_told(cluster, "if n3 was the last primary, first start the", within_s=330.0)
    await until_told(cluster, "and run `clusterctl clear group/a`")
    await asyncio.sleep(200.0)  # by the time an admin acts, the backoff of n3's instance is long
    runs_already(cluster, "n3")
    early = await ask(cluster, OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    expect("only if another server has taken over" in str(early.result), f"safe advice: {early}")
    cluster.operate(OperationKind.CLEAR, "group/a")
    await asyncio.sleep(5.0)
    cluster.operate(OperationKind.START, "group/a", "n3", accepts_data_loss=True)
    await reach(cluster, "RRP", "n3")


async def _boot_with_n3_drained(cluster: SimCluster) -> None:
    for server in ("n1", "n2"):
        cluster.set_power(server, True)
    await asyncio.sleep(5.0)
    cluster.store(cluster.keys.cordon("n3"), Cordon(server="n3").to_bytes())
    power_on(cluster)


async def found_primary_is_on_a_drained_server(cluster: SimCluster) -> None:
    await _boot_with_n3_drained(cluster)
    runs_already(cluster, "n3")
    await _is_left_alone(cluster, PAST_THE_BARRIER_S)
    cluster.operate(OperationKind.START, "group/a", "n2", accepts_data_loss=True)
    await _is_left_alone(cluster, 20.0)
    await succeed(cluster, OperationKind.UNDRAIN, "server/n3")
    await _is_kept(cluster)


async def drained_server_does_not_block_the_first_promotion(cluster: SimCluster) -> None:
    await _boot_with_n3_drained(cluster)
    await reach(cluster, "PR-", "n1")


async def first_promotion_waits_for_a_fence(cluster: SimCluster) -> None:
    for server in ("n1", "n2"):
        cluster.set_power(server, True)
    await _is_left_alone(cluster, PAST_THE_BARRIER_S)
    await until_told(cluster, "n3 has not checked")
    await ask(cluster, OperationKind.CONFIRM_FENCE, "server/n3", boot_id=any_boot(0))
    await _is_left_alone(cluster, 10.0)
    cluster.operate(OperationKind.START, "group/a", "n1", accepts_data_loss=True)
    await reach(cluster, "PR-", "n1")


async def empty_primary_answers_first(cluster: SimCluster) -> None:
    """A Redis that was just installed runs as a primary, too."""
    power_on(cluster)
    runs_already(cluster, "n1")
    runs_already(cluster, "n3")
    cluster.world.database.unanswered.add("n3")
    await stays(cluster, lambda: cluster.owner("a"), "the owner", PAST_THE_BARRIER_S)
    kill(cluster, "n1")
    cluster.world.database.unanswered.clear()
    await until_told(cluster, "n1 and n3 were primaries", within_s=330.0)
    await _choose(cluster, "n3")


async def _choose(cluster: SimCluster, server: str) -> None:
    await stays(cluster, lambda: cluster.owner("a"), "the owner", 20.0)
    expect(not cluster.owner("a"), "the group waits for the admin")
    cluster.operate(OperationKind.START, "group/a", server, accepts_data_loss=True)
    await reach(cluster, "".join("P" if one == server else "R" for one in cluster.names), server)


async def one_of_two_found_primaries_crashes(cluster: SimCluster) -> None:
    power_on(cluster)
    runs_already(cluster, "n1")
    runs_already(cluster, "n3")
    await until_told(cluster, "n1 and n3 are primaries")
    kill(cluster, "n3")
    await stays(cluster, lambda: cluster.owner("a"), "the owner", 30.0)
    kill(cluster, "n1")
    await _choose(cluster, "n3")


async def _restore_waits_for_the_admin(cluster: SimCluster, saved: dict[str, bytes]) -> None:
    restore(cluster, saved, 50)
    await asyncio.sleep(10.0)
    say_restored(cluster)
    await asyncio.sleep(PAST_THE_BARRIER_S)
    expect(not cluster.owner("a"), "no server is chosen")
    await until_told(cluster, "which server was the last primary", within_s=330.0)


async def found_primary_is_down_at_a_restore(cluster: SimCluster) -> None:
    cluster.world.state.store_id = FIRST
    await _is_found_and_lost(cluster)
    await _restore_waits_for_the_admin(cluster, back_up(cluster))
    cluster.world.cannot_start.clear()
    await reach(cluster, "RRR", None, within_s=330.0)
    await _choose(cluster, "n3")


async def found_primary_was_replaced_since_the_backup(cluster: SimCluster) -> None:
    cluster.world.state.store_id = FIRST
    await _is_found_and_lost(cluster)
    saved = back_up(cluster)
    cluster.operate(OperationKind.START, "group/a", "n2", accepts_data_loss=True)
    await reach(cluster, "RP-", "n2")
    cluster.world.cannot_start.clear()
    await _restore_waits_for_the_admin(cluster, saved)
    await _choose(cluster, "n2")


async def first_run_is_remembered_after_a_stop(cluster: SimCluster) -> None:
    await begin(cluster)
    await succeed(cluster, OperationKind.DRAIN, "server/n3")
    await asyncio.sleep(5.0)
    cluster.world.hosts["n3"].bmc = "dead"
    cluster.set_power("n3", False)
    await asyncio.sleep(30.0)
    await succeed(cluster, OperationKind.STOP)
    await succeed(cluster, OperationKind.START)
    await reach(cluster, "PR-", "n1")


async def _delete_database(cluster: SimCluster) -> dict:
    """Return the resources as they were."""
    await begin(cluster)
    await succeed(cluster, OperationKind.MOVE, to="n2")
    await succeed(cluster, OperationKind.STOP)
    old = cluster.specs.resources
    change(cluster, resources={name: one for name, one in old.items() if name != NAME})
    await asyncio.sleep(10.0)
    cluster.world.database.actions.clear()
    return old


async def primary_is_found_after_a_deletion(cluster: SimCluster) -> None:
    resources = await _delete_database(cluster)
    runs_already(cluster, "n3")
    change(cluster, resources=resources)
    await asyncio.sleep(5.0)
    cluster.operate(OperationKind.START, "group/a")
    await _is_kept(cluster)
    expect("post-promote" in actions(cluster, "n1"), "the replicas are told of the primary")


async def database_is_renamed_during_its_first_probe(cluster: SimCluster) -> None:
    cluster.world.database.notifies = False
    cluster.world.database.unanswered.add("n2")
    power_on(cluster)
    await asyncio.sleep(20.0)
    resources = dict(cluster.specs.resources)
    old = resources.pop(NAME)
    renamed = old.model_copy(update={"metadata": old.metadata.model_copy(update={"name": "new"})})
    change(cluster, resources={**resources, "new": renamed})
    await asyncio.sleep(3.0)
    cluster.world.database.unanswered.clear()
    await until(cluster, lambda: "new@n2" in cluster.world.hosts["n2"].active, "it starts", 120.0)


async def _is_added_to_a_group_on(cluster: SimCluster, owner: str) -> None:
    resources = await _delete_database(cluster)
    # That consent is older than the database, so it does not apply to it.
    await ask(cluster, OperationKind.START, "group/a", owner, accepts_data_loss=True)
    runs_already(cluster, "n3")
    change(cluster, resources=resources)
    await until_action(cluster, "n3", "pre-promote")
    # A replica that starts later learns of the primary from the variables of its start.
    running = [server for server in cluster.names if "post-start" in actions(cluster, server)]
    await _is_kept(cluster)
    told = [server for server in cluster.names if "post-promote" in actions(cluster, server)]
    expect({"n3", *running} <= set(told), "the running replicas are told of the primary")
    for server, action, notice in cluster.world.database.actions:
        if action == "start" and server not in told:
            expect(notice and notice.roles["n3"].is_primary, f"{server} starts with the primary")


async def running_group_moves_to_the_found_primary(cluster: SimCluster) -> None:
    await _is_added_to_a_group_on(cluster, "n1")


async def primary_is_found_on_the_owner(cluster: SimCluster) -> None:
    await _is_added_to_a_group_on(cluster, "n3")


async def forced_start_of_a_waiting_owner_is_refused(cluster: SimCluster) -> None:
    resources = await _delete_database(cluster)
    await succeed(cluster, OperationKind.START, to="n1")
    cluster.world.database.unanswered.add("n3")
    change(cluster, resources=resources)
    await _is_left_alone(cluster, 20.0)
    ended = await ask(cluster, OperationKind.START, "group/a", "n1", accepts_data_loss=True)
    expect("stop it before" in ended.result, f"the admin is told what to do: {ended.result}")


async def found_primary_is_remembered_after_a_stop(cluster: SimCluster) -> None:
    await _is_found_and_lost(cluster)
    await succeed(cluster, OperationKind.STOP)
    cluster.world.cannot_start.clear()
    cluster.operate(OperationKind.START, "group/a")
    await reach(cluster, "RRP", "n3", within_s=330.0)


async def primary_is_found_in_a_restored_group(cluster: SimCluster) -> None:
    cluster.world.state.store_id = FIRST
    resources = await _delete_database(cluster)
    restore(cluster, back_up(cluster), 50)
    await asyncio.sleep(10.0)
    say_restored(cluster)
    await asyncio.sleep(20.0)
    runs_already(cluster, "n3")
    change(cluster, resources=resources)
    await asyncio.sleep(5.0)
    cluster.operate(OperationKind.START, "group/a")
    await _is_kept(cluster)


async def owner_is_one_of_two_found_primaries(cluster: SimCluster) -> None:
    resources = await _delete_database(cluster)
    await succeed(cluster, OperationKind.START, to="n1")
    runs_already(cluster, "n1")
    runs_already(cluster, "n3")
    change(cluster, resources=resources)
    await until_told(cluster, "stop the group, and choose")
    await succeed(cluster, OperationKind.STOP)
    await _choose(cluster, "n3")


STORIES = (
    (found_primary_is_remembered_after_a_stop, ROLES),
    (primary_is_found_in_a_restored_group, ROLES),
    (owner_is_one_of_two_found_primaries, ROLES),
    (one_of_two_found_primaries_crashes, ROLES),
    (found_primary_is_down_at_a_restore, ROLES),
    (found_primary_was_replaced_since_the_backup, ROLES),
    (forced_start_of_a_waiting_owner_is_refused, ROLES),
    (empty_primary_answers_first, ROLES),
    (first_run_is_remembered_after_a_stop, ROLES),
    (primary_is_found_after_a_deletion, ROLES),
    (database_is_renamed_during_its_first_probe, ROLES),
    (running_group_moves_to_the_found_primary, ROLES),
    (primary_is_found_on_the_owner, ROLES),
    (found_primary_is_on_a_drained_server, ROLES),
    (drained_server_does_not_block_the_first_promotion, ROLES),
    (first_promotion_waits_for_a_fence, ROLES),
    (found_primary_misses_a_roll_call, ROLES),
    (monitor_of_the_found_primary_times_out, ROLES),
    (agent_of_the_found_primary_is_late, ROLES),
    (found_primary_crashes_and_returns, ROLES),
    (admin_gives_up_the_found_primary, ROLES),
    (crashed_primary_has_the_newest_data, ROLES),
    (primary_is_found_during_the_notifications, ROLES),
    (two_primaries_are_found_during_a_start, ROLES),
    (primary_is_found_while_the_coordinator_hangs, ROLES),
)
