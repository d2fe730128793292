"""The guards of roles, each with the way to switch it off, and the story that needs it."""

from collections.abc import Iterator
from typing import Any

import pytest

from reconciler.decide.local import rights
from reconciler.decide.ownership import instance_needs, plan
from reconciler.decide.records import Cause, Phase
from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.roles import instances, unchecked
from reconciler.decide.roles.derived import RoleSpec
from reconciler.decide.roles.first_primary import due_marks
from reconciler.decide.snapshot import Snapshot
from reconciler.loops import group_slots, instance, role_drivers
from reconciler.loops.election import ElectionFacts
from reconciler.loops.roles import Roles
from reconciler.loops.start_order import levels
from reconciler.ports.driver import Observation, ResourceState
from tests.simulation.roles import by_hand, elections, failures, first_primary, operations, restores
from tests.simulation.roles.steps import CLONES, ROLES
from tests.support.simulator.pulse import SimPeers

Patch = pytest.MonkeyPatch


def no_grant_for_a_promotion(patch: Patch) -> None:
    """Only the group's owner promotes its `primary-replica` instance, whatever the scores say."""
    patch.setattr(instance, "ALL_PRIMARY", "primary-replica")


def no_permit_for_a_promotion(patch: Patch) -> None:
    """The group's permit is checked again after the notifications, right before the promotion."""
    promote = instance.Instance.promote

    async def unguarded(self: instance.Instance, _: Any, **options: bool) -> None:
        await promote(self, self._always(), **options)

    patch.setattr(instance.Instance, "promote", unguarded)


def no_reset_past_a_stuck_instance(patch: Patch) -> None:
    """A server that is recorded as fenced resets itself even if an instance cannot be stopped."""
    patch.setattr(rights, "_is_stop_awaited", lambda local: local.phase is not Phase.OFFLINE)


def no_confirmed_demotion(patch: Patch) -> None:
    """A group is released only when the monitor says replica, or the instance was stopped."""
    demote = instance.Instance.demote

    async def believed(self: instance.Instance, *arguments: Any) -> bool:
        await demote(self, *arguments)
        return True

    patch.setattr(instance.Instance, "demote", believed)
    patch.setattr(role_drivers.RoleDriver, "observe", _believing(role_drivers.RoleDriver.observe))


def _believing(observe: Any) -> Any:
    async def observed(self: role_drivers.RoleDriver) -> Any:
        found = await observe(self)
        return found if self._is_promoted else Observation(ResourceState.INACTIVE)

    return observed


def no_stop_after_a_failed_promotion(patch: Patch) -> None:
    """An instance whose promotion timed out is stopped, because it may still become primary."""
    patch.setattr(instance.Instance, "restart", lambda *_, **__: None)
    unsure = property(lambda _: False, lambda *_: None)
    patch.setattr(instance.Instance, "_may_be_promoting", unsure, raising=False)


def no_primary_on_the_kill_list(patch: Patch) -> None:
    """The heartbeat daemon freezes and kills a primary with its group."""
    patch.setattr(Roles, "promoted_in", lambda *_: "")


def no_confirmed_kill_list(patch: Patch) -> None:
    """A promotion waits until the heartbeat daemon has confirmed its kill list."""
    patch.setattr(SimPeers, "is_registered", lambda _: True)


def no_demotion_of_a_usurper(patch: Patch) -> None:
    """An instance that is primary without the group's grant is demoted."""
    patch.setattr(instance, "_is_usurped", lambda *_: False)


def no_protection_of_scores(patch: Patch) -> None:
    """While the owner is primary, no other server changes the scores of others."""
    patch.setattr("reconciler.loops.crm_tools.CrmTools._only_scores_itself", lambda *_: False)


def no_exclusion_of_a_diverged_replica(patch: Patch) -> None:
    """A replica that was promoted by hand takes no part in the agents' election."""
    patch.setattr("reconciler.decide.roles.changes.has_diverged", lambda *_: False)


def no_monitor_before_a_promotion(patch: Patch) -> None:
    """A replica is checked for a promotion by hand right before it takes over."""
    patch.setattr("reconciler.loops.divergence.Divergence.is_possible", False)


def no_doubt_about_an_election(patch: Patch) -> None:
    """With PAF, a lost primary is replaced only if its replicas have all kept running."""
    patch.setattr("reconciler.decide.roles.election.elects", lambda *_: False)


