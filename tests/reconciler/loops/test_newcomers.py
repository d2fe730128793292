"""A resource that cannot start does not disturb running ones that do not depend on it."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from reconciler.decide.actions import Want
from reconciler.decide.records import GroupStatus, Phase
from reconciler.decide.snapshot import resource_digest
from specs.resource import Mirror
from tests.reconciler.loops.group_runner_setup import until
from tests.reconciler.loops.newcomers_setup import FIRST, Group, running


async def test_a_new_resource_with_a_mistake_leaves_alone_what_serves() -> None:
    group = Group("site")
    async with running(group) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        group.drivers["new"].broken = "no such program"
        group.apply("new")
        await until(lambda: bool(runner.status().retries))
        (retry,) = runner.status().retries
        assert (retry.resource, retry.reason, retry.tries) == ("new", "no such program", 1)
        assert runner.phase is Phase.ONLINE
        assert "new cannot start: no such program" in runner.status().reasons[0]
        assert group.restarts() == 0
        group.drivers["new"].broken = ""
        await until(lambda: group.drivers["new"].is_active)  # without a new spec
        await until(lambda: not runner.status().reasons)


async def test_a_new_resource_with_a_mistake_leaves_alone_what_it_builds_on() -> None:
    group = Group("address")
    async with running(group) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        group.drivers["new"].broken = "no such program"
        group.apply("new", dependsOn=["address"])
        await until(lambda: bool(runner.status().retries or runner.failure))
        assert (runner.phase, runner.failure, group.restarts()) == (Phase.ONLINE, "", 0)


async def test_what_waits_for_a_mistake_is_known_not_to_run() -> None:
    """Otherwise, nobody could take the mistake back: a resource that may run cannot be deleted."""
    group = Group("site")
    async with running(group) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        group.drivers["new"].broken = "a typo"
        group.scene.resource("newest", dependsOn=["new"])
        group.apply("new")
        await until(lambda: len(runner.status().resources) == 3)
        states = {each.name: each.state for each in runner.status().resources}
        assert states == {"site": "active", "new": "failed", "newest": "inactive"}
        assert group.restarts() == 0
        group.drivers["new"].broken = ""
        await until(lambda: group.drivers["newest"].is_active)
        await until(lambda: runner.status().resources[1].state == "active")


async def test_what_serves_is_repaired_while_a_newcomer_takes_its_time() -> None:
    group = Group("site")
    async with running(group) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        group.drivers["new"].gate.clear()
        group.apply("new")
        await until(lambda: group.drivers["new"].is_starting)
        group.drivers["site"].take_away()
        await until(lambda: group.drivers["site"].is_active)


async def test_a_changed_resource_that_cannot_start_leaves_the_others_alone() -> None:
    group = Group("site", "mail")
    async with running(group) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        group.drivers["mail"].broken = "a typo"
        group.apply("mail", address="10.0.0.9")
        await until(lambda: bool(runner.status().retries))
        assert group.drivers["site"].stops == 0
        assert runner.phase is Phase.ONLINE


async def test_a_corrected_spec_begins_anew_at_once() -> None:
    group = Group("site")
    async with running(group) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        group.drivers["new"].broken = "a typo"
        group.apply("new")
        await until(lambda: group.drivers["new"].starts >= 3)  # then it pauses for four seconds
        group.drivers["new"].broken = ""
        group.apply("new", address="10.0.0.9")
        await until(lambda: group.drivers["new"].is_active)
        assert group.drivers["new"].starts == 4


async def test_clear_hastens_the_next_try() -> None:
    group = Group("site")
    async with running(group) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        group.drivers["new"].broken = "busy"
        group.apply("new")
        await until(lambda: group.drivers["new"].starts >= 3)
        group.drivers["new"].broken = ""
        runner.want(replace(FIRST, cleared="01"))
        await until(lambda: group.drivers["new"].is_active)


async def test_a_resource_that_ran_and_cannot_any_more_fails_the_epoch() -> None:
    """Another server may be able to run it. That is what a failover is for."""
    group = Group("site", "mail")
    async with running(group) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        group.drivers["site"].broken = "the disk is gone"
        group.drivers["site"].take_away()
        await until(lambda: bool(runner.failure))
        assert runner.failure == "site: the disk is gone"


async def test_a_group_that_never_ran_is_tried_whole_on_each_server_first() -> None:
    group = Group("site", "mail")
    group.drivers["mail"].broken = "not installed"
    async with running(group) as runner:
        await until(lambda: bool(runner.failure))


async def test_after_every_server_failed_what_can_run_runs() -> None:
    group = Group("site", "mail")
    group.drivers["mail"].broken = "not installed"
    async with running(group, replace(FIRST, partial=True)) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        assert group.drivers["site"].is_active
        assert [r.resource for r in runner.status().retries] == ["mail"]


async def test_a_mistake_does_not_end_the_group_when_it_comes_to_another_server() -> None:
    group = Group("site", "mail")
    group.drivers["mail"].broken = "a typo"
    site = resource_digest(group.state.specs.resources["site"])
    async with running(group, replace(FIRST, proven=frozenset({site}))) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        assert group.drivers["site"].is_active


async def test_a_mistake_does_not_end_the_group_when_the_agent_is_restarted() -> None:
    whole = Group("site", "mail")
    site = resource_digest(whole.state.specs.resources["site"])
    group = Group("site", "mail", came_up={"site": site})
    group.drivers["site"].is_active = True
    group.drivers["mail"].broken = "a typo"
    async with running(group) as runner:
        await until(lambda: bool(runner.status().retries))
        assert runner.phase is Phase.ONLINE
        assert group.restarts() == 0


async def test_repairs_that_hold_are_no_failures() -> None:
    group = Group("site")
    async with running(group) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        for count in range(1, 8):
            runner.slots["site"].up_at -= 10  # it has run for a while
            group.drivers["site"].take_away()
            await until(lambda n=count: runner.status().resources[0].repairs == n)
            await until(lambda: runner.is_settled)
        assert runner.restarts_left == 3
        assert not runner.failure


async def test_a_repair_that_does_not_hold_moves_the_group() -> None:
    group = Group("site")
    async with running(group) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        while not runner.failure:
            await until(lambda: group.drivers["site"].is_active or bool(runner.failure))
            group.drivers["site"].take_away()
        assert runner.failure == "site is inactive and has no restarts left"


async def test_a_mirror_is_not_restarted_on_a_disk_that_has_just_filled_up(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def check() -> tuple[str, ...]:
        return ("the disk is full",)

    group = Group("data")
    async with running(group) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        slot = runner.slots["data"]
        monkeypatch.setattr(type(slot.resource.spec), "mirror", lambda _: Mirror(port=1))
        monkeypatch.setattr(type(slot), "is_mere_drift", lambda *_: False)
        group.state.check_system_disk = check
        group.drivers["data"].take_away()
        await until(lambda: bool(runner.failure or slot.restarts))
        assert (runner.failure, slot.restarts) == ("data is inactive, and the disk is full", 0)


async def test_what_never_ran_is_known_when_it_cannot_be_stopped() -> None:
    group = Group("site")
    group.drivers["site"].broken = group.drivers["site"].stuck = "appctl: not found"
    async with running(group) as runner:
        await until(lambda: bool(runner.failure))
        runner.want(replace(FIRST, want=Want.RELEASE))
        await until(lambda: bool(runner.stuck))
        assert group.state.local_groups["web"].stuck_untried
        group.drivers["site"].stuck = ""
        await until(lambda: runner.phase is Phase.OFFLINE)  # the stop is tried again


async def test_a_group_that_starts_after_a_stop_at_the_same_epoch_counts_as_used() -> None:
    group = Group("site")
    async with running(group) as runner:
        runner.want(replace(FIRST, want=Want.STOP))
        await until(lambda: runner.stop_ms is not None)
        assert group.state.local_groups["web"].unused
        runner.want(FIRST)
        await until(lambda: runner.phase is Phase.ONLINE)
        runner.want(replace(FIRST, want=Want.STOP))
        await until(lambda: runner.phase is Phase.OFFLINE)
        assert not group.state.local_groups["web"].unused


async def test_what_ran_before_is_not_harmless_when_it_cannot_be_stopped() -> None:
    group = Group("site")
    async with running(group) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        group.drivers["site"].stuck = "it hangs"
        runner.want(replace(FIRST, want=Want.RELEASE))
        await until(lambda: bool(runner.stuck))
        assert not group.state.local_groups["web"].stuck_untried


@pytest.mark.parametrize("has_read_status", [True, False])
async def test_a_mistake_that_cannot_be_stopped_either_is_taken_back_in_peace(has_read_status):
    group = Group("site")
    if not has_read_status:
        group.state.cache.status_synced.clear()
    async with running(group) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        group.drivers["new"].broken = group.drivers["new"].stuck = "appctl: wrong option"
        group.apply("new")
        await until(lambda: bool(runner.status().retries))
        group.delete("new")
        await until(lambda: not runner.status().retries and "new" not in runner.slots)
        assert runner.phase is Phase.ONLINE
        assert group.drivers["site"].stops == 0


async def test_a_change_of_the_rest_during_that_failing_stop_does_not_fail_the_group() -> None:
    group = Group("site")
    async with running(group) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        new = group.drivers["new"]
        new.broken = new.stuck = "appctl: wrong option"
        group.apply("new")
        await until(lambda: bool(runner.status().retries))
        deactivate = new.deactivate

        async def beside_a_change(*args, **options):
            group.apply("site", address="10.0.0.99")
            await deactivate(*args, **options)

        new.deactivate = beside_a_change
        group.delete("new")
        await until(lambda: bool(runner.failure) or "new" not in runner.slots)
        assert not runner.failure


@pytest.mark.parametrize("is_first_grant", [False, True])
async def test_a_start_beside_a_failed_stop_waits_for_the_statuses(is_first_grant) -> None:
    group = Group("site", "new")
    group.state.cache.status_synced.clear()
    group.drivers["new"].stuck = "appctl: wrong option"
    proven = {"site": resource_digest(group.state.specs.resources["site"])}
    recorded = frozenset(() if is_first_grant else proven.values())
    events = group.state.events = Mock()
    async with running(
        group, replace(FIRST, proven=recorded, stopped_resources=("new",))
    ) as runner:
        await until(
            lambda: any(one.args == ("activation_waits",) for one in events.emit.mock_calls)
        )
        assert not runner.failure
        group.state.cache.group_status["n1", "web"] = GroupStatus(
            group="web", server="n1", epoch=FIRST.epoch, phase=Phase.OFFLINE, proven=proven
        )
        group.state.cache.status_synced.set()
        await until(lambda: runner.phase is Phase.ONLINE)


async def test_a_mistake_that_cannot_be_stopped_is_left_behind_when_the_group_leaves() -> None:
    group = Group("site")
    async with running(group) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        group.drivers["new"].broken = group.drivers["new"].stuck = "appctl: wrong option"
        group.apply("new")
        await until(lambda: bool(runner.status().retries))
        runner.want(replace(FIRST, want=Want.RELEASE))
        await until(lambda: runner.phase is Phase.OFFLINE)
        assert group.state.local_groups["web"].left == ("new",)


async def test_what_an_older_epoch_left_fails_the_new_one() -> None:
    """Otherwise, the failure was reported for the old epoch only.

    Then nobody gave the new epoch up, and the group never ran anywhere again.
    """
    group = Group("site")
    async with running(group) as runner:
        await until(lambda: runner.phase is Phase.ONLINE)
        group.drivers["site"].stuck = "nobody can tell"
        runner.want(replace(FIRST, want=Want.STOP))
        await until(lambda: bool(runner.stuck))
        runner.want(replace(FIRST, epoch=2))
        await until(lambda: bool(runner.failure))
        assert group.state.local_groups["web"].epoch == 2
