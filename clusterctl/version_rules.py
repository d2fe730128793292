"""Refuses resource types that a running agent cannot read. Called by `device_rules`.

Such an agent keeps its previous specs, and would start a group without its new mount or files.
"""

from collections.abc import Iterator

from clusterctl.changes import Proposal
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records.type_features import NEEDED_BY
from specs.errors import SpecProblem
from specs.spec_set import ObjectRef


def check_versions(proposal: Proposal, records: StoredRecords) -> Iterator[SpecProblem]:
    """Yield an error for each changed resource whose type some agent does not know."""
    for name, resource in proposal.new.resources.items():
        ref, feature = ObjectRef("Resource", name), NEEDED_BY.get(resource.spec.type)
        if feature is None or str(ref) not in proposal.texts:
            continue
        if older := sorted(n for n, one in records.sessions.items() if feature not in one.features):
            text = f"the agent on {', '.join(older)} is too old for this type; upgrade it first"
            yield proposal.new.objects[ref].problem(("spec", "type"), text, "E0360")