def no_notice_of_a_quick_restart(patch: Patch) -> None:
    """A PAF replica that restarts between two monitor actions counts as restarted."""
    patch.setattr(ElectionFacts, "note_start", lambda *_: None)


def no_doubt_about_an_unreadable_start(patch: Patch) -> None:
    """So does one whose PID file cannot be read."""
    note_start = ElectionFacts.note_start
    patch.setattr(ElectionFacts, "note_start", lambda self, new: new and note_start(self, new))


def no_check_of_the_own_restart(patch: Patch) -> None:
    """The candidate checks its own replica for a restart right before the promotion."""
    judge = instance.why_promotion_is_unsafe
    patch.setattr(instance, judge.__name__, lambda *given, **_: judge(*given, has_restarted=False))


def no_wait_for_starting_replicas(patch: Patch) -> None:
    """After the loss of a primary, the grant waits for the replicas that are starting."""
    patch.setattr("reconciler.decide.ownership.grant.has_one_primary", lambda *_: False)


def no_adoption_of_a_primary(patch: Patch) -> None:
    """A primary that ran before the cluster managed it is kept."""
    patch.setattr(instance, "_is_usurped", lambda *_: True)


def no_mark_of_a_found_primary(patch: Patch) -> None:
    """No other server is promoted first, even if that primary has stopped since."""
    patch.setattr("reconciler.loops.first_primary.is_finding", lambda *_: False)


def no_last_check_of_the_marks(patch: Patch) -> None:
    """The marks of found primaries are checked again right before the first promotion."""
    patch.setattr(instance, "why_not_first", lambda *_, **__: None)


def no_choice_after_a_restore(patch: Patch) -> None:
    """After a restore, an admin chooses the primary."""
    patch.setattr("reconciler.decide.servers.store_life._unknown_primary", lambda *_: None)


def no_doubt_about_new_databases(patch: Patch) -> None:
    """In a restored store, a database that seems new may have had a primary."""
    patch.setattr("reconciler.decide.roles.first_primary._may_predate_restore", lambda *_: False)


def no_doubt_about_old_marks(patch: Patch) -> None:
    """A primary that was found before a restore may have been replaced since."""
    patch.setattr("reconciler.decide.roles.first_primary._has_doubtful_mark", lambda *_: False)


def no_doubt_about_a_failed_primary(patch: Patch) -> None:
    """A primary that had failed before it was found does not choose its server."""
    due = "reconciler.loops.first_primary.due_marks"
    patch.setattr(due, lambda *args: due_marks(*args[:2], args[2] and InstanceRole.PRIMARY))


def no_end_of_a_wait_for_a_deleted_role(patch: Patch) -> None:
    """A start does not wait for a database that was deleted or renamed."""
    patch.setattr(role_drivers, "_require_role", lambda *_: None)


def no_need_for_the_restored_primary(patch: Patch) -> None:
    """After a restore, a group does not go online without its primary."""
    patch.setattr(
        "reconciler.decide.local.rights.proven_digests",
        lambda _, record: None if record.proven is None else frozenset(record.proven.values()),
    )


def no_doubt_about_an_old_status(patch: Patch) -> None:
    """The status of an owner from before a restore does not count as a promotion."""
    patch.setattr("reconciler.decide.ownership.grant._has_no_grant_since_restore", lambda *_: False)


def no_wait_for_the_first_probes(patch: Patch) -> None:
    """The first promotion waits until each server has checked for a primary."""
    patch.setattr("reconciler.decide.roles.first_primary.unprobed", lambda *_, **__: [])


def no_compare_of_scores(patch: Patch) -> None:
    """A grant compares the records that made its server eligible."""

    def none(*_: object) -> Iterator[tuple[str, int]]:
        yield from ()

    patch.setattr("reconciler.decide.ownership.case.eligibility_keys", none)


def no_last_look_at_the_score(patch: Patch) -> None:
    """The score is checked again right before the promotion."""
    patch.setattr(role_drivers, "why_unpromotable", lambda *_: None)


def no_exclusion_by_score(patch: Patch) -> None:
    """A server with a missing or negative score is not given the group."""
    patch.setattr(instances, "why_unpromotable", lambda *_: None)


