"""Instances and their roles, on the real loops in virtual time."""

import pytest

from tests.simulation.roles import (
    by_hand,
    elections,
    failures,
    first_primary,
    interruptions,
    operations,
    restores,
)
from tests.support.simulator.chaos import run_seed
from tests.support.simulator.play import Story, play
from tests.support.simulator.variants import Variant

QUICK = (
    operations.move_is_a_switchover,
    operations.address_follows_healthy_instances,
    operations.resource_is_deleted,
    operations.restart_halts,
    failures.server_of_the_primary_dies,
    failures.server_of_the_primary_dies_with_the_store_leader,
    failures.replicas_are_told_of_a_lost_primary,
    failures.primary_is_isolated,
    failures.frozen_replica_is_reported_off,
    failures.replica_reported_off_cannot_be_stopped,
    failures.frozen_primary_without_an_address_is_reported_off,
    failures.address_of_a_frozen_primary_contradicts_its_bmc,
    failures.etcd_member_of_a_silent_replica_contradicts_its_bmc,
    failures.promote_completes_late,
    failures.two_primaries_are_found,
    first_primary.found_primary_misses_a_roll_call,
    interruptions.new_primary_cannot_be_recorded,
    interruptions.agent_dies_before_the_last_notification,
    interruptions.agent_dies_during_a_forced_promotion,
    interruptions.no_replica_is_eligible_during_a_move,
    restores.chosen_primary_fails_after_a_restore,
    by_hand.switch_to_a_rebooted_replica,
    by_hand.switch_to_a_server_whose_agent_hangs,
    by_hand.old_primary_is_started_by_mistake,
    elections.replica_was_promoted_while_its_agent_restarted,
    elections.destination_was_promoted_by_hand,
    elections.replica_has_restarted_since_the_loss,
    elections.replica_with_most_data_may_not_run_the_group,
)
CASES = [
    pytest.param(
        story,
        variant,
        seed,
        id=f"{story.__name__}-{variant.runs}-{seed}",
        marks=() if story in QUICK and seed == 1 else pytest.mark.long,
    )
    for story, variant in (
        *operations.STORIES,
        *failures.STORIES,
        *first_primary.STORIES,
        *interruptions.STORIES,
        *restores.STORIES,
        *elections.STORIES,
        *by_hand.STORIES,
    )
    for seed in (1, 2)
]


@pytest.mark.parametrize(("story", "variant", "seed"), CASES)
def test_story(story: Story, variant: Variant, seed: int) -> None:
    outcome = play(seed, story, variant=variant)
    assert outcome.violation is None, "\n".join((*outcome.trace[-60:], outcome.violation or ""))


@pytest.mark.long
@pytest.mark.parametrize("seed", [*range(10), 7048, 31839017, 31839025, 48008164, 91090202])
def test_every_promise_is_kept_under_chaos(seed: int) -> None:
    """Replay one with `python -m tests.simulation --roles --size 3 --seed N --trace`."""
    assert run_seed(seed, 3, roles=True).violation is None


@pytest.mark.long
def test_a_forced_start_after_a_restore_succeeds_once_its_server_has_booted() -> None:
    assert run_seed(40054087, 5, roles=True).violation is None


@pytest.mark.long
def test_a_forced_start_succeeds_after_a_restore_that_is_confirmed_late() -> None:
    assert run_seed(11859215, 5, roles=True).violation is None


@pytest.mark.long
def test_a_server_stops_in_time_after_a_false_report_during_a_short_cut() -> None:
    assert run_seed(126444146, 5, roles=True).violation is None


@pytest.mark.long
def test_refused_promotions_back_off_on_five_servers() -> None:
    assert run_seed(51621037, 5, roles=True).violation is None
