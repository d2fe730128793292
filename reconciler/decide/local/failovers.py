"""Sums up a failover in one sentence, for events, notifications and `status`."""

from collections.abc import Sequence

from reconciler.decide.records import CauseCode, FailoverReport, Proof
from reconciler.decide.snapshot import Snapshot

_OWNER_LOST = (Proof.FENCED, Proof.CONFIRMED, Proof.EXPIRED, Proof.NONE)
_FAULTS = (CauseCode.FAILED, CauseCode.RESTARTED, CauseCode.UNHEALTHY, CauseCode.CUT_OFF)


def failover_to_here(
    snapshot: Snapshot, group: str, lost_at: float | None
) -> FailoverReport | None:
    """Return a report of the failover that moved the group here; None for a planned move.

    `lost_at` is the time of the previous owner's last heartbeat.
    """
    stored = snapshot.ownerships.get(group)
    if stored is None or stored.record.owner != snapshot.me:
        return None
    record = stored.record
    was_lost = record.proof in _OWNER_LOST
    is_fault = was_lost or record.cause_code in _FAULTS
    is_new = record.previous_owner and record.previous_owner != snapshot.me
    if not is_new or not is_fault:
        return None
    return FailoverReport(
        previous_owner=record.previous_owner or "",
        epoch=record.epoch,
        proof=record.proof.value,
        reason=record.cause,
        seconds=round(snapshot.now - lost_at, 1) if was_lost and lost_at is not None else None,
        at_wall=snapshot.wall,
    )


def failover_clauses(
    group: str, server: str, report: FailoverReport, single_copies: Sequence[str]
) -> list[str]:
    """Return the parts of a failover message: what happened, why it was safe, and the risks."""
    source = report.previous_owner
    if report.seconds is None:
        first = f"{group} failed over from {source} to {server}"
    else:
        seconds = f"{report.seconds:.0f}" if report.seconds >= 2 else f"{report.seconds:.1f}"
        first = f"{group} failed over from {source} to {server} in {seconds} s"
    why = {
        Proof.FENCED.value: f"{source} was fenced",
        Proof.CONFIRMED.value: f"an operator confirmed that {source} is off",
        Proof.EXPIRED.value: f"the watchdog deadline of {source} has passed",
        Proof.NONE.value: f"{source} is not proven stopped",
    }
    clauses = [first, why.get(report.proof, report.reason)]
    if len(single_copies) == 1:
        clauses.append("its mirror has only one current copy")
    elif single_copies:
        clauses.append(f"its mirrors {', '.join(single_copies)} have only one current copy")
    return [clause for clause in clauses if clause]