def no_rest_for_a_healthy_primary(patch: Patch) -> None:
    """Scores choose among candidates; a higher one moves no healthy primary."""

    def points(snapshot: Snapshot, group: str, server: str) -> float:
        return instances.score(snapshot, group, server) or 0.0

    def eager(case: Any, record: Any) -> Any:
        found = {s: points(case.snapshot, case.name, s) for s in case.snapshot.specs.servers}
        if max(found.values()) > found[record.owner]:
            return Cause("another score is higher")
        return instance_needs.unsuitable_owner(case, record)

    patch.setattr(plan, "unsuitable_owner", eager)


def no_address_after_the_demotion(patch: Patch) -> None:
    """Addresses stop after the demotion, because replicas may stream through them."""
    patch.setattr(group_slots, "stop_levels", lambda found: list(reversed(levels(found))))


def no_address_after_the_promotion(patch: Patch) -> None:
    """Addresses start after the promotion."""
    patch.setattr(RoleSpec, "level", 1000)


def no_running_instance_for_a_grant(patch: Patch) -> None:
    """A group goes only to a server whose instance is healthy in this boot."""
    patch.setattr(instances, "why_unhealthy", lambda *_: None)


def no_memory_of_a_rival(patch: Patch) -> None:
    """A restarted agent still knows that its replica has run beside a primary."""
    patch.setattr("reconciler.loops.divergence.Divergence.restore", lambda *_: None)


def no_mark_of_a_switchover(patch: Patch) -> None:
    """No other server is promoted in place of one that was promoted in maintenance mode."""
    patch.setattr("reconciler.decide.roles.by_hand.switchover_mark", lambda _: "")


def no_end_of_a_stale_mark(patch: Patch) -> None:
    """A primary that outlasts a promotion by hand ends that server's mark."""
    patch.setattr("reconciler.loops.divergence.outlasted", lambda *_: [])


def no_probe_in_a_pause(patch: Patch) -> None:
    """An instance is monitored in maintenance mode, even if the cluster has not started it."""
    patch.setattr("reconciler.loops.roles._is_probed", lambda *_: False)


def no_wait_for_an_absent_agent(patch: Patch) -> None:
    """After maintenance mode, no replica is promoted while a server's agent has not checked."""
    patch.setattr("reconciler.decide.maintenance.plan.plan_marks", lambda *_: ())
    patch.setattr(unchecked, "plan_marks", lambda *_: ())


def no_marks_without_a_coordinator(patch: Patch) -> None:
    """That holds even if the coordinator was dead until maintenance mode ended."""
    patch.setattr("reconciler.decide.decide.marks_as_bystander", lambda *_: ())


def no_doubt_of_a_fenced_server(patch: Patch) -> None:
    """That holds for a fenced server, too, because it may have been booted without its agent."""
    to_mark = unchecked._to_mark
    patch.setattr(
        unchecked,
        "_to_mark",
        lambda snapshot, group: [s for s in to_mark(snapshot, group) if s not in snapshot.fences],
    )


def no_doubt_of_an_expiring_owner(patch: Patch) -> None:
    """It also holds for an owner whose watchdog deadline passes after maintenance mode."""
    patch.setattr(unchecked, "expires_at", lambda *_: None)


def no_last_look_at_the_checks(patch: Patch) -> None:
    """The promotion itself waits for those checks, also of servers that still have a session."""
    patch.setattr(role_drivers, "doubted", lambda *_, **__: [])


def no_look_at_the_pause_before_a_mark(patch: Patch) -> None:
    """An agent that lags behind the store marks nobody after maintenance mode has ended."""
    patch.setattr(unchecked, "replace", lambda write, **_: write)


