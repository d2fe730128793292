"""Moves groups off an unhealthy server while it can still stop them gracefully.

Invariants: a group leaves only for a server that is known to be healthy and able to run it, so
evacuation never leaves a group stopped; a group is evacuated at most once an hour, because the
group itself may be what makes its servers unhealthy.
"""

from dataclasses import replace

from reconciler.decide.ownership.case import GroupCase, GroupPlan, quiet, verdict_of
from reconciler.decide.ownership.placement import candidates, choose, faulty_monitors
from reconciler.decide.ownership.readiness import lacking
from reconciler.decide.records import Cause, CauseCode, Ownership, Phase
from reconciler.decide.servers.health import illness_of, is_known_well
from reconciler.decide.wall_time import clock_time, is_recent

REST_S = 3600.0


def evacuation(case: GroupCase, record: Ownership) -> Cause | GroupPlan | None:
    """Decide whether the group moves off an unhealthy owner.

    Return a `Cause` if it must move, a `GroupPlan` if it stays, and None if this rule does not
    apply.
    """
    snapshot, owner = case.snapshot, record.owner or ""
    if not snapshot.specs.health_monitors or owner not in snapshot.specs.servers_of(case.name):
        return None
    fled = record.cause_code is CauseCode.UNHEALTHY
    rests = fled and is_recent(record.since_wall, REST_S, snapshot.wall)
    illness = illness_of(snapshot, owner)
    if illness is None:
        return GroupPlan(verdict=quiet(case)) if rests else None  # no failback yet
    found = candidates(snapshot, case.name, replace(case.placing(owner), failover=True))
    best = choose(found)
    text = f"{owner} is unhealthy ({illness})"
    if best is None or not _is_better(case, best.server):
        stays = "no healthy server can run the group"
    elif case.spec.failover.mode not in ("auto", "dynamic"):
        stays = "its failover needs an operator's approval"
    elif rests:
        stays = f"it is not evacuated again before {clock_time(record.since_wall + REST_S)}"
    else:
        return Cause(text, CauseCode.UNHEALTHY)
    reasons = (f"{text}; the group is not moved, because {stays}",)
    return GroupPlan(verdict=verdict_of(case, Phase.ONLINE, reasons, found))


def _is_better(case: GroupCase, server: str) -> bool:
    return (
        is_known_well(case.snapshot, server)
        and server not in lacking(case.snapshot, case.name)
        and server not in faulty_monitors(case.snapshot, case.name)
    )
