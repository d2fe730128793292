"""Prevents a requested fence and a planned reboot from together breaking the etcd quorum.

A poll cannot detect this conflict, because the etcd member of a server that is about to go down
still responds. The earlier request therefore takes precedence over the later one. Fencing a failed
server is never held back, because the failover must happen while there is still a quorum.
"""

from collections.abc import Iterator

from reconciler.decide.actions import Advice
from reconciler.decide.records import OperationKind
from reconciler.decide.records.maintenance import (
    CLUSTER,
    ProcedureKind,
    ProcedureState,
    ProcedureStep,
)
from reconciler.decide.servers.drain import in_procedure, is_leaving
from reconciler.decide.snapshot import Snapshot


def reboot_in_the_way(snapshot: Snapshot, victim: str) -> Advice | None:
    """Explain why fencing `victim` would lose the quorum during a planned reboot, or None."""
    answering = {one.server for one in snapshot.store_members if one.answered_at is not None}
    going = sorted(name for name in answering - {victim} if _goes_down(snapshot, name))
    staying = answering - {victim, *going}
    if not going or victim not in answering or len(staying) * 2 > len(snapshot.store_members):
        return None
    text = f"fencing {victim} would lose the store's quorum while {going[0]} reboots or shuts down"
    return Advice(text, "clusterctl status")


def about_to_be_fenced(snapshot: Snapshot) -> Iterator[str]:
    """Yield the servers for which an operator has requested a fence or a fence drill."""
    for stored in snapshot.operations.values():
        operation = stored.record
        if operation.is_open and operation.kind in (OperationKind.FENCE, OperationKind.FENCE_DRILL):
            yield operation.target.removeprefix("server/")


def _goes_down(snapshot: Snapshot, server: str) -> bool:
    if not in_procedure(snapshot, server):
        return is_leaving(snapshot, server)
    procedure = snapshot.procedures[CLUSTER].record
    return (
        is_leaving(snapshot, server)
        and procedure.kind is not ProcedureKind.CLUSTER_SHUTDOWN  # the quorum is given up anyway
        and (procedure.state, procedure.step) == (ProcedureState.RUNNING, ProcedureStep.POWER)
    )