GUARDS = (
    (no_grant_for_a_promotion, operations.move_is_a_switchover, ROLES),
    (no_permit_for_a_promotion, failures.server_stands_still_before_its_promotion, ROLES),
    (
        no_reset_past_a_stuck_instance,
        failures.replica_reported_off_cannot_be_stopped,
        failures.DECEIVED,
    ),
    (no_confirmed_demotion, failures.demote_hangs, ROLES),
    (no_stop_after_a_failed_promotion, failures.promote_completes_late, ROLES),
    (no_primary_on_the_kill_list, failures.primary_must_stop_without_the_store, failures.STOPPING),
    (no_confirmed_kill_list, failures.promotion_waits_for_the_heartbeat_daemon, ROLES),
    (no_demotion_of_a_usurper, failures.replica_is_promoted_by_hand, ROLES),
    (no_protection_of_scores, failures.replica_promoted_by_hand_gives_scores, ROLES),
    (no_exclusion_of_a_diverged_replica, failures.replica_promoted_by_hand_is_not_elected, ROLES),
    (no_monitor_before_a_promotion, elections.destination_was_promoted_by_hand, ROLES),
    (
        no_doubt_about_an_election,
        elections.replica_has_restarted_since_the_loss,
        elections.ELECTING,
    ),
    (
        no_notice_of_a_quick_restart,
        elections.replica_restarts_between_two_monitor_actions,
        elections.ELECTING,
    ),
    (
        no_doubt_about_an_unreadable_start,
        elections.start_is_unreadable_during_the_election,
        elections.ELECTING,
    ),
    (
        no_check_of_the_own_restart,
        elections.candidate_restarts_during_the_election,
        elections.ELECTING,
    ),
    (no_memory_of_a_rival, elections.replica_was_promoted_while_its_agent_restarted, ROLES),
    (no_mark_of_a_switchover, by_hand.admin_gives_up_the_new_primary, ROLES),
    (no_end_of_a_stale_mark, by_hand.rival_in_a_pause_does_not_win_by_a_crash, ROLES),
    (no_probe_in_a_pause, by_hand.second_new_primary_was_rebooted, ROLES),
    (no_wait_for_an_absent_agent, by_hand.switch_to_a_server_whose_agent_hangs, ROLES),
    (
        no_marks_without_a_coordinator,
        by_hand.pause_ends_before_its_dead_coordinator_is_replaced,
        by_hand.WATCHED,
    ),
    (no_doubt_of_a_fenced_server, by_hand.fenced_server_is_promoted_without_its_agent, ROLES),
    (
        no_doubt_of_an_expiring_owner,
        by_hand.owner_is_promoted_again_before_its_deadline,
        by_hand.WATCHED,
    ),
    (no_last_look_at_the_checks, by_hand.agent_hangs_right_before_the_pause_ends, ROLES),
    (
        no_look_at_the_pause_before_a_mark,
        by_hand.lagging_agent_marks_nobody_after_a_pause,
        by_hand.WATCHED,
    ),
    (no_wait_for_starting_replicas, failures.all_lose_power_and_the_primary_stays_off, ROLES),
    (no_adoption_of_a_primary, failures.running_primary_is_adopted, ROLES),
    (no_mark_of_a_found_primary, first_primary.found_primary_crashes_and_returns, ROLES),
    (no_last_check_of_the_marks, first_primary.primary_is_found_while_the_coordinator_hangs, ROLES),
    (no_choice_after_a_restore, first_primary.found_primary_was_replaced_since_the_backup, ROLES),
    (no_doubt_about_new_databases, restores.database_is_newer_than_the_backup, ROLES),
    (no_doubt_about_old_marks, restores.recovered_store_remembers_a_former_primary, ROLES),
    (
        no_doubt_about_a_failed_primary,
        restores.crashed_former_primary_is_found_after_a_rollback,
        ROLES,
    ),
    (
        no_end_of_a_wait_for_a_deleted_role,
        first_primary.database_is_renamed_during_its_first_probe,
        ROLES,
    ),
    (no_need_for_the_restored_primary, restores.chosen_primary_fails_after_a_restore, ROLES),
    (
        no_doubt_about_an_old_status,
        restores.deletion_is_rolled_back_while_the_last_owner_is_dead,
        ROLES,
    ),
    (no_wait_for_the_first_probes, first_primary.monitor_of_the_found_primary_times_out, ROLES),
    (no_compare_of_scores, failures.score_falls_while_the_grant_travels, ROLES),
    (no_last_look_at_the_score, failures.score_falls_before_the_promotion, ROLES),
    (no_exclusion_by_score, operations.move_to_a_server_without_a_score, ROLES),
    (no_rest_for_a_healthy_primary, operations.higher_score_moves_nothing, ROLES),
    (no_address_after_the_promotion, operations.move_is_a_switchover, ROLES),
    (no_running_instance_for_a_grant, operations.address_follows_healthy_instances, CLONES),
    (no_address_after_the_demotion, operations.move_is_a_switchover, ROLES),
)
