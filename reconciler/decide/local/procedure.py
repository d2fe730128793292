"""Tells this server when to run the command of an update, and when to reboot or power off.

Invariant: the server takes these steps only while it runs no group, and only if it has not rebooted
since it was drained.
"""

from reconciler.decide.local.machine_actions import needed_here
from reconciler.decide.records import Phase
from reconciler.decide.records.maintenance import (
    CLUSTER,
    Procedure,
    ProcedureKind,
    ProcedureState,
    ProcedureStep,
)
from reconciler.decide.servers.drain import groups_on, is_leaving
from reconciler.decide.servers.membership import session_proven
from reconciler.decide.servers.pause import pause_of
from reconciler.decide.servers.store_life import doubt, generation
from reconciler.decide.snapshot import Snapshot, Stored


def own_turn(snapshot: Snapshot) -> Stored[Procedure] | None:
    """Return the running update, reboot or shutdown if it is this server's turn to act.

    It is this server's turn if it must take the current step or report its result. Otherwise return
    None.
    """
    stored = snapshot.procedures.get(CLUSTER)
    if stored is None or doubt(snapshot) is not None:
        return None
    procedure = stored.record
    is_mine = procedure.boots.get(snapshot.me) == snapshot.boot_id
    is_due = procedure.step in (ProcedureStep.COMMAND, ProcedureStep.POWER)
    return stored if is_mine and is_due and procedure.is_open and not procedure.result else None


def may_begin(snapshot: Snapshot, procedure: Procedure) -> bool:
    """Return whether this server may now run the update command, reboot or power off."""
    me = snapshot.me
    runs = any(local.phase is not Phase.OFFLINE for local in snapshot.local_groups.values())
    return (
        procedure.state is ProcedureState.RUNNING
        and procedure.generation == generation(snapshot)
        and (procedure.kind is ProcedureKind.CLUSTER_SHUTDOWN or not needed_here(snapshot))
        and session_proven(snapshot)
        and is_leaving(snapshot, me)
        and not (runs or groups_on(snapshot, me))
        and pause_of(snapshot) is None
    )
