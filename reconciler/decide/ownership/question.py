"""Asks an operator before a failover (`failover.mode: ask`), for a limited time.

The answers are the ordinary operations: `start` means yes, `stop` means no.

Invariant: the operator is asked only after the old owner is proven stopped, and an answer never
replaces that proof. The question is asked once per epoch. Its time is stored in the ownership
record, so that the next coordinator keeps the deadline.
"""

from reconciler.decide.actions import Reason
from reconciler.decide.ownership.case import GroupCase, GroupPlan, ownership_write, verdict_of
from reconciler.decide.records import Candidate, Cause, Ownership, Phase
from reconciler.decide.wall_time import clock_time, is_recent


def ask(
    case: GroupCase, record: Ownership, cause: Cause, target: str, found: tuple[Candidate, ...]
) -> GroupPlan | None:
    """Return a plan that asks an operator whether the group may fail over to `target`.

    Return None once the time for an answer has run out.
    """
    snapshot, failover = case.snapshot, case.spec.failover
    asked_wall = record.asked_wall or snapshot.wall
    if not is_recent(asked_wall, failover.ask_for, snapshot.wall):
        return None
    end_wall, goes_on = asked_wall + failover.ask_for, failover.then == "auto"
    yes, no = f"clusterctl start group/{case.name}", f"clusterctl stop group/{case.name}"
    default = "fails over" if goes_on else "stays stopped"
    question = (
        f"fail over to {target}? yes: {yes}, no: {no}",
        f"if nobody answers by {clock_time(end_wall)}, the group {default}",
    )
    reasons = (cause.text, *question)
    verdict = verdict_of(case, Phase.BLOCKED, reasons, found, yes, end_wall if goes_on else 0.0)
    write = None
    if not record.asked_wall:
        event = Reason.of(
            "failover_asked",
            group=case.name,
            server=target,
            reason=cause.text,
            question="; ".join(question),
        )
        asked = record.model_copy(update={"asked_wall": asked_wall})
        write = ownership_write(snapshot, case.keys, case.name, asked, event)
    return GroupPlan(write, verdict, wake_at=snapshot.now + end_wall - snapshot.wall)
