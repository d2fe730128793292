"""Guards a resource that may be partly active on a server that could not stop it.

The cluster withholds such a resource by its group and name, so a change of either would let it
start on another server. Any new resource may be the same workload, because a script may return as
a service.
"""

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.planning.changes import Proposal
from clusterctl.planning.rules.rule import Hold
from clusterctl.views.stored import StoredRecords
from clusterctl.views.withheld import left_active_on, retried_on

WITHHELD = "withheld-resource"


def check_withheld(proposal: Proposal, records: StoredRecords) -> list[Hold]:
    """Return the confirmations for deleting such a resource, or for adding another beside it.

    Raise `Failure` (5) if it changes its group, or if one change does both.
    """
    old, new, holds = proposal.old.resources, proposal.new.resources, []
    added = sorted(new.keys() - old.keys())
    for name, resource in sorted(old.items()):
        group = resource.spec.group
        server = left_active_on(records, group, name)
        if server is None:
            # The stop of a retried resource is first tried after the change, and may fail then.
            if added and name not in new and (owner := retried_on(records, group, name)):
                holds.append(_second_instance(name, owner, added))
        elif name not in new and added:
            text = (
                f"resource/{name} may be partly active on {server}, so {', '.join(added)} cannot "
                "replace it; delete it in a change that adds no resource"
            )
            raise _refusal(text, group)
        elif name not in new:
            text = (
                f"resource/{name} may be partly active on {server}, and could start elsewhere if "
                "it is applied again; check that nothing of it runs there"
            )
            holds.append(Hold(WITHHELD, f"resource/{name} server/{server}", text))
        elif new[name].spec.group != group:
            text = (
                f"resource/{name} may be partly active on {server}, so it cannot change its group"
            )
            raise _refusal(text, group)
        elif added:
            holds.append(_second_instance(name, server, added))
    return holds


def _second_instance(name: str, server: str, added: list[str]) -> Hold:
    text = (
        f"resource/{name} may be partly active on {server}; check that nothing of it runs there, "
        f"or that it is not the same workload as {', '.join(added)}"
    )
    return Hold(WITHHELD, f"resource/{name} server/{server} {' '.join(added)}", text)


def _refusal(text: str, group: str) -> Failure:
    return Failure(f"refused: {text}", ExitCode.REFUSED, f"clusterctl describe group/{group}")
