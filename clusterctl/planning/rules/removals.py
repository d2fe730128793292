"""Refuses to remove running objects, unless they can be stopped first."""

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.planning.changes import guard_removals, short, stops_needed
from clusterctl.planning.rules.rule import Change, Entrance
from clusterctl.views.maintenance import pause_for


def refuse_removals(change: Change) -> None:
    """Raise `Failure` (5) if an object would keep running after its spec is removed."""
    proposal, records = change.proposal, change.records
    _refuse_unknown_owners(change)
    stops = stops_needed(proposal, records)
    try:
        guard_removals(proposal, records, stopping=change.stop)
    except Failure as refusal:
        can_stop = stops and not change.stop and change.entrance is not Entrance.DELETE
        hint = "\nwith --stop, running objects are stopped first" if can_stop else ""
        raise Failure(refusal.message + hint, refusal.code, refusal.next_command) from None
    # If a pause would refuse one of the stops, the other stops would be pointless.
    for ref in stops:
        group = ref.name if ref.kind == "Group" else proposal.old.resources[ref.name].spec.group
        if pause := pause_for(records, f"group/{group}"):
            text = f"refused: {short(ref)} would have to stop, but {pause.target} is paused"
            raise Failure(text, ExitCode.REFUSED, f"clusterctl resume {pause.target}")


def _refuse_unknown_owners(change: Change) -> None:
    """Raise `Failure` (5) if the record that says where an object runs cannot be read."""
    old, leaving = change.proposal.old, change.proposal.leaving
    groups = {ref.name for ref in leaving if ref.kind == "Group"}
    groups |= {old.resources[ref.name].spec.group for ref in leaving if ref.kind == "Resource"}
    for group in sorted(groups):
        if change.connection.keys.group(group) in change.records.unreadable:
            text = f"refused: group/{group} may be running: this version cannot read its record"
            raise Failure(text, ExitCode.REFUSED, "clusterctl status")
