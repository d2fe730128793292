"""Guards the record of a resource that may be partly active on a server that could not stop it.

The cluster withholds such a resource by its group and name, so a change of either would let it
start on another server.
"""

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.planning.changes import Proposal
from clusterctl.planning.rules.rule import Hold
from clusterctl.views.stored import StoredRecords
from clusterctl.views.withheld import left_active_on


def check_withheld(proposal: Proposal, records: StoredRecords) -> list[Hold]:
    """Return a confirmation request for each withheld resource that the change deletes.

    Raise `Failure` (5) if one changes its group, or may be renamed. Any new resource may be the
    same workload, because a script may return as a service.
    """
    old, new, holds = proposal.old.resources, proposal.new.resources, []
    for name in sorted(ref.name for ref in proposal.leaving if ref.kind == "Resource"):
        group = old[name].spec.group
        if (server := left_active_on(records, group, name)) is None:
            continue
        if name in new:
            text = (
                f"resource/{name} may be partly active on {server}, so it cannot change its group"
            )
            raise Failure(
                f"refused: {text}", ExitCode.REFUSED, f"clusterctl describe group/{group}"
            )
        if not new.keys() <= old.keys():
            text = (
                f"resource/{name} may be partly active on {server}, so it cannot be replaced; "
                "delete it in a change that adds no resource"
            )
            raise Failure(
                f"refused: {text}", ExitCode.REFUSED, f"clusterctl describe group/{group}"
            )
        text = (
            f"resource/{name} may be partly active on {server}, and could start elsewhere if it "
            "is applied again; check that nothing of it runs there"
        )
        holds.append(Hold("withheld-resource", f"resource/{name} server/{server}", text))
    return holds
