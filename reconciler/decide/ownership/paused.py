"""Suspends the coordinator's actions on a group in maintenance mode, and reports that."""

from dataclasses import replace

from reconciler.decide.actions import Write
from reconciler.decide.ownership.case import GroupCase, GroupPlan, quiet, verdict_of
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records import Ownership, Phase, Wanted
from reconciler.decide.records.maintenance import Pause, resume_command
from reconciler.decide.servers.drain import is_leaving
from reconciler.decide.servers.membership import Standing, standing
from reconciler.decide.servers.pause import is_spared, pause_of_group, still_unpaused


def unless_paused(case: GroupCase, plan: GroupPlan) -> GroupPlan:
    """Return the group's plan without the actions that a pause (maintenance mode) forbids.

    If the group is not paused, its ownership write is made conditional, so that it fails if a pause
    begins first.
    """
    snapshot, write = case.snapshot, plan.ownership
    pause = pause_of_group(snapshot, case.name)
    if pause is None:
        if write is None:
            return plan
        depends = (*write.depends, *still_unpaused(snapshot, case.keys, case.name))
        return replace(plan, ownership=replace(write, depends=depends))
    if case.record is not None and case.record.asked_wall:
        # Nobody can answer during a pause, so the question is asked again after it.
        unasked = case.record.model_copy(update={"asked_wall": 0.0})
        stored = snapshot.ownerships[case.name]
        return GroupPlan(
            Write(case.keys.group(case.name), unasked, stored.mod_revision), plan.verdict
        )
    if write is not None and (allowed := _allowed(case, write)) is not None:
        return replace(plan, ownership=allowed)
    is_running, owner = runs(snapshot, case.name), case.owner or ""
    is_silent = is_running and standing(snapshot, owner) in (Standing.SILENT, Standing.OFFLINE)
    if is_silent and is_spared(snapshot, owner):
        return _blocked(case, pause, f"{owner} is silent, but is not fenced in maintenance mode")
    if write is None:
        return replace(plan, leaves=False)
    if is_running:
        return GroupPlan(verdict=quiet(case))
    return _blocked(case, pause, "the group is not running, and is not started in maintenance mode")


def _allowed(case: GroupCase, write: Write) -> Write | None:
    """Return the ownership write if it is allowed while the group is paused; otherwise None.

    A write is allowed if it neither starts nor stops anything. It is also allowed if the owner is
    shutting down, because the group stops anyway and should stop gracefully.
    """
    old, new = case.record, write.record
    if old is None or not isinstance(new, Ownership) or new.epoch != old.epoch:
        return None
    if new.owner is None:
        return write if old.wanted is Wanted.OFFLINE else None
    if new.releasing == old.releasing:
        return write if runs(case.snapshot, case.name) else None
    if is_leaving(case.snapshot, new.owner):
        return replace(write, record=new.model_copy(update={"migrates_to": ""}))
    return None


def _blocked(case: GroupCase, pause: Pause, text: str) -> GroupPlan:
    return GroupPlan(verdict=verdict_of(case, Phase.BLOCKED, (text,), (), resume_command(pause)))
